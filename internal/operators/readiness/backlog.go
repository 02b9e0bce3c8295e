package readiness

import (
	"context"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// LookEvery is the time between two checks of a backlog.
const LookEvery = 10 * time.Second

// Backlog is the result of checking an outbox for waiting messages.
type Backlog struct {
	Waits  bool // messages are ready or due
	Stands bool // messages are ready, and no relay has made progress since the previous check
}

// Head returns a lane's first ready message, or nil. Its error quotes the driver, so no probe may show it.
func Head(ctx context.Context, o *outbox.Outbox, lane int) (*dialect.Row, error) {
	rows, err := o.Store().Ready(ctx, o.DB(), lane, 0, dialect.Limit{Rows: 1})
	if err != nil {
		return nil, fmt.Errorf("read lane %d: %w", lane, err)
	}
	if len(rows) == 0 {
		return nil, nil //nolint:nilnil // an empty lane is no error
	}
	return &rows[0], nil
}

// Heads holds the id of each lane's first ready message. Unlike ages, the ids show progress even
// if the database's clock jumps.
type Heads map[int][16]byte

// Look reads the heads of o, and compares them with the previous ones.
func (h *Heads) Look(ctx context.Context, o *outbox.Outbox) (Backlog, error) {
	ctx, cancel := context.WithTimeout(ctx, LookEvery)
	defer cancel()
	waits, _, err := o.Store().Pending(ctx, o.DB(), "")
	if err != nil {
		return Backlog{}, err
	}
	now, moved := make(Heads), false
	for lane := 0; waits && lane < o.Tables().Lanes; lane++ {
		first, err := Head(ctx, o, lane)
		if err != nil {
			return Backlog{}, err
		}
		if first != nil {
			now[lane] = first.ID
		}
		if before, ok := (*h)[lane]; ok && now[lane] != before {
			moved = true
		}
	}
	*h = now
	return Backlog{Waits: waits, Stands: len(now) > 0 && !moved}, nil
}
