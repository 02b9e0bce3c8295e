package conformance

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

const (
	// leaseTime is the shortest lease that a relay allows. Any stall of the machine can make it expire.
	leaseTime = time.Second
	// longTime is a lease or timeout that outlasts the scenario.
	longTime = time.Hour
	// pollTime is the longest pause between polls in a scenario.
	pollTime = 50 * time.Millisecond
)

// quick returns a relay configuration with short pauses and long timeouts. The suite ends
// the long leases itself when it kills or pauses the relay; see trial.expire.
func quick(owner string) relay.Config {
	return relay.Config{
		Owner: owner, Workers: 2, Batch: 100, Lease: longTime,
		PollMin: 2 * time.Millisecond, PollMax: pollTime,
		PublishTimeout: longTime, RetryMin: 5 * time.Millisecond, RetryMax: 50 * time.Millisecond,
		BreakerMin: 10 * time.Millisecond, BreakerMax: 100 * time.Millisecond,
		MaxAttempts: 5, Grace: time.Minute, PurgeEvery: time.Hour,
	}
}

// shortLease is for a relay whose leases must expire by themselves.
func shortLease(c *relay.Config) { c.Lease = leaseTime }

// relayWith configures a scenario's relay. The zero value uses the target's dialect, a
// new pool and the scenario's broker.
type relayWith struct {
	dialect   dialect.Dialect // see hooked
	tables    *dialect.Tables // see trial.second
	db        *sql.DB         // see tap.Open and trial.proxied
	publisher relay.Publisher // instead of the scenario's broker
	// around wraps the relay's publisher; see orderly and byTopic.
	around func(p publisher) relay.Publisher
	config func(c *relay.Config)
}

// process is a relay in this process.
type process struct {
	t    *trial
	name string
	box  *outbox.Outbox
	db   *sql.DB
	// ownsDB is set if the relay opened db for itself.
	ownsDB bool

	cancel context.CancelFunc
	config relay.Config
	alive  context.Context //nolint:containedctx // cancels the relay's publishes at a kill or the scenario's end
	end    context.CancelFunc
	done   chan struct{}
	polled chan struct{} // closed when it polls for the first time
	first  sync.Once
	// idlePolls counts the polls that found no work.
	idlePolls atomic.Int64

	mu     sync.Mutex
	dead   bool
	err    error
	events []relay.Event
	calls  sync.WaitGroup
}

// nextName returns a relay name that is unique in the scenario.
func (t *trial) nextName() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.serial++
	return fmt.Sprintf("relay-%d", t.serial)
}

// start runs a relay in this process until it is stopped or killed, or the scenario ends.
func (t *trial) start(config ...func(c *relay.Config)) *process {
	return t.startWith(relayWith{config: func(c *relay.Config) {
		for _, f := range config {
			f(c)
		}
	}})
}

// startWith is like start, with options.
func (t *trial) startWith(with relayWith) *process {
	p := &process{t: t, name: t.nextName(), db: with.db, done: make(chan struct{}), polled: make(chan struct{})}
	p.alive, p.end = context.WithCancel(context.WithoutCancel(t.ctx))
	t.onStop(p.end)
	if p.db == nil {
		p.db = t.as(cmp.Or(with.tables, &t.tables), Relay)
		p.ownsDB = true
	}
	if with.dialect == nil {
		with.dialect = t.target.Dialect
	}
	switch own := (publisher{t.broker, p.name}); {
	case with.around != nil:
		with.publisher = with.around(own)
	case with.publisher == nil:
		with.publisher = own
	}
	accepted := func() int { return t.broker.count() }
	p.box = t.boxOf(cmp.Or(with.tables, &t.tables), p.db, hooked(with.dialect, hooks{before: p.before, after: p.after, accepted: accepted}))
	cfg := quick(p.name)
	if t.target.Beside != nil {
		cfg.PollMax = 0
	}
	if with.config != nil {
		with.config(&cfg)
	}
	cfg.Observer = relay.ObserverFunc(p.observe)
	p.config = cfg
	r, err := relay.New(p.box, killable(p, with.publisher), cfg)
	t.must(err, "new relay")
	var ctx context.Context
	ctx, p.cancel = context.WithCancel(context.WithoutCancel(t.ctx))
	stopWake := t.wakeUps(ctx, p.box, r)
	go func() {
		defer close(p.done)
		defer stopWake()
		err := r.Run(ctx)
		if (fromServer(err) || unserved(t.target.Dialect, err)) && !p.killed() {
			t.giveUp("start %s: %v", p.name, err)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.err = err
	}()
	t.mu.Lock()
	t.relays = append(t.relays, p)
	t.mu.Unlock()
	return p
}

// wakeUps wakes box's relay until stop is called or ctx ends.
func (t *trial) wakeUps(ctx context.Context, box *outbox.Outbox, r *relay.Relay) (stop func()) {
	if t.target.Beside == nil {
		return t.onWake(r.WakeLanes) // the relay has its own Outbox, which no producer wakes
	}
	ctx, cancel := context.WithCancel(ctx)
	var beside sync.WaitGroup
	beside.Go(func() { t.target.Beside(ctx, box.DB(), box.Tables(), r.Wake) })
	return func() {
		cancel()
		beside.Wait()
	}
}

// onWake calls wake when one of the scenario's outboxes wakes its relays.
func (t *trial) onWake(wake func(lanes []int)) (stop func()) {
	boxes := map[*outbox.Outbox]bool{t.box: true, t.producer: true, t.operator: true} // a set, since they may be the same
	var stops []func()
	for box := range boxes {
		stops = append(stops, box.OnWakeLanes(wake))
	}
	return func() {
		for _, f := range stops {
			f()
		}
	}
}

// startMany starts n relays, and waits until they poll. Progress would show only that one of them runs.
func (t *trial) startMany(n int, config ...func(c *relay.Config)) []*process {
	all := make([]*process, n)
	for i := range all {
		all[i] = t.start(config...)
	}
	for _, p := range all {
		p.awaitPoll()
	}
	return all
}

// awaitPoll waits until the relay has polled or ended. A fault that comes earlier, while it checks its tables,
// rightly ends it with an error.
func (p *process) awaitPoll() {
	p.t.await(p.name+" to poll", func() bool { return closed(p.polled) || closed(p.done) })
}

func (p *process) before(context.Context, op) error {
	if p.killed() {
		return errKilled
	}
	return nil
}

func (p *process) after(_ context.Context, o op, ok bool, err error) error {
	for _, part := range o.settled(ok, err) {
		p.t.broker.settled(p.name, part.lane, &part.settlement, o.accepted)
	}
	if err != nil && p.alive.Err() != nil {
		return errKilled // retries would delay the scenario's end by the grace period
	}
	return err
}

func (p *process) observe(e relay.Event) {
	if err := troubleOf(e); disturbs(p.t.target.Dialect, err) {
		if _, proxied := p.t.proxiedDBs.Load(p.db); !proxied {
			p.t.disturb(err.Error())
		}
	}
	switch e := e.(type) {
	case relay.LeaseLost:
		p.t.broker.fault(p.name, e.Lane)
	case relay.Purged:
		if e.Messages > 0 {
			p.t.advance()
		}
	case relay.Attempted:
		e.Messages, e.Errors = slices.Clone(e.Messages), slices.Clone(e.Errors)
		p.keep(e)
		return
	case relay.Polled:
		p.first.Do(func() { close(p.polled) })
		if e.Lanes == 0 {
			p.idlePolls.Add(1)
		}
		return // poll events are too frequent to keep
	}
	p.keep(e)
}

func (p *process) keep(e relay.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.events = append(p.events, e)
}

// stop stops the relay gracefully and waits for it. It closes the relay's own pool, since a scenario may start many relays in turn.
func (p *process) stop() {
	began := time.Now()
	p.cancel()
	<-p.done
	// By now the relay has abandoned any unanswered settle, as if it had died.
	if time.Since(began) > 2*p.config.Grace {
		p.t.broker.died(p.name)
	}
	if p.ownsDB {
		_ = p.db.Close()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	// A relay may be stopped while it still checks the database at its start.
	if p.err != nil && !p.dead && !errors.Is(p.err, context.Canceled) {
		p.t.error("relay %s ended with an error: %v", p.name, p.err)
	}
}

// kill simulates a crash: nothing more from the relay reaches the database or broker,
// and its unsettled messages may repeat. For a real crash, see trial.spawn.
func (p *process) kill() {
	p.mu.Lock()
	p.dead = true
	p.mu.Unlock()
	_ = p.db.Close()
	p.cancel()
	p.end()
	<-p.done
	p.calls.Wait()
	p.t.broker.died(p.name)
	if p.config.Lease > leaseTime {
		tables := p.box.Tables()
		p.t.expire(p.t.boxOf(&tables, p.t.db, p.t.target.Dialect), p.config.Owner)
	}
}

// killed reports whether kill was called.
func (p *process) killed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.dead
}

// killable wraps a relay's publisher so that it refuses all messages after a kill.
func killable(p *process, inner relay.Publisher) relay.Publisher {
	return relay.Wrap(inner, func(ctx context.Context, messages []relay.Message, next relay.Publisher) []error {
		p.calls.Add(1)
		defer p.calls.Done()
		if p.killed() {
			errs := make([]error, len(messages))
			for i := range errs {
				errs[i] = errKilled
			}
			return errs
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(p.alive, cancel)() //nolint:contextcheck // either context ends the publish
		errs := next.Publish(ctx, messages)
		if ctx.Err() != nil && p.config.Lease == leaseTime {
			// The lease may have expired. The relay would report that only after a refused write, so allow
			// duplicates now.
			p.t.broker.gaveUp(p.name, nil)
		}
		return errs
	})
}

// ended reports whether the relay's Run has returned.
func (p *process) ended() bool { return closed(p.done) }

// eventsOf returns each relay's events of one type, in order.
func eventsOf[E relay.Event](relays ...*process) (all []E) {
	for _, p := range relays {
		p.mu.Lock()
		for _, e := range p.events {
			if e, ok := e.(E); ok {
				all = append(all, e)
			}
		}
		p.mu.Unlock()
	}
	return all
}

// deliver runs a new relay until every committed message is published and settled.
func (t *trial) deliver() {
	r := t.start()
	t.awaitDelivered()
	r.stop()
}

// eventName returns the name of the event's type, without its package.
func eventName(e relay.Event) string { return reflect.TypeOf(e).Name() }

// distantRetry is a maximum retry delay so long that no retry comes due during a scenario. Each
// delay is random between zero and the maximum, so an hour is not enough.
const distantRetry = 10_000 * time.Hour

// drainOnce runs a relay until it finds the outbox empty.
func (t *trial) drainOnce(db *sql.DB) {
	r := t.startWith(relayWith{db: db, config: func(c *relay.Config) {
		c.UntilEmpty, c.Batch = true, 500
	}})
	t.await("a relay to drain the outbox", r.ended)
}
