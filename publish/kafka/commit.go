package kafka

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A rebalance explains refused commits until they have passed both of these limits. Time alone would
// not do, because a member tries no commit while it waits for room in its backlog.
const (
	rebalanceTime     = 15 * time.Second
	rebalanceRefusals = 5
)

// ackOf returns what the group should have for a cursor.
func (m *member) ackOf(p partitionOf, c *cursor) ack {
	_, generation := m.kafka.GroupMetadata()
	a := ack{point: c.point, origin: c.origin, topic: m.topics[p.topic], identity: m.memory.Past().Identity, generation: generation}
	if c.trusted {
		a.owner = digest(m.tracker.Owner())
	}
	return a
}

// commit moves the group to the cursors, except in partitions that the member has given up.
func (m *member) commit(ctx context.Context) error {
	m.dropRevoked()
	marks := make(map[partitionOf]string)
	var last []*kgo.Record
	for p, c := range m.cursors {
		if c.state == placed && !c.committed {
			marks[p] = m.ackOf(p, c).mark()
			last = append(last, &kgo.Record{Topic: p.topic, Partition: p.number, Offset: c.offset - 1, LeaderEpoch: c.epoch})
		}
	}
	if len(last) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	ctx = kgo.PreCommitFnContext(ctx, func(request *kmsg.OffsetCommitRequest) error {
		for _, topic := range request.Topics {
			for i, p := range topic.Partitions {
				topic.Partitions[i].Metadata = new(marks[partitionOf{topic.Topic, p.Partition}])
			}
		}
		return nil
	})
	err := m.kafka.CommitRecords(ctx, last...)
	m.source.commits.note(err)
	if isPassing(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("commit offsets: %w", err)
	}
	for p := range marks {
		m.cursors[p].committed = true
	}
	select {
	case m.commitDone <- struct{}{}:
	default:
	}
	return nil
}

// isPassing reports whether the next commit, the partition's next owner or the next look should settle a commit's error.
func isPassing(err error) bool {
	return isMissing(err) || is(err, kerr.RebalanceInProgress, kerr.IllegalGeneration, kerr.UnknownMemberID, kerr.StaleMemberEpoch)
}

// owesNoCommit reports whether the member is in the group, and has committed all that it owns.
func (m *member) owesNoCommit() bool {
	for _, c := range m.cursors {
		if !c.committed && c.state != waiting {
			return false
		}
	}
	_, generation := m.kafka.GroupMetadata()
	return generation > 0
}

// commitHealth remembers that commits fail. It outlasts a call of Receive, because a new connection is no sign that they work.
type commitHealth struct {
	mu       sync.Mutex
	since    time.Time // of the first refusal
	refusals int
	err      error // set once no rebalance explains them
}

// note records the result of a commit.
func (h *commitHealth) note(err error) {
	if is(err, context.Canceled) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if err == nil {
		h.refusals, h.err = 0, nil
		return
	}
	if h.refusals == 0 {
		h.since = time.Now()
	}
	h.refusals++
	lasts := h.refusals > rebalanceRefusals && time.Since(h.since) > rebalanceTime
	if lasts || !isPassing(err) {
		h.err = fmt.Errorf("the group's offsets cannot be committed: check the group's coordinator and the topic __consumer_offsets: %w", err)
	}
}

func (h *commitHealth) failure() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.err
}
