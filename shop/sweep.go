package shop

import (
	"context"
	"database/sql"
	"io"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/pool"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
	"github.com/outbox-suite/outbox/relay"
)

// sweeper finds the outboxes of a server that have work. It polls a whole group of outboxes with one statement. An
// outbox that makes the statement fail leaves its group, and polls for itself unless it is locked or broken.
type sweeper struct {
	*server
	session *sql.Conn
	watch   dialect.Watch // nil without a session
	groups  [][]*Member
	logged  time.Time // when an outage was last logged
	lastUpkeep
}

// watched is what the sweeper keeps about a member.
type watched struct {
	grouped  bool
	tables   dialect.Tables // the member's tables when it joined the group
	strikes  int            // consecutive failures of Watch.Look that this member caused
	rejoinAt time.Time
	visited  time.Time // when the member was last visited outside a group
}

// run sweeps until ctx ends or the database may sleep.
func (w *sweeper) run(ctx context.Context) night {
	defer w.hangUp()
	for wait := time.Duration(0); ctx.Err() == nil; {
		began := time.Now()
		members, least, most := w.started()
		err := w.sweepOrReconnect(ctx, members, began.Add(most))
		w.report(ctx, err)
		if err == nil {
			w.plan(members) //nolint:contextcheck // jobs end with their member
		}
		// Sweep sooner after work, but spend at most a tenth of the time on sweeps.
		took := time.Since(began)
		if w.idleFor() < wait+took && err == nil {
			wait = 0
		}
		wait = min(max(2*wait, least, 10*took), most)
		backoff.Sleep(ctx, min(took, most/10)) // wait at least this long, even under a flood of wake-ups
		w.woken.wait(ctx, time.Until(began.Add(wait)))
		if ctx.Err() == nil && err == nil {
			if n, ok := w.prepareSleep(ctx); ok {
				return n
			}
		}
	}
	return night{}
}

// started returns the members that have started, and the minimum and maximum time between sweeps. The
// maximum is below PollMax, so that a message is both found and published within PollMax.
func (w *sweeper) started() (members []*Member, least, most time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	least, most = forever, forever
	for _, m := range w.members {
		if m.binding != nil {
			members = append(members, m)
			least, most = min(least, m.cfg.PollMin), min(most, m.cfg.PollMax*7/10)
		}
		if m.err != nil { // sweeps also retry failed members, which must not wait for a long PollMax
			most = min(most, time.Second)
		}
	}
	if members == nil {
		return nil, time.Second, time.Second
	}
	return members, least, most
}

// report records whether the server answers. It logs a change, and an outage every minute.
func (w *sweeper) report(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		w.hangUp()
	}
	w.mu.Lock()
	before := w.err
	w.err = err
	w.mu.Unlock()
	if err == nil {
		if before != nil {
			w.log().Info("database is back")
		}
		return
	}
	changed := before == nil || w.dialect.Classify(before) != w.dialect.Classify(err)
	if changed || time.Since(w.logged) >= time.Minute {
		w.logged = time.Now()
		w.log().Error("database does not answer, will be tried again", "error", err)
	}
}

// sweepOrReconnect sweeps, and replaces a session that has broken since the last sweep. The server may have
// closed the pool's idle connections too, so it tries each of them, and then a new one.
func (w *sweeper) sweepOrReconnect(ctx context.Context, members []*Member, next time.Time) error {
	began := time.Now()
	hadSession := w.session != nil
	err := w.sweep(ctx, members, next)
	if !hadSession {
		return err
	}
	for range w.db.Stats().Idle + 1 {
		broken := err != nil && w.session != nil // without a session, the pool could not connect
		if !broken || time.Since(began) >= callTimeout {
			break
		}
		w.hangUp()
		err = w.sweep(ctx, members, next)
	}
	return err
}

// sweep polls all groups. It then visits the members outside groups, for as long as the time until
// the next sweep allows. It fails only if the session is broken.
func (w *sweeper) sweep(ctx context.Context, members []*Member, next time.Time) error {
	if err := w.connect(ctx); err != nil {
		return err
	}
	members, err := w.probe(ctx, members)
	if err != nil {
		return err
	}
	for _, group := range w.prune() {
		if err := w.look(ctx, group); err != nil {
			return err
		}
	}
	w.unblock(ctx, members)
	w.prune()
	outside := slices.DeleteFunc(slices.Clone(members), func(m *Member) bool { return m.grouped })
	slices.SortFunc(outside, func(a, b *Member) int { return a.visited.Compare(b.visited) })
	end := time.Now().Add(max(time.Until(next)/2, 50*time.Millisecond))
	for _, m := range outside {
		m.visited = time.Now()
		if m.visited.After(end) && w.watch != nil {
			m.visited = time.Time{}
			break
		}
		w.visit(ctx, m)
	}
	w.renew(ctx)
	return nil
}

// unblock cancels the queries of relays that wait for a locked table, which frees their connections.
func (w *sweeper) unblock(ctx context.Context, members []*Member) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for _, m := range members {
		if !m.grouped {
			continue
		}
		stalled := m.share.takeStall(500 * time.Millisecond)
		if stalled && w.watch.Locked(ctx, m.tables) {
			m.setErr(errLocked)
		}
	}
}

func (w *sweeper) connect(ctx context.Context) (err error) {
	if w.lacks(3) { // the pool was shrunk to fit the server's connection limit, so each outbox polls for itself
		w.hangUp()
		for _, m := range slices.Concat(w.groups...) {
			m.grouped = false
		}
		return nil
	}
	if w.watcher == nil || w.watch != nil && len(w.groups) > 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if w.watch != nil {
		return w.session.PingContext(ctx) // without groups, nothing else would notice a lost session
	}
	w.session, err = w.db.Conn(ctx)
	if err == nil {
		w.watch, err = w.watcher.Watch(ctx, w.session)
	}
	return err
}

func (w *sweeper) hangUp() {
	if watch, ok := w.watch.(io.Closer); ok {
		_ = watch.Close()
	}
	if w.session != nil {
		pool.Discard(w.session)
	}
	w.session, w.watch = nil, nil
}

// prune removes the members that no longer belong in their groups, and returns the groups.
func (w *sweeper) prune() [][]*Member {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range w.groups {
		w.groups[i] = slices.DeleteFunc(w.groups[i], func(m *Member) bool {
			m.grouped = m.grouped && m.mayDeliver() && m.tables == m.binding.Tables()
			return !m.grouped
		})
	}
	w.groups = slices.DeleteFunc(w.groups, func(group []*Member) bool { return len(group) == 0 })
	return w.groups
}

// look starts the relays of the members that have work. If the statement fails, it halves
// the group until it finds the cause.
func (w *sweeper) look(ctx context.Context, group []*Member) error {
	tables := make([]dialect.Tables, len(group))
	for i, m := range group {
		tables[i] = m.tables
	}
	call, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	began := time.Now()
	work, err := w.watch.Look(call, tables)
	if err == nil {
		polled := relay.Polled{Took: time.Since(began)}
		for i, m := range group {
			if slices.Contains(work, i) {
				m.with(func() {
					m.stale()
					m.nudge()
				})
			} else {
				readiness.Of(m).Succeeded("poll")
				m.observer.Observe(polled)
			}
		}
		return nil
	}
	if pingErr := w.session.PingContext(call); pingErr != nil {
		return err
	}
	if len(group) == 1 {
		group[0].strike(err)
		return nil
	}
	if err := w.look(ctx, group[:len(group)/2]); err != nil {
		return err
	}
	return w.look(ctx, group[len(group)/2:])
}

// strike keeps a member out of the groups for a while.
func (m *Member) strike(err error) {
	m.strikes++
	m.grouped = false
	m.rejoinAt = time.Now().Add(backoff.Ceiling(m.strikes, time.Second, time.Minute))
	m.log.Debug("outbox is polled separately", "error", err)
}

// visit serves a member that is in no group. It sends nothing to locked tables, where each
// statement would hold a connection.
func (w *sweeper) visit(ctx context.Context, m *Member) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var served, waits bool
	m.with(func() {
		m.tables = m.binding.Tables()
		served = m.err == nil
		waits = m.checking.running || time.Now().Before(m.retryAt)
	})
	if !served && waits {
		return
	}
	if served && w.watch != nil {
		joined := w.join(ctx, m)
		if joined {
			return
		}
	}
	switch {
	case w.watch != nil && w.watch.Locked(ctx, m.tables):
		m.setErr(errLocked)
	case served:
		m.with(m.nudge)
	default:
		m.with(func() { m.start(&m.checking, m.check) }) //nolint:contextcheck // jobs end with their member
	}
}

// join adds a member to the first group with room, and reports whether it did. A member that made
// a group's statement fail must first pass that statement alone.
func (w *sweeper) join(ctx context.Context, m *Member) bool {
	if time.Now().Before(m.rejoinAt) {
		return false
	}
	if m.strikes > 0 {
		if _, err := w.watch.Look(ctx, []dialect.Tables{m.tables}); err != nil {
			m.strike(err)
			return false
		}
		m.with(m.nudge)
	}
	i := slices.IndexFunc(w.groups, func(group []*Member) bool { return len(group) < dialect.MaxLook })
	if i < 0 {
		i = len(w.groups)
		w.groups = append(w.groups, nil)
	}
	w.groups[i] = append(w.groups[i], m)
	m.grouped, m.strikes = true, 0
	return true
}
