package kafka

import (
	"context"
	"errors"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
)

// blindLooks is how many looks in a row may fail to get the group's offsets, as while its coordinator changes.
// After that the member warns. It reads on where a stored position is binding. Other partitions may wait for the offsets.
const blindLooks = 2

// watch looks at the partitions until ctx ends, no broker answers or the topics change. It goes on while Store waits.
func (m *member) watch(ctx context.Context) error {
	blind := 0
	for {
		var firstCommit chan struct{}
		if !m.connected {
			firstCommit = m.commitDone
		}
		select {
		case <-ctx.Done():
			return nil
		case <-firstCommit:
		case <-time.After(lookEvery):
		}
		s, err := m.survey(ctx)
		if lacksOffsets(err) {
			blind++
			if blind <= blindLooks {
				err = nil
			}
			m.waiting(ctx, -1, err)
			continue
		}
		if err != nil {
			return err
		}
		blind = 0
		m.news.show(s)
		if err := m.report(ctx, s); err != nil {
			return err
		}
	}
}

// report passes the whole group's lag to the sink, and reports a stranger.
func (m *member) report(ctx context.Context, s *survey) error {
	if err := m.lost(ctx, m.strangers(s)); err != nil {
		return err
	}
	// A consumer that has joined or caught up takes a missing offset for one that has vanished.
	// So it joins only once a partition is anchored, and catches up only once all are.
	anchored := 0
	for p := range s.commits {
		if s.isAnchored(p) {
			anchored++
		}
	}
	m.connected = m.connected || anchored > 0
	lag := m.lag(ctx, s)
	if lag == 0 && anchored < len(s.commits) {
		lag = -1
	}
	m.waiting(ctx, lag, s.undecided())
	return nil
}

// waiting passes the lag and all warnings to the sink. The look's own warning may be nil.
func (m *member) waiting(ctx context.Context, lag int64, warning error) {
	if ctx.Err() != nil {
		return
	}
	m.sink.Warn(errors.Join(m.absent, m.source.commits.failure(), warning))
	if m.connected {
		passthrough.ReportCount(ctx, m.sink, lag)
	}
}

// lag returns the number of offsets that the consumer has yet to read, or -1 if a partition has no leader or no position.
// It includes those that an open transaction holds back.
func (m *member) lag(ctx context.Context, s *survey) int64 {
	starts, err := m.list(ctx, s.partitions, oldest, readUncommitted)
	if err != nil || s.lacksPositions() {
		return -1
	}
	ends, err := m.list(ctx, s.partitions, newest, readUncommitted)
	if err != nil {
		return -1
	}
	var lag int64
	for p, end := range ends {
		next := s.positions[p].offset
		if s.followsGroup(p) {
			next = s.commits[p].offset
		}
		if next < starts[p] || next > end {
			next = starts[p]
		}
		lag += max(0, end-next)
	}
	return lag
}
