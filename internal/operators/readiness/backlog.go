package readiness

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
)

// LookEvery is the time between two checks of a backlog.
const LookEvery = 10 * time.Second

// Backlog is the result of checking an outbox for waiting messages.
type Backlog struct {
	Waits  bool // messages are ready or due
	Stands bool // messages are ready, and no relay has made progress since the previous check
}

// Heads holds the seq of each lane's first ready message. Unlike ages, the seqs show progress even
// if the database's clock jumps.
type Heads map[int]int64

// Look reads the heads of o, and compares them with the previous ones.
func (h *Heads) Look(ctx context.Context, o *outbox.Outbox) (Backlog, error) {
	ctx, cancel := context.WithTimeout(ctx, LookEvery)
	defer cancel()
	waits, _, err := o.Store().Pending(ctx, o.DB(), "")
	if err != nil {
		return Backlog{}, err
	}
	var heads []sqlrepair.Head
	if waits {
		heads, err = sqlrepair.New(engine.Of(o).SQL(), o.DB()).Heads(ctx)
	}
	if err != nil {
		return Backlog{}, err
	}
	now, moved := make(Heads), false
	for _, head := range heads {
		now[head.Lane] = head.Seq
	}
	for lane, before := range *h {
		moved = moved || now[lane] != before
	}
	*h = now
	return Backlog{Waits: waits, Stands: len(now) > 0 && !moved}, nil
}
