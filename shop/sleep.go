package shop

import (
	"context"
	"errors"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/pool"
	"github.com/outbox-suite/outbox/internal/handling/lookout"
)

// forever is longer than any process runs.
const forever = 100 * 365 * 24 * time.Hour

// night is a planned period in which the database sleeps. Any work or wake-up later than night.from cancels it.
type night struct{ from, until time.Time }

func (s *server) idleFor() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Since(s.active)
}

// drowsy reports whether the entries allow the database to sleep now. until is the next wake-up by
// Entry.WakeEvery, and after is the longest Entry.Sleep.
func (s *server) drowsy(now time.Time) (until time.Time, after time.Duration, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	until = now.Add(forever)
	for _, src := range s.sources {
		if src.Sleep == 0 || src.unresolved() || src.unsearched {
			return until, 0, false
		}
		after = max(after, src.Sleep)
		if next := now.Truncate(src.WakeEvery).Add(src.WakeEvery); src.WakeEvery > 0 && next.Before(until) {
			until = next
		}
	}
	return until, after, now.Sub(s.active) >= after
}

// settled reports whether no job is running, and every outbox is served or needs a person.
func (s *server) settled() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, m := range s.members {
		mayRecover := m.err != nil && !errors.Is(m.err, outbox.ErrNotReady)
		if m.delivering || m.choreRunning() || mayRecover {
			return false
		}
	}
	return true
}

// prepareSleep prepares the outboxes for a sleep if the database may sleep, and reports whether it did.
func (s *server) prepareSleep(ctx context.Context) (n night, ok bool) {
	n.from = time.Now()
	var after time.Duration
	n.until, after, ok = s.drowsy(n.from)
	if !ok || !s.settled() {
		return n, false
	}
	members := s.list()
	for _, m := range members {
		due := m.nextDue(ctx)
		if due <= after {
			m.with(func() { s.active = time.Now() })
			return n, false
		}
		// Wake early, since the database may need time to start.
		if at := time.Now().Add(due - min(after/2, time.Minute)); at.Before(n.until) {
			n.until = at
		}
	}
	for _, m := range members {
		m.tuckIn(ctx, time.Until(n.until))
	}
	return n, true
}

// nextDue returns the time until the outbox has work, or 0 if it cannot tell.
func (m *Member) nextDue(ctx context.Context) time.Duration {
	b, served := m.bound()
	if !served {
		return forever
	}
	if b.relay.Shelved() { // a resume could not wake the database
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	began := time.Now()
	due, err := lookout.NextDue(ctx, b.Outbox, b.DB())
	if err != nil {
		m.log.Warn("database stays awake, since the next due message is unknown", "error", err)
		return 0
	}
	if !m.empty(ctx) {
		return 0
	}
	return min(due, forever) - time.Since(began)
}

// tuckIn prepares the outbox for a sleep of length d: it updates the counts, and extends the relay's entry in the list
// of relays. The extension is at most a day, so that the entry expires if the relay never wakes.
func (m *Member) tuckIn(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if b, served := m.bound(); served {
		if m.server.shop.cfg.Stats {
			m.count(ctx, b)
		}
		m.announceFor(ctx, b, min(max(d, 0), 24*time.Hour))
	}
}

// sleep closes the idle connections and waits for the planned end or a wake-up.
func (s *server) sleep(ctx context.Context, n night) {
	if ctx.Err() != nil {
		return
	}
	call, cancel := context.WithTimeout(ctx, callTimeout)
	for range s.db.Stats().Idle {
		if c, err := s.db.Conn(call); err == nil {
			pool.Discard(c)
		}
	}
	cancel()
	s.mu.Lock()
	asleep := s.active.Before(n.from)
	s.asleep = asleep
	if asleep && len(s.woken) > 0 {
		<-s.woken // drop a signal from before the sleep
	}
	s.mu.Unlock()
	if !asleep {
		return
	}
	log, length := s.log(), time.Until(n.until)
	if length < forever/2 {
		log.Info("database may sleep", "for", length.Round(time.Millisecond))
	} else {
		log.Info("database may sleep")
	}
	s.woken.wait(ctx, length)
	if ctx.Err() == nil {
		s.rise()
		log.Info("database is woken")
	}
}

// rise ends a sleep. Schemas may have appeared or been repaired, so the next sleep waits for
// a search and for checks.
func (s *server) rise() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asleep, s.active = false, time.Now()
	for _, src := range s.sources {
		src.unsearched = src.isPattern()
	}
	for _, m := range s.members {
		m.retryAt = time.Time{}
	}
}
