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
	starts, ends, ok := m.extents(ctx, s)
	if !ok {
		m.waiting(ctx, -1, s.undecided())
		return nil
	}
	lag, next := s.lag(starts, ends)
	// Nor does it catch up past a gap, whose loss begins at CaughtUp.
	isSure := anchored == len(s.commits) && len(next) == len(ends)
	if lag == 0 && !isSure {
		lag = -1
	}
	if isSure && m.absent == nil && s.undecided() == nil {
		passthrough.ReportCaughtUp(ctx, m.source.progress.note(next, ends, s.began))
	}
	m.waiting(ctx, lag, s.undecided())
	return m.lost(ctx, m.newOverruns(s, starts, ends))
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

// extents returns where the partitions begin and end. The ends include what an open transaction holds back.
// It reports false if a partition has no leader or no position.
func (m *member) extents(ctx context.Context, s *survey) (starts, ends offsets, ok bool) {
	starts, err := m.list(ctx, s.partitions, oldest, readUncommitted)
	if err != nil || s.lacksPositions() {
		return nil, nil, false
	}
	ends, err = m.list(ctx, s.partitions, newest, readUncommitted)
	return starts, ends, err == nil
}

// next returns the point at which the consumer goes on in a partition.
func (s *survey) next(p partitionOf) point {
	at := s.positions[p].point
	if !s.followsGroup(p) {
		return at
	}
	next := s.commits[p].point
	next.peak = at.unread().offset
	return next
}

// lag returns the number of offsets that the consumer has yet to read, and the next one in each partition that has no gap there.
func (s *survey) lag(starts, ends offsets) (lag int64, next offsets) {
	next = make(offsets)
	for p, end := range ends {
		at := s.next(p)
		offset := max(at.offset, starts[p])
		if at.offset > end {
			offset = starts[p]
		} else if at.unread().offset >= starts[p] {
			next[p] = offset
		}
		lag += max(0, end-offset)
	}
	return lag, next
}
