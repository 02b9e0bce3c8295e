package serve

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/internal/statusreport"
)

// lookEvery is the time between two checks of a backlog.
const lookEvery = 10 * time.Second

// backlog is the result of checking an outbox for waiting messages.
type backlog struct {
	waits  bool // messages are ready or due
	stands bool // messages are ready, and no relay has made progress since the previous check
}

// laneHeads holds the id of each lane's first ready message. Unlike ages, the ids show progress even
// if the database's clock jumps.
type laneHeads map[int][16]byte

func (h *laneHeads) look(ctx context.Context, o *outbox.Outbox) (b backlog, err error) {
	b.waits, _, err = o.Store().Pending(ctx, o.DB(), "")
	if err != nil {
		return b, err
	}
	now, moved := make(laneHeads), false
	for lane := 0; b.waits && lane < o.Tables().Lanes; lane++ {
		first, err := database.Head(ctx, o, lane)
		if err != nil {
			return b, err
		}
		if first != nil {
			now[lane] = first.ID
		}
		if before, ok := (*h)[lane]; ok && (first == nil || first.ID != before) {
			moved = true
		}
	}
	*h, b.stands = now, len(now) > 0 && !moved
	return b, nil
}

// counts tracks a backlog by the counts that a shop already has, because a shop's probes must not query the database.
type counts struct{ ready int64 }

// look compares s with the previous counts. s is nil if the counts are unknown.
func (c *counts) look(s *outbox.Stats) backlog {
	if s == nil {
		return backlog{}
	}
	moved := s.Ready < c.ready
	c.ready = s.Ready
	// An age of 0 or less means that the database's clock was set back.
	young := s.OldestReady > 0 && s.OldestReady < statusreport.TooOld
	return backlog{waits: s.Ready > 0 || s.OldestReady > 0, stands: s.Ready > 0 && !moved && !young}
}
