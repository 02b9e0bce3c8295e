package shop

import (
	"context"
	"errors"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// upkeep is the state of a member's background jobs.
type upkeep struct {
	checking, counting, purging, announcing chore

	erred       bool // the database failed since the last check
	stats       *outbox.Stats
	waits       []outbox.Wait
	explained   []string
	controls    []outbox.Control
	obedience   outbox.Obedience
	subscribers *outbox.Subscribers
	countSize   batchsize.Size
	revisited   time.Time // when the relay last ran because it had shelved messages
	listed      bool      // the relay has an entry in the list of relays
}

// chore is a recurring job.
type chore struct {
	last    time.Time
	running bool
	stale   bool // the outbox has had work since the last run
}

func (c *chore) older(d time.Duration) bool { return time.Since(c.last) >= d }

func (u *upkeep) stale() {
	u.checking.stale = true
	u.counting.stale = true
	u.purging.stale = true
}

func (u *upkeep) choreRunning() bool {
	return u.checking.running || u.counting.running || u.purging.running || u.announcing.running
}

// lastUpkeep records when the server last checked, purged and counted an idle outbox. Pacing these
// jobs per server keeps their cost from growing with the number of outboxes.
type lastUpkeep struct{ checked, purged, counted time.Time }

const (
	// An outbox is checked and counted at most this often.
	checkEvery = 10 * time.Second
	countEvery = 15 * time.Second
	// A server checks and purges one idle outbox per tendPace, and counts one per countPace.
	tendPace  = 10 * time.Second
	countPace = 2 * time.Second
	// busyPace, times the server's number of outboxes, is the shortest time between two checks or
	// purges of a busy outbox. Counts may run five times as often.
	busyPace = 300 * time.Millisecond
	// manyPurged is the number of purged rows from which an outbox is purged again as if it were busy.
	manyPurged = 1000
	statsLimit = 100_000
)

// plan starts the chores that are due.
func (w *sweeper) plan(members []*Member) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var check, purge, count *Member // the idle ones that have waited longest
	stretch := time.Duration(len(members)) * busyPace
	for _, m := range members {
		if m.err != nil {
			continue
		}
		if !m.delivering && m.binding.relay.Shelved() && time.Since(m.revisited) >= m.cfg.PollMax/2 {
			m.revisited = time.Now()
			m.nudge()
		}
		dueAfterError := m.erred && m.checking.older(time.Second)
		dueAfterWork := m.checking.stale && m.checking.older(max(checkEvery, stretch))
		if dueAfterError || dueAfterWork {
			m.start(&m.checking, m.check)
		}
		if m.purging.stale && m.purging.older(max(m.cfg.PurgeEvery, stretch)) {
			m.start(&m.purging, m.purge)
		}
		if m.purging.older(m.cfg.PurgeEvery) && (purge == nil || m.purging.last.Before(purge.purging.last)) {
			purge = m
		}
		if m.checking.older(checkEvery) && (check == nil || m.checking.last.Before(check.checking.last)) {
			check = m
		}
		if m.announceDue(len(members)) {
			m.start(&m.announcing, m.announce)
		}
		switch {
		case !w.shop.cfg.Stats || !m.counting.older(max(countEvery, stretch/5)):
		case m.counting.stale || m.stats == nil:
			m.start(&m.counting, m.count)
		case count == nil || m.countOverdue() > count.countOverdue():
			count = m
		}
	}
	if purge != nil && time.Since(w.purged) >= min(tendPace, purge.cfg.PurgeEvery) {
		w.purged = time.Now()
		purge.start(&purge.purging, purge.purge)
	}
	if check != nil && time.Since(w.checked) >= tendPace {
		w.checked = time.Now()
		check.start(&check.checking, check.check)
	}
	if count != nil && time.Since(w.counted) >= countPace {
		w.counted = time.Now()
		count.start(&count.counting, count.count)
	}
}

// countOverdue returns the priority of an idle outbox for the next count. Outboxes with dead messages
// rank higher, so that an alert clears soon after an operator discards them.
func (m *Member) countOverdue() time.Duration {
	if m.stats.Dead > 0 {
		return 100 * time.Since(m.counting.last)
	}
	return time.Since(m.counting.last)
}

// start runs a chore unless it is running. The caller holds the server's mu.
func (m *Member) start(c *chore, job func(context.Context, *binding)) {
	if c.running || m.ctx.Err() != nil {
		return
	}
	c.running = true
	c.stale = false
	c.last = time.Now()
	b := m.binding
	share := &m.server.chores
	limit := callTimeout
	if c == &m.purging {
		share, limit = &m.server.purges, callTimeout+m.cfg.PurgeEvery
	}
	m.jobs.Go(func() {
		defer m.with(func() { c.running = false })
		ctx, abort := context.WithCancel(m.ctx)
		defer abort()
		stop := m.onCutOff(abort)
		defer stop()
		ctx, leave := share.hold(ctx)
		defer leave()
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		job(ctx, b)
	})
}

// check decides whether the outbox is served. If its tables are not ready, someone may recreate them,
// so check builds a new relay with the number of lanes that the schema has now.
func (m *Member) check(ctx context.Context, b *binding) {
	m.with(func() { m.erred = false })
	m.inspection.Store(nil)
	began := time.Now()
	err := b.Check(ctx)
	if errors.Is(err, outbox.ErrNotReady) {
		lanes := b.Tables().Lanes
		if found := m.inspection.Load(); found != nil && found.Lanes > 0 && m.source.Lanes == 0 {
			lanes = found.Lanes
		}
		if fresh, bindErr := m.bind(lanes); bindErr == nil {
			if lanes != b.Tables().Lanes {
				err = fresh.Check(ctx)
			}
			m.with(func() { m.binding = fresh })
		}
	}
	current, served := m.bound()
	if err == nil && !served { // otherwise its polls do that
		err = current.relay.Admit(ctx)
	}
	// Keep serving an outbox if its check only timed out or hit a lock.
	if !served || ctx.Err() == nil && !m.onlySlow(ctx, err) {
		m.server.shop.claims.report(m, began, m.inspection.Load(), err)
	}
	if errors.Is(err, outbox.ErrNotReady) && m.isReadOnly(ctx, current) {
		m.seekPrimary(ctx, current)
	}
	// A sweep does not see what another process has shelved. A poll does.
	m.with(func() {
		if !m.delivering {
			m.nudge()
		}
	})
}

func (m *Member) purge(ctx context.Context, b *binding) { b.relay.Purge(ctx) }

func (m *Member) count(ctx context.Context, b *binding) {
	stats, _, err := m.countSize.Stats(ctx, engine.Of(b), b.DB(), statsLimit)
	var waits []outbox.Wait
	if err == nil {
		waits, err = b.Waits(ctx)
	}
	var controls []outbox.Control
	if err == nil {
		controls, err = b.Controls(ctx)
	}
	var obedience outbox.Obedience
	var explained []string
	var subscribers *outbox.Subscribers
	if err == nil && len(controls) > 0 {
		obedience, err = b.Obedience(ctx)
	}
	if err == nil {
		explained = statusreport.ExplainedRetries(ctx, b.Outbox, controls, stats, waits)
		if all, err := b.Subscribers(ctx); err == nil { // the other counts do not need its grants
			subscribers = &all
		}
	}
	m.with(func() {
		m.explained = explained
		m.waits = waits
		m.controls = controls
		m.obedience = obedience
		m.subscribers = subscribers
		m.stats = &stats
		if err != nil {
			m.stats = nil
		}
		// These counts can change while this relay does nothing, so count again soon.
		mayChange := stats.Ready > 0 || len(waits) > 0 || stats.LanesHeld > 0 || len(controls) > 0
		m.counting.stale = m.counting.stale || mayChange
	})
}
