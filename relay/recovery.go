package relay

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
)

// This file spares the database while the broker is away, and ends the waits as soon as it is back.

// brokerWatch links the driver and watchBroker.
type brokerWatch struct {
	seen        int            // the classes' recoveries that the driver has followed
	checked     time.Time      // the last value sent on check
	check       chan time.Time // asks watchBroker to look for the broker until then
	unreachable atomic.Bool    // the last probe could not connect
	reconnected atomic.Bool    // watchBroker has seen the broker return
}

// followRecovery asks for a check of the broker whenever a breaker begins a delay. If the broker or a class is back, all lanes read their retries.
func (d *driver) followRecovery() {
	classes := d.relay.classes
	r := &d.relay.brokerWatch
	if until := classes.DelayedUntil(); until.After(r.checked) {
		select {
		case r.check <- until:
			r.checked = until
		default:
		}
	}
	reconnected := r.reconnected.Swap(false)
	if reconnected {
		classes.Reconnected(d.now)
		r.checked = time.Time{}
	}
	if reconnected || r.seen != classes.Recoveries() {
		r.seen = classes.Recoveries()
		d.readRetriesNow()
	}
}

// cutOff reports whether the relay can publish nothing until a breaker's delay ends. It then holds no lanes. No
// healthy message waits behind their backlogs, so those stay in the ready table, which drains fastest.
func (d *driver) cutOff() bool {
	r := d.relay
	return r.brokerWatch.unreachable.Load() && !d.reachedOrSetTimer(r.classes.SilentUntil())
}

// awaitsProbe reports whether the relay was cut off until a moment ago, and no try has had an answer since.
func (d *driver) awaitsProbe() bool {
	r := d.relay
	return r.brokerWatch.unreachable.Load() && !d.reachedOrSetTimer(r.classes.SilentUntil().Add(d.cfg.PublishTimeout))
}

// readRetriesNow ends the waits that keep lanes from their retries while a breaker is open.
func (d *driver) readRetriesNow() {
	for i := range d.relay.lanes {
		l := &d.relay.lanes[i]
		clear(l.hidden)
		l.misses = 0
		l.dueAt = time.Time{}
	}
	d.polls.atOnce()
}

// watchBroker tells the driver when an unreachable broker is back. A broker
// that answers probes but refuses messages gets only one probe per delay.
func (r *Relay) watchBroker(ctx context.Context) {
	p, ok := As[Prober](r.publisher)
	if !ok {
		return
	}
	roll := r.newDice("probe")
	away := false // the last probe has failed
	for {
		var until time.Time
		select {
		case until = <-r.brokerWatch.check:
		case <-ctx.Done():
			return
		}
		for again := true; again && time.Now().Before(until) && ctx.Err() == nil; again = away {
			err := r.probe(ctx, p).Err
			r.brokerWatch.unreachable.Store(passthrough.IsUnreachable(p, err))
			if err == nil && away {
				r.brokerWatch.reconnected.Store(true)
				r.wakeUps.ring()
			}
			away = err != nil
			backoff.Sleep(ctx, roll.Jitter(r.cfg.BreakerMin))
		}
	}
}

// probe returns the result of one probe. It waits for one that ignores its timeout, so that probes do not pile up.
func (r *Relay) probe(ctx context.Context, p Prober) Probed {
	call, cancel := context.WithTimeout(ctx, r.cfg.PublishTimeout)
	defer cancel()
	select {
	case e := <-startProbe(call, p):
		return e
	case <-ctx.Done():
		return Probed{Err: ctx.Err()}
	}
}
