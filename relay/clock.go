package relay

import (
	"context"
	"sync/atomic"
	"time"
)

// clock converts between the database's time and the relay's. It is ahead of the database by up to a round
// trip, and never behind. Its methods need an earlier call of [Relay.syncClock].
type clock struct {
	last atomic.Pointer[clockSample]
}

// clockSample is the database's time, the relay's just before it asked, and how long the answer took.
type clockSample struct {
	database, relay time.Time
	took            time.Duration
}

// now returns the database's time.
func (c *clock) now() time.Time {
	s := c.last.Load()
	return s.database.Add(time.Since(s.relay))
}

// passed reports whether a deadline has come. A zero deadline never does, and needs no syncClock.
func (c *clock) passed(deadline time.Time) bool {
	return !deadline.IsZero() && !c.now().Before(deadline)
}

// local returns the relay's time at which the database's is t.
func (c *clock) local(t time.Time) time.Time {
	s := c.last.Load()
	return s.relay.Add(t.Sub(s.database))
}

// localLate is like local, but errs on the late side.
func (c *clock) localLate(t time.Time) time.Time {
	s := c.last.Load()
	return s.relay.Add(t.Sub(s.database) + s.took)
}

// syncClock reads the database's time, unless that was done within a second. After a slow answer it
// asks once more, since the query may have waited for a connection.
func (r *Relay) syncClock(ctx context.Context) error {
	if s := r.clock.last.Load(); s != nil && time.Since(s.relay) < time.Second {
		return nil
	}
	for try := 1; ; try++ {
		asked := time.Now()
		now, err := r.engine.Clock(ctx, r.db)
		if err != nil {
			return err
		}
		if try == 2 || time.Since(asked) < maxShortWait {
			if s := r.clock.last.Load(); s == nil || s.relay.Before(asked) {
				r.clock.last.CompareAndSwap(s, &clockSample{now, asked, time.Since(asked)})
			}
			return nil
		}
	}
}
