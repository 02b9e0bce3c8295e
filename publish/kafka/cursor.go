package kafka

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A state says what a member knows about a partition that it owns. It stores records only in the state placed.
type state int

const (
	assigned state = iota // the member has just got the partition, and the cursor has no point yet
	placed                // the client and the position are both at the cursor
	doubted               // the client is at the cursor, but the position may have to change
	adrift                // the client has left the cursor
	outside               // the brokers say that the partition does not have the cursor's offset
	waiting               // the position is undecided, so the member neither fetches nor commits
)

// A cursor follows one partition that the member owns.
type cursor struct {
	state state
	point
	origin
	// trusted says that the position is in the database, and is not stale.
	trusted bool
	// confirmed is when the position was last known to be at the point.
	confirmed time.Time
	// committed says that the group has the point too.
	committed bool
	// tried is when the member last tried in vain to place the cursor.
	tried time.Time
	// cut is set if the client has found that the log differs from the one that was read.
	cut *kgo.ErrDataLoss
}

// placedAt returns a cursor that has yet to be committed.
func placedAt(at point, o origin, trusted bool) *cursor {
	if !trusted {
		o.first = at.offset
	}
	return &cursor{state: placed, point: at, origin: o, trusted: trusted}
}

// needsPlacing reports whether the member has yet to find out where the partition goes on.
func (c *cursor) needsPlacing() bool { return c.state != placed && c.state != waiting }

// leave notes why the client is no longer at the cursor, if it was.
func (c *cursor) leave(why state) {
	if c.state == placed || c.state == doubted {
		c.state = why
	}
}

// news carries what other goroutines learn to the one that polls. So a rebalance never waits for the database.
type news struct {
	mu        sync.Mutex
	assigned  []partitionOf
	survey    *survey
	interrupt func() // ends the current poll
}

// assign notes the partitions that the member has got. The client calls it before it fetches their records.
func (n *news) assign(_ context.Context, _ *kgo.Client, answer *kmsg.OffsetFetchResponse) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, topic := range answer.Topics {
		for _, p := range topic.Partitions {
			n.assigned = append(n.assigned, partitionOf{topic.Topic, p.Partition})
		}
	}
	if n.interrupt != nil {
		n.interrupt()
	}
	return nil
}

func (n *news) show(s *survey) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.survey = s
}

func (n *news) onAssign(interrupt func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.interrupt = interrupt
}

func (n *news) take() ([]partitionOf, *survey) {
	n.mu.Lock()
	defer n.mu.Unlock()
	partitions, s := n.assigned, n.survey
	n.assigned, n.survey = nil, nil
	return partitions, s
}

// dropRevoked forgets the partitions that the member has given up. The client lists each of the others from its first seek on.
func (m *member) dropRevoked() {
	committed := m.kafka.CommittedOffsets()
	uncommitted := m.kafka.UncommittedOffsets()
	maps.DeleteFunc(m.cursors, func(p partitionOf, c *cursor) bool {
		_, isCommitted := committed[p.topic][p.number]
		_, isUncommitted := uncommitted[p.topic][p.number]
		return !isCommitted && !isUncommitted && c.state != assigned
	})
}

// compare checks the idle cursors against a survey. A busy one is checked by each batch.
func (m *member) compare(s *survey) {
	for p, c := range m.cursors {
		at, ok := s.positions[p]
		c.trusted = ok && !at.Stale
		if c.state == waiting && !at.Waits() {
			c.state = adrift
		}
		if c.state != placed || c.confirmed.After(s.began) {
			continue
		}
		if !ok || at.offset != c.offset || !at.isBinding() {
			c.state = doubted
		}
		got, want := s.commits[p], m.ackOf(p, c)
		if got.offset != want.offset || got.mark() != want.mark() {
			c.committed = false
		}
	}
}

// seek makes the client read the partitions from their cursors.
func (m *member) seek(partitions []partitionOf) {
	// The client ignores a seek to where it has last polled, even if an error has since stopped or moved the partition.
	// So a first seek takes a detour, by an epoch that no record has.
	const detourEpoch = noEpoch - 1
	detour := make(map[string]map[int32]kgo.EpochOffset)
	goal := make(map[string]map[int32]kgo.EpochOffset)
	for _, p := range partitions {
		if goal[p.topic] == nil {
			detour[p.topic] = make(map[int32]kgo.EpochOffset)
			goal[p.topic] = make(map[int32]kgo.EpochOffset)
		}
		c := m.cursors[p]
		detour[p.topic][p.number] = kgo.EpochOffset{Epoch: detourEpoch, Offset: c.offset}
		goal[p.topic][p.number] = kgo.EpochOffset{Epoch: c.epoch, Offset: c.offset}
	}
	m.kafka.SetOffsets(detour)
	m.kafka.SetOffsets(goal)
}
