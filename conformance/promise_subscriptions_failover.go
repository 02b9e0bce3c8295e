package conformance

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/handling/position"
)

// These scenarios imitate a restore or a failover by changing the rows as it would.

var producerGoesBack = Scenario{
	Name: "Subscription/ProducerGoesBack",
	Promise: "if the producer loses commits and settles messages again under other numbers, " +
		"a subscriber misses nothing and repeats no effect, whether it runs meanwhile or not",
	lanes: 1,
	run: func(t *trial) {
		c := t.club()
		m := c.member("billing", orders)
		old := c.shipAged(3*time.Hour, "a", "b")
		stop := m.start()
		m.expect("at first", old...)
		for _, round := range []struct{ running, shorter bool }{{true, true}, {true, false}, {false, true}, {false, false}} {
			when := fmt.Sprintf("after the producer went back (%+v)", round)
			// No engine can be told to use a number again. So the new log's first row is there already, under another topic.
			fresh := c.publish(c.next(unwanted, "b")...)
			reused := c.lastPos()
			undone := c.ship("a", "a")
			m.expect("before the producer goes back", undone...)
			if !round.running {
				stop()
			}
			fresh[0].Topic = orders
			c.note(fresh...)
			c.goBack(reused, round.shorter)
			if round.shorter {
				c.publish(undone...)
			}
			if !round.running {
				stop = m.start()
			}
			m.expect(when, slices.Concat(fresh, c.ship("a", "b"))...)
		}
	},
}

// goBack makes the row at pos an order, and deletes the later ones if asked. It dates the rest anew, as a server whose clock is behind would.
func (c *club) goBack(pos int64, shorter bool) {
	q := engine.Of(c.side.box).SQL()
	var topic any = orders
	if q.BinaryReason {
		topic = []byte(orders)
	}
	now, err := c.side.store().Clock(c.t.ctx, c.side.db)
	c.t.must(err, "read the database's clock")
	at := now.Add(-10 * time.Minute).UnixMicro()
	changes := []change{
		{fmt.Sprintf("UPDATE {done} SET topic = %s WHERE pos = %d", q.Placeholder(1), pos), []any{topic}},
		{fmt.Sprintf("UPDATE {done} SET done_at = %s WHERE pos >= %d", q.Time(q.Placeholder(1)), pos), []any{at}},
	}
	if shorter {
		changes = append(changes, change{sql: fmt.Sprint("DELETE FROM {done} WHERE pos > ", pos)})
	}
	c.rewrite(changes...)
}

var subscriberGoesBack = Scenario{
	Name:    "Subscription/SubscriberGoesBack",
	Promise: "if a subscriber's database loses commits, it reads those messages again before newer ones, whether it runs meanwhile or not",
	lanes:   1,
	run: func(t *trial) {
		c := t.club()
		m := c.member("billing", orders)
		m.visit("at first", c.ship("a", "b")...)
		for _, running := range []bool{false, true} {
			backup := m.positions()
			stop := m.start()
			undone := c.ship("a", "b", "a")
			m.expect("before its database goes back", undone...)
			if !running {
				stop()
			}
			m.goBack(backup, undone)
			if !running {
				stop = m.start()
			}
			m.expect(fmt.Sprintf("after its database went back (running: %v)", running), c.ship("a", "b")...)
			stop()
		}
	},
}

// positions returns the entries that hold the member's positions.
func (m *member) positions() []dialect.Entry {
	entries, err := m.box.Store().Entries(m.c.t.ctx, m.box.DB(), position.Kind)
	m.c.t.must(err, "read the positions")
	return entries
}

// goBack restores the positions of a member with one topic, and deletes all traces of the messages that it has handled since.
func (m *member) goBack(backup []dialect.Entry, undone []outbox.Message) {
	t, e := m.c.t, engine.Of(m.box)
	var swaps []dialect.Swap
	for _, now := range m.positions() {
		if i := slices.IndexFunc(backup, func(old dialect.Entry) bool { return old.Name == now.Name && old != now }); i >= 0 {
			swaps = append(swaps, dialect.Swap{Entry: backup[i], Old: now.Number})
		}
	}
	names, err := sqlrepair.New(e.SQL(), m.box.DB()).Consumers(t.ctx, false)
	t.must(err, "read the names in the inbox")
	var ids []string
	statements := []string{e.SQL().Expand("DELETE FROM {done}")}
	for i := range undone {
		s := m.c.stepOf(&undone[i])
		ids = append(ids, undone[i].ID.String())
		statements = append(statements, fmt.Sprintf("DELETE FROM %s WHERE k = %d AND step = %d", m.Effects, s.Key, s.Step))
	}
	slices.Sort(ids)
	t.must(m.box.InTx(t.ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		ok, err := m.box.Store().SwapAll(ctx, tx, swaps)
		if err == nil && !ok {
			err = errors.New("a position has moved, although the log has no new row")
		}
		for i := 0; i < len(names) && err == nil; i++ {
			_, err = m.box.Store().Forget(ctx, tx, names[i], ids)
		}
		for i := 0; i < len(statements) && err == nil; i++ {
			_, err = tx.ExecContext(ctx, statements[i])
		}
		return err
	}), "undo a subscriber's commits")
}
