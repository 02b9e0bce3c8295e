package conformance

import (
	"context"
	"database/sql"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
)

var subscriberOutlastsPartitions = Scenario{
	Name:    "Subscription/OutlastsPartitioning",
	Promise: "subscribers miss nothing if the done table is partitioned, whether they run meanwhile or not",
	Needs:   []Need{Partitions},
	lanes:   2,
	run: func(t *trial) {
		c := t.club()
		live, slow := c.member("billing", orders), c.member("audit", orders)
		read := c.shipAged(5*day, "a", "b")
		slow.visit("at first", read...)
		unread := slices.Concat(c.shipAged(3*day, "a", "b"), c.ship("a", "b"))
		live.visit("at first", slices.Concat(read, unread)...)
		live.start()

		c.relay(nil)
		during := c.send(c.mixed(t.size(400, 40))...)
		if did, err := t.partition(); err != nil || !did {
			t.fail("PartitionDone returned %v, %v; want true", did, err)
		}
		during = append(during, c.send(c.mixed(20)...)...)
		live.expect("after partitioning", during...)
		t.awaitEmpty()
		c.expectPurge("after partitioning", time.Hour, len(read)-1) // the row at the slow position stays
		slow.visit("after partitioning", slices.Concat(unread, during)...)
	},
}

var droppedDaysSpareUnread = Scenario{
	Name:    "Subscription/DroppedDaysSpareUnread",
	Promise: "a day's partition with unread rows is dropped only beyond the cap, and the subscriber then reports their number",
	lanes:   1,
	run: func(t *trial) {
		c := t.club()
		m := c.member("billing", orders)
		q := engine.Of(t.box).SQL()
		box := t.newBox(t.db, wrapped(t.target.Dialect, func(s dialect.Store) dialect.Store { return dailyStore{Store: s, sql: &q} }))
		dropDays := func(when string, want int) {
			_, err := box.KeepPartitions(t.ctx, time.Hour)
			t.must(err, "keep partitions")
			left, err := sqlrepair.New(q, t.db).CountAfter(t.ctx, 0, 100)
			t.must(err, "count the log's rows")
			t.expect("rows left after days were dropped "+when, int(left), want)
		}
		read := c.shipAged(outbox.DefaultMaxLag+6*day, "a", "b")
		m.visit("at first", read...)
		dropDays("that were read", 0)
		m.visit("after its position's day was dropped", c.shipAged(outbox.DefaultMaxLag+4*day, "a")...)

		lost := c.shipAged(outbox.DefaultMaxLag+2*day, "a", "b")
		unread := slices.Concat(c.shipAged(3*day, "a", "b"), c.ship("a"))
		dropDays("beyond the cap", len(unread))
		m.losses++
		m.visit("after an unread day was dropped", unread...)
		m.expectLost("after an unread day was dropped", len(lost))
	},
}

// dailyStore imitates a done table that has had partitions for weeks. A new one has no day to drop before tomorrow.
type dailyStore struct {
	dialect.Store
	dialect.Partitioner
	sql *dialect.SQL
}

func (s dailyStore) Unwrap() dialect.Store { return s.Store }

// KeepPartitions deletes the rows of whole days.
func (s dailyStore) KeepPartitions(ctx context.Context, db dialect.DB, olderThan time.Duration) (dialect.Partitions, error) {
	kept := dialect.Partitions{Partitioned: true}
	now, err := s.Clock(ctx, db)
	end := now.Add(-olderThan).Truncate(day).UnixMicro()
	if err != nil || end < 0 {
		return kept, err
	}
	return kept, s.sql.Write(ctx, db, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, s.sql.Expand("DELETE FROM {done} WHERE done_at < "+s.sql.Time(s.sql.Placeholder(1))), end)
		return err
	})
}
