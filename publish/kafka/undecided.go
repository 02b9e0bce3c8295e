package kafka

import (
	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/publish/internal/track"
)

// needsDecision reports whether another program or tool has moved the group past a binding position,
// and no operator has said where to go on. After a failover or a restore, the group's offset has our mark.
func (s *survey) needsDecision(p partitionOf) bool {
	at, group := s.positions[p], s.commits[p]
	isAhead := s.hasOffset(p) && group.offset > at.offset
	if !isAhead || at.Reread {
		return false
	}
	return at.Undecided || !group.marked
}

// flagUndecided plans to store which positions need a decision.
func (pl *plan) flagUndecided() {
	for p, at := range pl.positions {
		undecided := pl.needsDecision(p)
		if at.isBinding() && undecided != at.Undecided {
			pl.moves = append(pl.moves, at.Stay(undecided))
		}
	}
}

// undecided returns the warning about the partitions that wait for an operator, or nil.
func (s *survey) undecided() error {
	all := make([]position.Position, 0, len(s.positions))
	for _, at := range s.positions {
		all = append(all, at.Position)
	}
	return track.Undecided(all...)
}

// pauseWaiting stops the fetches of the partitions that wait for an operator, and resumes the others.
func (m *member) pauseWaiting(partitions []partitionOf) {
	paused := make(map[string][]int32)
	resumed := make(map[string][]int32)
	for _, p := range partitions {
		if m.cursors[p].state == waiting {
			paused[p.topic] = append(paused[p.topic], p.number)
		} else {
			resumed[p.topic] = append(resumed[p.topic], p.number)
		}
	}
	m.kafka.PauseFetchPartitions(paused)
	m.kafka.ResumeFetchPartitions(resumed)
}
