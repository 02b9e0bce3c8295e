package shop

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/relay"
)

// Member is one outbox of a running shop. It is safe for concurrent use.
type Member struct {
	progressHolder //nolint:unused // readiness.Of uses it

	name, schema string
	server       *server
	source       *source
	log          *slog.Logger
	share        share
	link         atomic.Pointer[link]
	born         time.Time
	inspection   atomic.Pointer[dialect.Inspection] // saved by the check that is running
	warned       bool                               // the warning about another entry has been logged; claims.mu guards it
	// cfg and observer may be read once binding is set.
	cfg      relay.Config
	observer relay.Observer

	ctx  context.Context //nolint:containedctx // ends the jobs, which others start
	stop context.CancelFunc
	jobs sync.WaitGroup
	done chan struct{}

	watched // only the sweeper uses it

	// The server's mu guards the rest.
	binding    *binding  // nil until the member has started
	err        error     // why it is not served
	failures   int       // failed checks in a row
	retryAt    time.Time // when to check again, while err is set
	delivering bool
	again      bool // work was reported during the delivery
	upkeep
}

// progressHolder holds the progress of all of a member's relays, for the command's /readyz. It is set before Entry.Attach is called.
type progressHolder = readiness.Holder //nolint:unused // readiness.Of uses it

// binding is an outbox with its relay.
type binding struct {
	*outbox.Outbox
	relay *relay.Relay
}

var errLocked = errors.New("its tables are locked: end the transaction or migration that holds them")

func newMember(s *server, src *source, name, schema string) *Member {
	m := &Member{
		name: name, schema: schema, server: s, source: src, log: s.shop.cfg.Logger.With("outbox", name),
		share: share{gate: &s.gate}, born: time.Now(), done: make(chan struct{}), err: ErrStarting,
	}
	m.ctx, m.stop = context.WithCancel(s.ctx)
	m.share.setLocked(false)
	m.link.Store(newLink())
	m.purging.last = time.Now()
	previous, _ := s.shop.names.Swap(name, m)
	s.leaving.Go(func() {
		defer close(m.done)
		defer s.shop.names.CompareAndDelete(name, m)
		if previous, ok := previous.(*Member); ok {
			<-previous.done // the previous member may use the same owner name
		}
		defer s.shop.claims.leave(m)
		occupied := m.occupy()
		if occupied {
			defer s.shop.homes.Delete(m.home())
			m.live(m.ctx)
		}
	})
	return m
}

// home is where an outbox's tables are.
type home struct {
	db             *sql.DB
	schema, prefix string
}

func (m *Member) home() home { return home{m.source.DB, m.schema, m.source.prefix()} }

// occupy waits until no other member serves m's tables, which can happen after an update renames
// the outbox. It returns false if m is stopped first.
func (m *Member) occupy() bool {
	for {
		found, _ := m.server.shop.homes.LoadOrStore(m.home(), m)
		other, _ := found.(*Member)
		if other == m {
			return true
		}
		select {
		case <-other.done:
		case <-m.ctx.Done():
			return false
		}
	}
}

// Name returns the outbox's name.
func (m *Member) Name() string { return m.name }

// Schema returns the schema that holds the outbox, or "" for the session's.
func (m *Member) Schema() string { return m.schema }

// Wake is [Shop.Wake] for this outbox.
func (m *Member) Wake() { m.server.wake(m.name) }

// Status returns what the shop knows about the outbox, without I/O.
func (m *Member) Status() Status {
	m.server.mu.Lock()
	defer m.server.mu.Unlock()
	return m.status()
}

func (m *Member) status() Status {
	s := Status{Name: m.name, Engine: m.server.dialect.Name(), Err: cmp.Or(m.server.err, m.err), Asleep: m.server.asleep}
	if s.Err == nil && m.stats != nil {
		s.Stats, s.Waits = new(*m.stats), slices.Clone(m.waits)
		s.Controls, s.Obedience = slices.Clone(m.controls), m.obedience
		s.Explained = slices.Clone(m.explained)
		if m.subscribers != nil {
			s.Subscribers = new(*m.subscribers)
			s.Subscribers.List = slices.Clone(m.subscribers.List)
			if awaited := m.subscribers.Awaited; awaited != nil {
				s.Subscribers.Awaited = new(*awaited)
			}
		}
	}
	return s
}

// place says how a suggested command reaches the outbox.
func (m *Member) place() shell.Place {
	tables := dialect.Tables{Schema: m.schema, Prefix: m.source.Prefix}
	place := shell.Place{Engine: m.server.dialect.Name(), Tables: tables, Flags: shell.Selector(tables)}
	if file := m.server.shop.cfg.File; file != "" {
		place.Flags = shell.InShop(file, m.name)
	}
	return place
}

// with runs f with the server's mu held.
func (m *Member) with(f func()) {
	m.server.mu.Lock()
	defer m.server.mu.Unlock()
	f()
}

// bound returns the binding, and whether the outbox is served.
func (m *Member) bound() (b *binding, served bool) {
	m.with(func() { b, served = m.binding, m.err == nil })
	return b, served
}

// live starts the member, and shuts it down when ctx ends.
func (m *Member) live(ctx context.Context) {
	attached, detach := context.WithCancel(context.WithoutCancel(ctx))
	defer detach()
	var b *binding
	var err error
	m.cfg, err = m.source.relayFor(m.schema)
	if err == nil {
		m.cfg.Observer = relay.ObserverFunc(m.observe)
		readiness.Give(m, readiness.NewProgress(m.source.Dialect.Classify, m.cfg.Lease, m.cfg.PollMax, m.cfg.PublishTimeout))
		b, err = m.bind(m.source.Lanes)
	}
	if err != nil { // the pattern matched a schema whose name cannot be used
		m.with(func() { m.err = fmt.Errorf("%w: %w", outbox.ErrNotReady, err) })
		m.log.ErrorContext(ctx, "outbox is not served", "error", err)
		return
	}
	m.cfg = b.relay.Config()
	cfg := relay.LogConfig{Logger: m.log, Keys: m.server.shop.cfg.LogKeys, Flags: strings.TrimSpace(m.place().Flags)}
	log := relay.NewLog(b.Outbox, cfg)
	defer log.Flush() //nolint:contextcheck // it only logs
	observers := []relay.Observer{log}
	if o := m.source.Relay.Observer; o != nil {
		observers = append(observers, o)
	}
	if m.source.Attach != nil {
		if o := m.source.Attach(attached, m); o != nil {
			observers = append(observers, o)
		}
	}
	m.observer = relay.Observers(observers...)
	m.with(func() { m.binding = b })
	m.server.woken.ring()

	<-ctx.Done()
	asleep := m.Status().Asleep // Status takes the server's lock, after which no new job can start
	m.jobs.Wait()
	if !asleep && m.whyCutOff() == nil {
		m.withdraw(attached)
	}
	if m.server.ctx.Err() == nil {
		m.log.Info("relay stopped, because its entry changed or its outbox is gone")
	}
}

func (m *Member) bind(lanes int) (*binding, error) {
	o, err := outbox.New(m.server.db, gatedDialect{m.source.Dialect, m},
		outbox.Config{Schema: m.schema, Prefix: m.source.Prefix, Lanes: lanes, Logger: m.log})
	if err != nil {
		return nil, err
	}
	r, err := relay.New(o, m.source.Publisher, m.cfg)
	if err != nil {
		return nil, err
	}
	readiness.Give(r, readiness.Of(m))
	return &binding{o, r}, nil
}

// observe marks the chores that a relay's event makes necessary, and passes the event on.
func (m *Member) observe(e relay.Event) {
	switch e := e.(type) {
	case relay.Settled:
		m.with(func() {
			m.server.active = time.Now()
			m.stale()
		})
	case relay.BreakerOpened, relay.Controlled:
		m.with(m.stale)
	case relay.Purged:
		m.with(func() { m.purging.stale = m.purging.stale || e.Messages+e.Inbox >= manyPurged })
	case relay.Erred:
		if !m.onlySlow(m.ctx, e.Err) {
			m.with(func() { m.erred = true })
		}
	}
	m.observer.Observe(e)
}

// onlySlow reports whether err is a lock conflict or a statement timeout, which shows that the server still answers.
func (m *Member) onlySlow(ctx context.Context, err error) bool {
	b, _ := m.bound()
	return m.server.dialect.Classify(err) == dialect.Conflict || batchsize.OverLimit(ctx, engine.Of(b), err)
}

// setErr records whether the outbox can be served, and logs a change.
func (m *Member) setErr(err error) {
	cutOff := m.whyCutOff()
	err = cmp.Or(cutOff, err)
	m.share.setLocked(cutOff != nil || errors.Is(err, errLocked))
	var before error
	m.with(func() {
		before = m.err
		m.err = err
		m.failures++
		if err == nil {
			m.failures = 0
		}
		most := 5 * time.Second
		if errors.Is(err, outbox.ErrNotReady) {
			most = 30 * time.Second // a person must fix this, so check less often
		}
		m.retryAt = time.Now().Add(backoff.Ceiling(m.failures, time.Second, most))
		if errors.Is(err, ErrStarting) { // the member waits for another entry's check
			m.failures = 0
			m.retryAt = time.Now().Add(min(time.Since(m.born)/4, time.Second))
			time.AfterFunc(time.Until(m.retryAt), m.server.woken.ring)
		}
		if before != nil {
			m.nudge()
		}
		if before == nil && err != nil && !m.server.asleep {
			m.server.woken.ring() // only sweeps retry a member, and the next one may be almost PollMax away
		}
	})
	switch {
	case err == nil && before != nil:
		m.observer.Observe(relay.Started{Owner: m.cfg.Owner})
	case errors.Is(err, ErrStarting):
	case err != nil && (before == nil || before.Error() != err.Error()):
		m.log.Error("outbox is not served, will be tried again", "error", m.place().AddressError(err))
	}
}

// mayDeliver reports whether the outbox is served and the member has not been stopped. The caller holds the server's mu.
func (m *Member) mayDeliver() bool { return m.err == nil && m.ctx.Err() == nil }

// nudge makes the relay poll. The caller holds the server's mu.
func (m *Member) nudge() {
	switch {
	case !m.mayDeliver():
	case m.delivering:
		m.again = true
		m.binding.relay.Wake()
	default:
		m.delivering = true
		m.jobs.Go(m.deliver)
	}
}

// deliver runs the relay until it has no work. If all of the entry's slots are taken, it frees its
// slot after a turn and queues again.
func (m *Member) deliver() {
	slots := m.source.slots
	for more := true; more; {
		gaveWay := false
		select {
		case <-m.ctx.Done():
		case slots <- struct{}{}:
			free := sync.OnceFunc(func() { <-slots })
			stop := m.onCutOff(free) // the relay may then wait to settle until its node is back
			var r *relay.Relay
			m.with(func() {
				r = m.binding.relay
				m.again = false
			})
			began := time.Now()
			refusal := r.Drain(m.ctx, func() bool { // only this goroutine uses the relay
				gaveWay = len(slots) == cap(slots) && time.Since(began) >= m.cfg.Turn
				_, served := m.bound()
				return gaveWay || !served
			})
			stop()
			free()
			if refusal != nil {
				m.setErr(refusal)
			}
		}
		m.with(func() {
			more = (m.again || gaveWay) && m.mayDeliver()
			m.delivering = more
		})
	}
}

// empty reports whether the outbox has nothing to do now.
func (m *Member) empty(ctx context.Context) bool {
	defer m.share.enter(ctx)()
	b, served := m.bound()
	return served && b.relay.Empty(ctx)
}
