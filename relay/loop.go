package relay

import (
	"context"
	"time"
)

// loop is what all parts of a driver share: the settings, the time, and the means to start an operation. It knows nothing of lanes.
//
// It keeps no list of timers. A step asks about each time that matters with reachedOrSetTimer, and the next step
// comes at the earliest one that is still ahead. That is the only effect that a question may have.
type loop struct {
	cfg *Config
	// stop ends when the relay is told to stop. publish ends after the grace period. work ends last,
	// and is used for database operations.
	stop, publish, work context.Context //nolint:containedctx // the three ways in which a run ends
	enough              func() bool     // set during Drain
	ending              bool            // the run is ending, so no more lanes are claimed

	now     time.Time
	wake    time.Time // when to step again
	results chan func()
	running int // operations under way

	operate func(ctx context.Context, op string, do func(context.Context) error) error // see [Relay.operate]
}

// stopped reports whether the relay was told to stop.
func (l *loop) stopped() bool { return l.stop.Err() != nil }

func (l *loop) isDrain() bool { return l.enough != nil }

// endsWhenEmpty reports whether the run ends by itself once it has nothing to do.
func (l *loop) endsWhenEmpty() bool { return l.isDrain() || l.cfg.UntilEmpty }

// start runs operation in a new goroutine. The operation returns a function, apply, which then
// runs on the driver's goroutine.
func (l *loop) start(operation func() (apply func())) {
	l.running++
	go func() { l.results <- operation() }()
}

// query starts a database operation, and passes its error to apply.
func (l *loop) query(ctx context.Context, op string, do func(context.Context) error, apply func(error)) {
	l.start(func() func() {
		err := l.operate(ctx, op, do)
		return func() { apply(err) }
	})
}

// reachedOrSetTimer reports whether the time is t or later. If not, it schedules a step at t.
func (l *loop) reachedOrSetTimer(t time.Time) bool {
	if l.now.Before(t) {
		l.wakeAt(t)
		return false
	}
	return true
}

// wakeAt schedules a step at t, unless one comes sooner.
func (l *loop) wakeAt(t time.Time) {
	if t.Before(l.wake) {
		l.wake = t
	}
}

// stepAgain schedules a step right after this one.
func (l *loop) stepAgain() { l.wakeAt(l.now) }
