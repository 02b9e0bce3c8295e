package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/outbox-suite/outbox/receive"
)

const (
	// lookEvery is the time between two looks at the topics and the lag.
	lookEvery = 5 * time.Second
	// answerTimeout bounds a commit, and each step of a look.
	answerTimeout = 15 * time.Second
	// leaveTimeout bounds the last commit and leaving the group.
	leaveTimeout = 2 * time.Second
)

// errTopicsChanged ends a member, and makes the source start another.
var errTopicsChanged = errors.New("a topic was created or deleted")

// member is one stay in the consumer group. It reads the topics that existed when it began.
type member struct {
	group  string
	wanted []string
	start  int64
	sink   receive.Sink
	memory receive.Memory
	kafka  *kgo.Client
	topics map[string]topicID // until it begins, those of the member before it

	mu        sync.Mutex
	positions positions // after the last poll
}

// run joins the group, and stores records until ctx ends or anything fails.
func (m *member) run(ctx context.Context, options []kgo.Opt) (err error) {
	// The client outlives ctx, to leave the group. Ending its context also ends a login that hangs.
	alive, kill := context.WithCancel(context.WithoutCancel(ctx))
	defer kill()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(leaveTimeout, kill) })()
	polling, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	assigned := kgo.OnOffsetsFetched(func(session context.Context, _ *kgo.Client, answer *kmsg.OffsetFetchResponse) error {
		err := m.assigned(session, answer)
		if err != nil && session.Err() == nil && !isMissing(err) {
			stop(err) // after a timeout, the client would try again in silence
		}
		return err
	})
	m.kafka, err = newClient(append(slices.Clip(options), assigned, kgo.WithContext(alive), kgo.ConsumerGroup(m.group))...)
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
		m.advance(fetches)
		if err := m.repair(ctx, fetches); err != nil {
			return err
		}
		if err := m.store(ctx, fetches); err != nil {
			return err
		}
		if err := errors.Join(m.commit(alive), failure(fetches)); err != nil {
			return err
		}
	}
	return context.Cause(polling)
}

// poll returns the records at hand. It waits at most a second for the first, so that a refused commit is soon repeated.
func (m *member) poll(ctx context.Context) kgo.Fetches {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return m.kafka.PollRecords(ctx, receive.Batch)
}

// store stores the records. The client meanwhile keeps its place in the group, and follows rebalances.
func (m *member) store(ctx context.Context, fetches kgo.Fetches) error {
	deliveries := make([]receive.Delivery, 0, fetches.NumRecords())
	var byName bool // before Kafka 3.1, a fetch does not tell which topic of that name it has read
	for _, fetch := range fetches {
		for _, topic := range fetch.Topics {
			id := m.topics[topic.Topic]
			if topic.TopicID != (topicID{}) && topic.TopicID != id {
				return errTopicsChanged
			}
			byName = byName || topic.TopicID != id
			topic.EachRecord(func(r *kgo.Record) {
				if !r.Attrs.IsControl() {
					deliveries = append(deliveries, delivery(r, id))
				}
			})
		}
	}
	if len(deliveries) == 0 {
		return nil
	}
	if byName {
		if _, err := m.recheck(ctx); err != nil {
			return err
		}
	}
	return m.sink.Store(ctx, deliveries)
}

// commit commits all that was polled, except in partitions that the member has given up since.
// It gives each offset a mark.
func (m *member) commit(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	identity := m.memory.Past().Identity
	err := m.kafka.CommitUncommittedOffsets(kgo.PreCommitFnContext(ctx, func(request *kmsg.OffsetCommitRequest) error {
		for _, topic := range request.Topics {
			for i, p := range topic.Partitions {
				at := m.position(partitionOf{topic.Topic, p.Partition})
				topic.Partitions[i].Metadata = new(mark{m.topics[topic.Topic], at.newest, identity}.String())
			}
		}
		return nil
	}))
	if err == nil || isMissing(err) || is(err, kerr.RebalanceInProgress, kerr.IllegalGeneration, kerr.UnknownMemberID, kerr.StaleMemberEpoch) {
		return nil // the next commit, the partition's next owner or the next look settles it
	}
	return fmt.Errorf("commit offsets: %w", err)
}

// failure returns the first error of a poll that is not left to repair, the client or the next look.
func failure(fetches kgo.Fetches) error {
	for _, f := range fetches.Errors() {
		_, rewound := errors.AsType[*kgo.ErrDataLoss](f.Err)
		switch {
		case rewound, isMissing(f.Err), is(f.Err, kerr.OffsetOutOfRange, context.Canceled, context.DeadlineExceeded):
		case is(f.Err, kerr.UnknownMemberID, kerr.IllegalGeneration): // after a stall, the client joins again
		case f.Topic == "":
			return f.Err
		default:
			return fmt.Errorf("topic %q, partition %d: %w", f.Topic, f.Partition, f.Err)
		}
	}
	return nil
}
