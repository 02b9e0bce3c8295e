package serve

import (
	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// counts tracks a backlog by the counts that a shop already has, because a shop's probes must not query the database.
type counts struct{ ready int64 }

// look compares s with the previous counts. s is nil if the counts are unknown.
func (c *counts) look(s *outbox.Stats) readiness.Backlog {
	if s == nil {
		return readiness.Backlog{}
	}
	moved := s.Ready < c.ready
	c.ready = s.Ready
	// An age of 0 or less means that the database's clock was set back.
	young := s.OldestReady > 0 && s.OldestReady < statusreport.TooOld
	return readiness.Backlog{Waits: s.Ready > 0 || s.OldestReady > 0, Stands: s.Ready > 0 && !moved && !young}
}
