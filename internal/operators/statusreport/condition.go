package statusreport

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// The states of an outbox.
const (
	Down     = "down"     // it cannot be read
	Problem  = "problem"  // it is not ready; see [outbox.Outbox.Problems]
	Stalled  = "stalled"  // it is a consumer's, and no receiver works; see [Consumer.Stall]
	Lossy    = "lost"     // it has a consumer's loss that no operator has acknowledged, or a subscriber that is [Overrun]
	Behind   = "behind"   // a subscriber has used half of the time that the purge waits for it
	Late     = "late"     // a message, ready or in retry, has waited longer than TooOld
	Stuck    = "stuck"    // it has dead messages
	Retrying = "retrying" // it has messages that failed and will be tried again
	Warning  = "warning"  // see [Warnings], [Controls.Warnings] and [Subscribers.Warnings]
	Paused   = "paused"   // an operator has paused some or all of it
	Pending  = "pending"  // it has not answered yet
	OK       = "ok"
	Moved    = "moved" // it is in another database now, and its rows here are stale
)

// States lists the states, worst first.
var States = []string{Down, Problem, Stalled, Lossy, Behind, Late, Stuck, Retrying, Warning, Paused, Pending, OK, Moved}

// TooOld is how long a message may wait for delivery before its outbox is late.
const TooOld = time.Minute

// ErrPending is the Err of a [Condition] that is not known yet.
var ErrPending = errors.New("no answer yet")

// A Condition is what is known about an outbox.
type Condition struct {
	outbox.Stats
	Waits              Waits
	Problems, Warnings []string
	Consumer           Consumer
	Subscribers        Subscribers
	// Controls come from [ReadControls], for these Stats and Waits. Warnings need not repeat theirs.
	Controls Controls
	InTurn   InTurn
	Err      error
}

// Age returns the longest wait that no pause or pace explains. It also works if only Stats is set.
func (c Condition) Age() time.Duration {
	s, waits := c.Controls.Unexplained(c.Stats, c.Waits)
	return max(waits.Oldest().Age, s.OldestReady)
}

// retries counts the retries, unless none has failed, or a pause or a pace explains them all.
func (c Condition) retries() int64 {
	if c.InTurn {
		return 0
	}
	s, _ := c.Controls.Unexplained(c.Stats, c.Waits)
	return s.Retry
}

// State returns the worst state that applies.
func (c Condition) State() string {
	switch {
	case errors.Is(c.Err, ErrPending):
		return Pending
	case HasMoved(c.Problems):
		return Moved
	case len(c.Problems) > 0, errors.Is(c.Err, outbox.ErrNotReady):
		return Problem
	case c.Err != nil:
		return Down
	case c.Consumer.Stall != "":
		return Stalled
	case len(c.Consumer.Losses) > 0, c.Subscribers.overrun():
		return Lossy
	case len(c.Subscribers.atRisk()) > 0:
		return Behind
	case c.Age() > TooOld:
		return Late
	case c.Dead > 0:
		return Stuck
	case c.retries() > 0:
		return Retrying
	case len(c.Warnings) > 0, len(c.Controls.Warnings()) > 0, len(c.Subscribers.Warnings()) > 0:
		return Warning
	case c.Controls.Paused():
		return Paused
	}
	return OK
}

// HasMoved reports whether the problems show that the outbox has moved. It is false during a move,
// because such an outbox needs attention.
func HasMoved(problems []string) bool {
	return len(problems) > 0 && strings.HasPrefix(problems[0], dialect.MovedTo)
}

// Compare orders conditions worst first. Healthy conditions compare equal, so that a list keeps its order.
func Compare(a, b Condition) int {
	return cmp.Or(
		slices.Index(States, a.State())-slices.Index(States, b.State()),
		cmp.Compare(a.Subscribers.leastLeft(), b.Subscribers.leastLeft()),
		cmp.Compare(max(b.Age(), TooOld), max(a.Age(), TooOld)),
		cmp.Compare(b.Dead, a.Dead),
		cmp.Compare(b.retries(), a.retries()),
	)
}
