package relay

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/internal/control"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/relay/internal/gate"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file gets the tokens of a pace. All relays book them from one schedule in the database.

// countTokens brings each pace up to date: the tokens that it has, and the messages that wait for them.
func (d *driver) countTokens() {
	paces := d.relay.gates.Paces()
	if len(paces) == 0 {
		return
	}
	for _, p := range paces {
		p.Step(d.reachedOrSetTimer)
	}
	// A promise lapses after tokenWait, so that messages that cannot get a call do not hold up the others of their pace.
	for _, h := range d.holds {
		d.promiseUnshelved(h)
		for _, q := range h.window.Queues() {
			d.promiseQueued(q)
		}
	}
}

// promiseUnshelved keeps tokens for the messages that are between their shelf and the window.
func (d *driver) promiseUnshelved(h *hold) {
	last := &h.unshelver.last
	p := d.relay.gates.Pace(last.shelf)
	underWay := h.unshelver.state != unshelveIdle || h.reader.state == readingDue
	if p != nil && underWay && !d.reachedOrSetTimer(last.began.Add(tokenWait)) {
		p.Promised += last.rows
	}
}

// promiseQueued asks for tokens for a queue's messages. If those are retries, it keeps the tokens for them.
func (d *driver) promiseQueued(q *window.Queue) {
	if q.Len() == 0 {
		return
	}
	for _, p := range q.Gate.Paces() {
		p.Wanted = true
		if q.Kind == window.Retry && !d.reachedOrSetTimer(q.Front().Read.Add(tokenWait)) {
			p.Promised += q.Len()
		}
	}
}

// bookTokens starts a booking for each pace that is short of tokens.
func (d *driver) bookTokens() {
	for _, p := range d.relay.gates.Paces() {
		if p.Short() && !d.stopped() && d.reachedOrSetTimer(p.BookAt) {
			d.bookLot(p)
		}
	}
}

func (d *driver) bookLot(p *gate.Pace) {
	r := d.relay
	length := p.Book()
	var at time.Time
	var ok bool
	d.query(d.stop, "pace", func(ctx context.Context) (err error) {
		err = r.syncClock(ctx)
		if err == nil {
			at, ok, err = control.Book(ctx, r.controller, r.db, p.Shelf, length, r.clock.now)
		}
		return err
	}, func(err error) {
		switch {
		case err != nil:
			p.Booked(d.now.Add(maxShortWait), false)
		case ok:
			p.Booked(r.clock.localLate(at), true)
		default: // a random delay decides which relay gets the next lot
			p.Booked(r.clock.local(at).Add(r.dice(callWait)), false)
		}
	})
}

// pacedDelay returns the least delay after a failure: until the pace's next try is over. A message that came due
// sooner would be shelved, and an outage would then look like a backlog.
func (d *driver) pacedDelay(it *window.Item) time.Duration {
	return min(2*it.Gate.Interval(), d.cfg.rules(it.Flow.Class).RetryMax)
}

// paceEntry keeps a paced call's n tokens on the books while it waits for its handler's turn. Call done when the call has ended.
func (r *Relay) paceEntry(rules *handling.Rules, g *gate.Gate, n int) (done func()) {
	enter := rules.Enter
	if enter == nil || len(g.Paces()) == 0 {
		return func() {}
	}
	begin := g.Queue(n)
	rules.Enter = func(ctx context.Context) (func(), error) {
		defer r.wakeUps.ring()
		defer begin()
		return enter(ctx)
	}
	return begin
}
