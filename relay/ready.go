package relay

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
)

// progressHolder holds the relay's progress. A shop replaces that with its member's.
type progressHolder = readiness.Holder //nolint:unused // readiness.Of uses it

// health is what [Relay.Ready] judges, besides the progress.
//
// Ready waits for the publisher's first login, so that a rollout does not replace working instances with ones that
// cannot log in. A relay cannot always tell a wrong address from an outage, so a broker that is down holds up a
// rollout too.
//
// A large site's catalog can take minutes to answer. So Ready reports what the last check in the background found,
// and runs the check itself only while a problem stands.
type health struct {
	running, polled atomic.Bool
	login           readiness.Login
	database        readiness.Database
	routed          bool          // the publisher has several destinations
	asked           chan struct{} // closed by the first call of Ready
	ask             sync.Once
}

// Ready returns nil if the relay can deliver, and otherwise says why not. It is the check behind /readyz of
// `outbox relay`. You can call it at any time, and show its error: that has no secrets, addresses or message data.
//
// A relay is ready while [Relay.Run] runs and is not stopping, unless
//
//   - its publisher is a [Prober] that has not logged in yet,
//   - the database is unreachable, or the relay's last check has found a problem,
//   - a database step has failed for 30 seconds, or
//   - messages stand still for a minute longer than the timeouts that you have set.
//
// A restart cures no outage, so do not use Ready for liveness. In a service that also takes requests,
// use it only until its first success, or an outage of the broker takes all instances out of service.
//
// Ready usually reads one row, at most once a second. That takes up to three seconds, even if ctx ends. The relay checks for
// problems about every 30 seconds. From the first call of Ready on, it also looks at its backlog every ten seconds.
func (r *Relay) Ready(ctx context.Context) error {
	h := &r.health
	h.ask.Do(func() { close(h.asked) })
	if !h.running.Load() {
		return errors.New("the relay is not running")
	}
	if !h.polled.Load() {
		return errors.New("the relay has not polled yet")
	}
	if err := h.login.Err(); err != nil {
		return err
	}
	if err := h.database.Check(ctx, r.outbox); err != nil {
		return err
	}
	return readiness.Of(r).Err()
}

// longestCall returns the longest timeout that is set for a call of p, or 0.
func longestCall(p Publisher, cfg Config) time.Duration {
	if c := consumerIn(p); c != nil {
		return max(cfg.PublishTimeout, c.Timeout)
	}
	return cfg.PublishTimeout
}

// awaitAsked waits for the first call of Ready. It returns false if ctx ends first.
func (h *health) awaitAsked(ctx context.Context) bool {
	select {
	case <-h.asked:
		return true
	case <-ctx.Done():
		return false
	}
}

// watchBacklog tells Ready whether waiting messages move.
func (r *Relay) watchBacklog(ctx context.Context) {
	if !r.health.awaitAsked(ctx) {
		return
	}
	var heads readiness.Heads
	for backoff.Sleep(ctx, readiness.LookEvery) {
		if b, err := heads.Look(ctx, r.outbox); err == nil { // the check and the polls report errors
			readiness.Of(r).Saw(b)
		}
	}
}

// noteHealth records what an event means for Ready.
func (r *Relay) noteHealth(e Event) {
	h := &r.health
	noteProgress(readiness.Of(r), e)
	switch e := e.(type) {
	case Started:
		h.running.Store(true)
	case Stopping:
		h.running.Store(false)
	case Polled:
		h.polled.Store(true)
	case Probed:
		if passthrough.LoggedIn(e.Err) {
			h.login.Confirm()
		}
	case Settled:
		// A login may be allowed to publish but not to probe. One of several brokers says nothing about the others.
		if e.Published > 0 && !h.routed && !r.hiddenRouter.Load() {
			h.login.Confirm()
		}
	}
}

// noteProgress records an event in p.
func noteProgress(p *readiness.Progress, event Event) {
	switch e := event.(type) {
	case Polled:
		p.Succeeded("poll")
	case Erred:
		switch e.Op {
		case "poll", "claim", "read due", "read ready", "surface":
			p.Failed(e.Op, e.Err)
		default: // other failures are reported elsewhere
		}
	case Claimed:
		p.Succeeded("claim")
	case Surfaced:
		p.Succeeded("surface")
	case Settled:
		p.Succeeded("settle", "surface", "read due", "read ready")
		if e.Published > 0 {
			p.Published()
		}
	case SettleRetried:
		p.Failed("settle", e.Err)
	case Controlled:
		p.SetControls(e.Controls)
	case BreakerOpened:
		if e.Topic == "" || ErrorKind(e.Err) == KindTimeout {
			p.SetAway(true)
		}
	case BreakerClosed:
		if e.Topic == "" {
			p.SetAway(false)
		}
	}
}
