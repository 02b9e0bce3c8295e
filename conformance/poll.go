package conformance

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

// pollScenarios: cover the cost of finding work.
var pollScenarios = []Scenario{
	{
		Name:      "Poll/IdleCostFlat",
		Promise:   "a large done table does not slow a poll, a claim or a batch",
		exclusive: true,
		measures:  true,
		lanes:     1,
		timeout:   10 * time.Minute,
		run:       idleCostFlat,
	},
	{
		Name:      "Poll/OldSnapshotOpen",
		Promise:   "while many messages pass under an open snapshot, the drain keeps at least 80% of its rate and polls stay as cheap",
		exclusive: true,
		measures:  true,
		timeout:   15 * time.Minute,
		run:       oldSnapshotOpen,
	},
	{
		Name:    "Relay/HoldIsCheap",
		Promise: "a blocked key's messages are moved once and not read again until the key is free; other keys keep their speed",
		lanes:   1,
		run:     holdIsCheap,
	},
}

// measured is an operation to time on two outboxes.
type measured struct {
	name string
	// times is the repetitions per sample, enough to exceed the clock's resolution.
	times int
	do    func(box *outbox.Outbox)
}

// compare returns the median times of m on two outboxes. It alternates, so background
// load affects both.
func (t *trial) compare(m measured, a, b *outbox.Outbox) (medianA, medianB time.Duration) {
	const rounds = 21
	var took [2][]time.Duration
	for range rounds {
		for i, box := range []*outbox.Outbox{a, b} {
			began := time.Now()
			for range m.times {
				m.do(box)
			}
			took[i] = append(took[i], time.Since(began)/time.Duration(m.times))
		}
	}
	return quantile(took[0], 0.5), quantile(took[1], 0.5)
}

func idleCostFlat(t *trial) {
	empty, full := t.second(), t.box
	n := t.size(500_000, 20_000)
	// Pass the same load through both, so both have deleted rows awaiting cleanup.
	const parts = 10
	for range parts {
		t.fill(full, n/parts, true)
		t.fill(empty, n/parts, false)
	}
	t.do("measured")
	one := t.message("one") // content for the batches
	poll := func(box *outbox.Outbox) {
		lanes, err := box.Store().Poll(t.ctx, box.DB(), "idle", 10)
		t.must(err, "poll")
		if len(lanes) > 0 {
			t.fail("a poll offers %v, and there is nothing to do", lanes)
		}
	}
	lease := func(box *outbox.Outbox) dialect.Lease {
		epoch, ok, err := box.Store().Claim(t.ctx, box.DB(), 0, holder, time.Minute)
		t.must(err, "claim")
		if !ok {
			t.fail("the lane could not be claimed")
		}
		return dialect.Lease{Lane: 0, Owner: holder, Epoch: epoch}
	}
	for _, m := range []measured{
		{"an idle poll", 20, poll},
		{"a look at whether anything is pending", 20, func(box *outbox.Outbox) {
			_, _, err := box.Store().Pending(t.ctx, box.DB(), "idle")
			t.must(err, "pending")
		}},
		{"a claim and an empty turn", 5, func(box *outbox.Outbox) {
			l := lease(box)
			_, err := box.Store().Due(t.ctx, box.DB(), 0, dialect.Limit{Rows: 100})
			t.must(err, "due")
			_, err = box.Store().Ready(t.ctx, box.DB(), 0, 0, dialect.Limit{Rows: 100})
			t.must(err, "ready")
			t.must(box.Store().Release(t.ctx, box.DB(), l), "release")
		}},
		{"a turn with ten messages", 2, func(box *outbox.Outbox) {
			batch := make([]outbox.Message, 10)
			for i := range batch {
				batch[i] = one
				batch[i].ID = t.newID(t.rand)
			}
			t.must(box.InTx(t.ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
				_, err := box.Enqueue(ctx, tx, batch...)
				return err
			}), "enqueue")
			l := lease(box)
			rows, err := box.Store().Ready(t.ctx, box.DB(), 0, 0, dialect.Limit{Rows: 100})
			t.must(err, "ready")
			if len(rows) != len(batch) {
				t.fail("%d of %d messages are ready", len(rows), len(batch))
			}
			ok, err := box.Store().Settle(t.ctx, box.DB(), l, time.Minute, dialect.Settlement{Archive: true, Published: refs(rows)})
			t.must(err, "settle")
			if !ok {
				t.fail("a settle was refused under a valid lease")
			}
			t.must(box.Store().Release(t.ctx, box.DB(), l), "release")
		}},
		{"the counts of an operator", 5, func(box *outbox.Outbox) {
			_, err := box.Stats(t.ctx)
			t.must(err, "stats")
		}},
	} {
		// A cost that grows with the table is dozens of times higher. Noise may add 50%.
		var without, with time.Duration
		var ratio float64
		for range 3 {
			without, with = t.compare(m, empty, full)
			if ratio = float64(with) / float64(without); ratio <= 1.5 {
				break
			}
		}
		t.note("%s: %v with none, %v with %d done (ratio %.2f)", m.name, without.Round(time.Microsecond), with.Round(time.Microsecond), n, ratio)
		if ratio > 1.5 {
			t.error("%s costs %v with %d done messages and %v with none, %.2f times as much", m.name, with, n, without, ratio)
		}
	}
}

// rows counts the rows of all tables as tx sees them.
func (t *trial) rows(tx *sql.Tx) (all int) {
	for _, table := range tableNames(t.box) {
		var n int
		t.must(tx.QueryRowContext(t.ctx, "SELECT COUNT(*) FROM "+table).Scan(&n), "read in the snapshot")
		all += n
	}
	return all
}

// openSnapshot holds a snapshot open until end is called, as a report or backup does.
func (t *trial) openSnapshot() (end func()) {
	db := t.open()
	// Try Serializable last: on some engines it blocks writers.
	for _, level := range []sql.IsolationLevel{sql.LevelSnapshot, sql.LevelRepeatableRead, sql.LevelDefault, sql.LevelSerializable} {
		tx, err := t.beginAt(db, level)
		if err != nil {
			continue
		}
		// A server may refuse the level only at the first read.
		if tx.QueryRowContext(t.ctx, "SELECT COUNT(*) FROM "+tableNames(t.box)[0]).Scan(new(int64)) != nil {
			_ = tx.Rollback()
			continue
		}
		before := t.rows(tx)
		sees := func() bool { return t.rows(tx) != before }
		// A true snapshot does not see later writes.
		t.enqueue("later", 1)
		if sees() {
			_ = tx.Rollback()
			t.drainOnce(t.db)
			continue
		}
		t.drainOnce(t.db)
		stop := t.keepAwake(tx)
		return func() {
			stop()
			if sees() {
				t.error("the snapshot was lost meanwhile")
			}
			_ = tx.Rollback()
		}
	}
	t.fail("the engine offers no isolation level that keeps a snapshot")
	return nil
}

// beginAt begins a reader's transaction. Some drivers refuse ReadOnly, and some take a
// level only as a statement.
func (t *trial) beginAt(db *sql.DB, level sql.IsolationLevel) (*sql.Tx, error) {
	tx, err := db.BeginTx(t.ctx, &sql.TxOptions{Isolation: level, ReadOnly: true})
	if err != nil {
		tx, err = db.BeginTx(t.ctx, &sql.TxOptions{Isolation: level})
	}
	if err == nil || level != sql.LevelSerializable {
		return tx, err
	}
	if tx, err = db.BeginTx(t.ctx, nil); err != nil {
		return nil, err
	}
	if _, err := tx.ExecContext(t.ctx, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE"); err != nil {
		_ = tx.Rollback()
		return nil, err
	}
	return tx, nil
}

// keepAwake reads a row in tx every few seconds until stopped, since a server may end
// an idle session.
func (t *trial) keepAwake(tx *sql.Tx) (stop func()) {
	tables := tableNames(t.box)
	meta := tables[slices.IndexFunc(tables, func(name string) bool { return strings.Contains(strings.ToLower(name), "_meta") })]
	ctx, cancel := context.WithCancel(t.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(5 * time.Second)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				// A broken session is detected at the end. Canceling this query would end the
				// snapshot.
				_ = tx.QueryRowContext(context.WithoutCancel(ctx), "SELECT COUNT(*) FROM "+meta).Scan(new(int))
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// drainOnce has a relay publish what is there.
func (t *trial) drainOnce(db *sql.DB) {
	r := t.startWith(relayWith{db: db, config: func(c *relay.Config) {
		patient(c)
		c.UntilEmpty, c.Batch = true, 500
	}})
	select {
	case <-r.done:
	case <-t.ctx.Done():
		t.fail("the deadline passed while a relay drained")
	}
}

func oldSnapshotOpen(t *trial) {
	chunk := t.size(10_000, 2000)
	passing := t.size(200_000, 20_000)
	// Use one relay throughout, as in production: the floors it learns are part of the
	// measurement.
	r := t.startWith(relayWith{config: func(c *relay.Config) {
		patient(c)
		c.Batch, c.PollMin, c.PollMax = 500, time.Millisecond, 5*time.Millisecond
	}})
	// pass enqueues and drains messages in chunks, and returns each chunk's drain rate per
	// second. A drain starts once its whole chunk is enqueued.
	pass := func(n int) (rates []float64) {
		for done := 0; done < n; done += chunk {
			whole := t.gate()
			held := t.broker.when(anyMessage, after(whole, acceptIt))
			t.produce(load{messages: chunk, keys: 500, perTx: 500})
			t.do("drained message %d of %d", done, n)
			began := time.Now()
			whole.open()
			t.awaitPublished()
			rates = append(rates, float64(chunk)/time.Since(began).Seconds())
			held.remove()
		}
		return rates
	}
	// idle is the median of the relay's next polls that find nothing.
	idle := func(polls int) time.Duration {
		t.awaitEmpty()
		seen := len(r.idlePolls())
		t.await("polls that find nothing", func() bool { return len(r.idlePolls()) >= seen+polls })
		return quantile(slices.Clone(r.idlePolls()[seen:]), 0.5)
	}
	median := func(rates []float64) float64 {
		return slices.Sorted(slices.Values(rates))[len(rates)/2]
	}
	pass(chunk) // warm up
	var kept, costs float64
	const tries = 5 // on an idle machine, the ratio varies by a fifth between tries
	for try := range tries {
		before := append(pass(2*chunk), pass(chunk)...)
		idleBefore := idle(101)
		end := t.openSnapshot()
		during := pass(passing)
		// The relay may need a while to raise its floors.
		var idleDuring time.Duration
		passed := time.Now()
		for {
			idleDuring = idle(51)
			if idleDuring <= 3*idleBefore || time.Since(passed) > 2*t.target.Patience {
				break
			}
		}
		known := time.Since(passed)
		end()
		// The last chunks have the most deleted rows to skip.
		late := during[len(during)-min(5, len(during)/2):]
		kept = median(late) / median(before)
		costs = float64(idleDuring) / float64(idleBefore)
		t.note("drained %.0f messages/s before and %.0f after %d messages under an open snapshot: %.0f%%; an idle poll "+
			"took %v and, %v after the last message, %v",
			median(before), median(late), passing, 100*kept, idleBefore.Round(time.Microsecond), known.Round(time.Second), idleDuring.Round(time.Microsecond))
		if kept >= 0.8 && costs <= 3 {
			break
		}
		if try < tries-1 {
			t.note("retried, since the machine may have been busy")
		}
	}
	if kept < 0.8 {
		t.error("the drain kept %.0f%% of its rate under an open snapshot", 100*kept)
	}
	if costs > 3 {
		t.error("an idle poll took %.1f times as long under an open snapshot", costs)
	}
	t.settleDown()
	t.noDuplicates()
}

func holdIsCheap(t *trial) {
	depth, others := t.size(100_000, 2_000), t.size(10_000, 500)
	var reads atomic.Int64
	var mu sync.Mutex
	held := make(map[int64]int)
	d := hooked(reading(t.target.Dialect, func(_ string, rows []dialect.Row) {
		for i := range rows {
			if rows[i].Key.V == "blocked" {
				reads.Add(1)
			}
		}
	}), hooks{after: func(_ context.Context, o op, ok bool, err error) error {
		if o.name == "settle" && ok && err == nil {
			mu.Lock()
			defer mu.Unlock()
			for _, row := range o.settlement.Hold {
				held[row.Place]++
			}
		}
		return err
	}})
	// With one call at a time, the relay drops no rows to make room for other keys.
	config := func(c *relay.Config) { patient(c); c.Batch, c.PublishConcurrency = 500, 1 }

	// How long other keys take: first with nothing else there.
	speed := func() time.Duration {
		before := t.broker.count()
		r := t.startWith(relayWith{dialect: d, config: config})
		began := time.Now()
		t.produce(load{messages: others, keys: 100, perTx: 100})
		t.awaitGrowth("the other keys' messages to be published", int64(before+others), func() int64 { return int64(t.broker.count()) })
		t.await("them to be settled", func() bool { return t.stats().Ready == 0 })
		took := time.Since(began)
		r.stop()
		return took
	}
	alone := speed()

	no := t.broker.when(ofKey("blocked"), refuse(relay.Permanent(errRefused)))
	blocked := []outbox.Message{t.message("blocked")}
	t.enqueueUnseen(blocked...)
	r := t.startWith(relayWith{dialect: d, config: config})
	t.await("the key to be blocked", func() bool { return t.stats().Dead == 1 })
	t.do("enqueued %d messages of the blocked key", depth)
	for len(blocked) <= depth {
		batch := make([]outbox.Message, min(depth+1-len(blocked), 1000))
		for i := range batch {
			batch[i] = t.message("blocked")
		}
		t.enqueueUnseen(batch...)
		blocked = append(blocked, batch...)
	}
	t.awaitGrowth("all messages behind the dead one to be held", int64(depth), func() int64 {
		mu.Lock()
		defer mu.Unlock()
		return int64(len(held))
	})
	r.stop()
	for seq, n := range held {
		if n != 1 {
			t.error("seq %d was moved %d times", seq, n)
		}
	}
	if s := t.stats(); s.Held != int64(depth) || s.Ready != 0 {
		t.error("%d of %d messages are held, %d ready", s.Held, depth, s.Ready)
	}

	// A stall on the machine may hit one of three runs, but not all.
	most := 5*alone + 2*time.Second
	var beside time.Duration
	for range 3 {
		reads.Store(0)
		beside = speed()
		if n := reads.Load(); n != 0 {
			t.error("to publish %d other messages, %d of %d held ones were read", others, n, depth)
		}
		if beside <= most {
			break
		}
	}
	t.note("%d messages of other keys took %v alone, %v beside %d held ones", others, alone.Round(time.Millisecond), beside.Round(time.Millisecond), depth)
	if beside > most {
		t.error("%d messages of other keys took %v beside %d held ones, %v alone", others, beside, depth, alone)
	}

	// Unblock the key: each message is read and published once, in order.
	no.remove()
	t.record(committed, blocked...)
	reads.Store(0)
	n, err := t.operator.Requeue(t.ctx, outbox.Filter{Key: "blocked"}, 0)
	t.must(err, "requeue")
	if n != 1 {
		t.error("requeue changed %d messages instead of 1", n)
	}
	t.startWith(relayWith{dialect: d, config: config})
	t.settleDown()
	t.noDuplicates()
	if n, most := reads.Load(), int64(depth)*11/10+10; n > most {
		t.error("to publish %d held messages %d were read", depth, n)
	}
}
