package serve

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/relayflags"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/batchsize"
	"github.com/outbox-suite/outbox/internal/statusreport"
	"github.com/outbox-suite/outbox/relay"
)

// patience holds the limits of a [pulse].
type patience struct {
	quiet   time.Duration // the longest time without a poll that counts as healthy
	between time.Duration // the longest gap between failures of one streak
	still   time.Duration // the longest time without progress on ready messages that counts as healthy
}

// pulse tracks a relay's progress through its events.
type pulse struct {
	patience
	waits func(error) bool // reports whether an error is a wait for an open transaction

	mu      sync.Mutex
	polled  bool
	last    time.Time         // the latest poll, failed or not
	lanes   int               // the number of lanes that the relay holds
	failing map[string]streak // the steps that have failed since their last success
	away    bool              // the broker is unavailable, or does not answer
	paused  bool              // the whole outbox is paused, so its backlog should stand
	since   time.Time         // when the backlog was first seen without progress; zero while it drains
}

// streak is a period of repeated failures.
type streak struct{ first, last time.Time }

const (
	// failsFor is how long a step may fail before the relay is not ready.
	failsFor = 30 * time.Second
	// failsEvery is the longest gap between failures of one streak. It is extended by flags that
	// lengthen the pause after an error or the next attempt.
	failsEvery = 2 * time.Minute
)

// patienceOf returns the limits of a [pulse] for a relay with these flags.
func patienceOf(c *relayflags.Flags) patience {
	// Allow for database calls (a lease or a minute each), a dead relay's lease, a publish
	// timeout, and the configured pauses.
	return patience{
		quiet:   5*time.Minute + 3*c.Relay.Lease + 2*c.Relay.PollMax,
		between: failsEvery + c.Relay.Lease + 2*c.Relay.PollMax,
		still:   statusreport.TooOld + c.Relay.Lease + c.Relay.PublishTimeout + c.Relay.PollMax,
	}
}

// lockWaits returns a function that reports whether an error of d is a wait for a lock.
func lockWaits(d dialect.Dialect) func(error) bool {
	return func(err error) bool { return d.Classify(err) == dialect.Conflict }
}

func newPulse(limits patience, waits func(error) bool) *pulse {
	return &pulse{patience: limits, waits: waits, last: time.Now(), failing: make(map[string]streak)}
}

// Observe implements [relay.Observer].
func (p *pulse) Observe(e relay.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch e := e.(type) {
	case relay.Polled:
		p.polled, p.last = true, time.Now()
		delete(p.failing, "poll")
	case relay.Erred:
		switch e.Op {
		case "poll":
			p.last = time.Now()
			p.failed(e.Op)
		case "claim", "read due", "read ready":
			p.failed(e.Op)
		case "surface":
			if !p.waits(e.Err) { // waiting for an open transaction is not a fault
				p.failed(e.Op)
			}
		default: // other failures are reported elsewhere
		}
	case relay.Claimed:
		delete(p.failing, "claim")
		p.lanes++
	case relay.Released, relay.LeaseLost:
		p.lanes--
	case relay.Surfaced:
		delete(p.failing, "surface")
	case relay.Settled:
		for _, step := range []string{"settle", "surface", "read due", "read ready"} {
			delete(p.failing, step)
		}
		if e.Published > 0 {
			p.away, p.since = false, time.Time{}
		}
	case relay.Controlled:
		c := statusreport.Controls{List: e.Controls}
		p.paused = c.PausedAll()
		if p.paused {
			p.since = time.Time{}
		}
		// A paused destination gets no call that could show it back. If others fail, their breaker opens again.
		p.away = p.away && !c.Paused()
	case relay.SettleRetried:
		p.failed("settle")
	case relay.BreakerOpened:
		p.away = p.away || e.Topic == "" || relay.ErrorKind(e.Err) == relay.KindTimeout
	case relay.BreakerClosed:
		p.away = p.away && e.Topic != ""
	}
}

// saw records the result of a backlog check. Parking messages for an unavailable broker does not count as progress.
func (p *pulse) saw(b backlog) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.paused || !b.stands && (!p.away || !b.waits) {
		p.since = time.Time{}
	} else if p.since.IsZero() {
		p.since = time.Now()
	}
}

// failed records a failure of step.
func (p *pulse) failed(step string) {
	s, now := p.failing[step], time.Now()
	if now.Sub(s.last) > p.between {
		s.first = now
	}
	s.last = now
	p.failing[step] = s
}

// failure describes a step that has failed for too long or a backlog that has not moved for too long, or returns "".
func (p *pulse) failure() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, step := range slices.Sorted(maps.Keys(p.failing)) {
		s := p.failing[step]
		if s.last.Sub(s.first) >= failsFor && time.Since(s.last) < p.between {
			return fmt.Sprintf("the relay has failed to %s for %v: see its log", step, time.Since(s.first).Round(time.Second))
		}
	}
	switch stood := time.Since(p.since).Round(time.Second); {
	case p.since.IsZero() || stood < p.still:
		return ""
	case p.away:
		return fmt.Sprintf("messages have waited %v for an unavailable broker: restore it, or this relay's route to it; the log has its error", stood)
	default:
		return fmt.Sprintf("ready messages have not moved for %v: see the log, and in `outbox status` who holds the lanes; restart that relay", stood)
	}
}

// stuck describes a relay that has stopped polling, or returns "". In a shop, a relay that holds no lane need not poll.
func (p *pulse) stuck(inShop bool) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if quiet := time.Since(p.last); quiet > p.quiet && (!inShop || p.lanes > 0) {
		return fmt.Sprintf("the relay has not polled for %v: restart it", quiet.Round(time.Second))
	}
	return ""
}

func (p *pulse) hasPolled() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.polled
}

// checks limits how often the probes ask the database.
type checks struct {
	check func(context.Context) error

	mu   sync.Mutex
	last string
	next time.Time
}

const (
	// checkEvery is the minimum time between database checks.
	checkEvery   = time.Second
	checkTimeout = 3 * time.Second
)

// withinLimits returns a function that checks o. It ignores the server's own timeouts, since they
// show that the server answers. If they also stop delivery, the pulse reports that.
func withinLimits(o *outbox.Outbox) func(context.Context) error {
	return func(ctx context.Context) error {
		err := o.Check(ctx)
		if o.Dialect().Classify(err) == dialect.Conflict || batchsize.OverLimit(ctx, o.Store(), err) {
			return nil
		}
		return err
	}
}

// database describes what is wrong with the database, or returns "". It leaves the driver's error to
// the log, because the error may name servers and users.
func (c *checks) database(ctx context.Context) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Now().Before(c.next) {
		return c.last
	}
	// The result is cached, so a canceled probe must not affect it.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkTimeout)
	defer cancel()
	err := c.check(ctx)
	switch {
	case err == nil:
		c.last = ""
	case errors.Is(err, outbox.ErrNotReady):
		c.last = "the database lacks something: see `outbox status`"
	default:
		c.last = "the database does not answer"
	}
	c.next = time.Now().Add(checkEvery)
	return c.last
}
