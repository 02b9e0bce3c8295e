package outbox

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// ErrMoved means that the outbox has moved to another database, or is moving there. The
// text says where. Roll back the transaction. See package move.
var ErrMoved = errors.New("outbox has moved")

// movedError is the error of Check on an outbox that has moved.
type movedError struct{ error }

func (e movedError) Unwrap() []error { return []error{e.error, ErrMoved} }

// noteMove replaces the inspection's problems if the outbox is moving or has moved, since their remedies do not
// apply then. It reads the move from the lanes' owners, because producers, relays and operators may all read the
// lane table. Users who cannot read it learn of the move when their first write fails.
func (o *Outbox) noteMove(ctx context.Context, in *dialect.Inspection) {
	viewer, ok := dialect.As[dialect.Viewer](o.store)
	if !ok || in.Version == 0 {
		return
	}
	lanes, _ := viewer.ViewLanes(ctx, o.db)
	for _, lane := range lanes {
		if lane.Left < 365*24*time.Hour {
			continue // only a move holds a lane this long; the owner alone could be a relay's name
		}
		if to, ok := strings.CutPrefix(lane.Owner, dialect.MovedTo); ok {
			in.MovedTo, in.Problems = to, []string{lane.Owner + ": use it there"}
		} else if to, ok := strings.CutPrefix(lane.Owner, dialect.MovingTo); ok {
			in.MovedTo, in.Problems = to, []string{lane.Owner + ": use it there, and run `outbox move` again if it has stopped, or with --cancel to give it up"}
		} else if lane.Owner == dialect.MovingHere {
			in.Problems = []string{lane.Owner + ": wait for `outbox move`, or run it again if it has stopped; --cancel or --abandon gives it up"}
		}
	}
}

// fenced reports whether the error comes from a move's fence and contains the given text.
func (e *Error) fenced(note string) bool {
	return e.Err != nil && strings.Contains(e.Err.Error(), note)
}
