package kafka

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/publish/internal/track"
	"github.com/outbox-suite/outbox/receive"
)

const (
	// lookEvery is the time between two looks at the topics, the positions and the lag.
	lookEvery = 5 * time.Second
	// placeEvery is the time between two tries to place a cursor whose partition has no leader.
	placeEvery = time.Second
	// yieldFor is the delay after another instance has moved a position first.
	yieldFor = 20 * time.Millisecond
	// answerTimeout bounds a commit, and each step of a look.
	answerTimeout = 15 * time.Second
	// leaveTimeout bounds the last commit and leaving the group.
	leaveTimeout = 2 * time.Second
)

// errTopicsChanged ends a member, and makes the source start another.
var errTopicsChanged = errors.New("a topic was created or deleted")

// member is one stay in the consumer group. It reads the topics that existed when it began.
type member struct {
	source  *Source
	group   string
	sink    receive.Sink
	memory  receive.Memory
	tracker *track.Tracker
	kafka   *kgo.Client

	// These do not change once the member has begun.
	topics    map[string]topicID // until then, those of the member before it
	absent    error              // names the topics that are missing or forbidden
	clusterID string

	// This belongs to the goroutine that polls.
	cursors map[partitionOf]*cursor

	// These belong to the goroutine that looks.
	lookouts  map[partitionOf]*lookout
	connected bool               // the sink gets the lag
	overruns  map[string]overrun // by topic

	storing    atomic.Pointer[storing] // nil unless the sink has a batch
	news       news
	commitDone chan struct{}
}

// run joins the group, and stores records until ctx ends or anything fails.
func (m *member) run(ctx context.Context) (err error) {
	// The client outlives ctx, to leave the group. Ending its context also ends a login that hangs.
	alive, kill := context.WithCancel(context.WithoutCancel(ctx))
	defer kill()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(leaveTimeout, kill) })()
	polling, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	own := []kgo.Opt{kgo.OnOffsetsFetched(m.news.assign), kgo.WithContext(alive), kgo.ConsumerGroup(m.group)}
	m.kafka, err = newClient(slices.Concat(m.source.options, own)...)
	if err != nil {
		return err
	}
	defer func() {
		defer time.AfterFunc(leaveTimeout, kill).Stop()
		m.kafka.Close()
	}()
	if err := m.begin(ctx); err != nil {
		return err
	}
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer stop(nil)
	watcher.Go(func() { stop(m.watch(polling)) })
	m.kafka.AddConsumeTopics(slices.Collect(maps.Keys(m.topics))...)
	for polling.Err() == nil {
		fetches := m.poll(polling)
		if err := m.handle(ctx, fetches); err != nil {
			return err
		}
		if err := m.commit(alive); err != nil {
			return err
		}
		if err := failure(fetches); err != nil {
			return err
		}
	}
	return context.Cause(polling)
}

// poll returns the records at hand. It waits at most a second for the first, so that a refused commit is soon repeated.
func (m *member) poll(ctx context.Context) kgo.Fetches {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	m.news.onAssign(cancel)
	// A seek or a rebalance that meets the start of a fetch loop can leave a broker without one (franz-go 1.22.3).
	// The client reports nothing. Resuming starts the loops that are missing.
	m.kafka.ResumeFetchTopics(m.source.cfg.Topics...)
	return m.kafka.PollRecords(ctx, receive.Batch)
}

// handle stores what a poll has brought, and places the cursors that need it.
func (m *member) handle(ctx context.Context, fetches kgo.Fetches) error {
	// This follows the poll, so that no record of a new assignment passes for one that follows an old cursor.
	partitions, look := m.news.take()
	if len(partitions) > 0 {
		m.tracker.LogTakeover(ctx, "partitions", len(partitions))
	}
	for _, p := range partitions {
		m.cursors[p] = &cursor{state: assigned}
	}
	fetches.EachError(m.noteError)
	if err := m.store(ctx, fetches); err != nil {
		return err
	}
	if look != nil {
		m.compare(look)
		if m.owesNoCommit() {
			m.source.commits.note(nil)
		}
	}
	if !m.needsPlacing(look) {
		return nil
	}
	err := m.place(ctx)
	if isMissing(err) || lacksOffsets(err) {
		return nil // the next try or the next look settles it
	}
	return err
}

// noteError takes note if a partition's error says that its log no longer has the cursor.
func (m *member) noteError(topic string, number int32, err error) {
	c := m.cursors[partitionOf{topic, number}]
	if c == nil {
		return
	}
	if cut, ok := errors.AsType[*kgo.ErrDataLoss](err); ok {
		c.cut = cut
		c.leave(adrift)
	}
	if is(err, kerr.OffsetOutOfRange) {
		c.leave(outside)
	}
}

// needsPlacing reports whether a cursor or a position needs attention. Look is the new survey, if there is one.
func (m *member) needsPlacing(look *survey) bool {
	for _, c := range m.cursors {
		if c.needsPlacing() && time.Since(c.tried) >= placeEvery {
			return true
		}
	}
	return look != nil && look.lacksPositions()
}

// failure returns the first error of a poll that is not left to place, the client or the next look.
func failure(fetches kgo.Fetches) error {
	for _, f := range fetches.Errors() {
		_, rewound := errors.AsType[*kgo.ErrDataLoss](f.Err)
		switch {
		case rewound, isMissing(f.Err), is(f.Err, kerr.OffsetOutOfRange, context.Canceled, context.DeadlineExceeded):
		case is(f.Err, kerr.UnknownMemberID, kerr.IllegalGeneration): // after a stall, the client joins again
		case f.Topic == "":
			return f.Err
		default:
			return partitionOf{f.Topic, f.Partition}.wrap(f.Err)
		}
	}
	return nil
}
