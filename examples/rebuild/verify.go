package main

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/receive"
)

// verify waits until a consumer has handled all that orders has published between a time and now.
func verify(ctx context.Context, orders *outbox.Outbox, c *consumer.Consumer, since time.Time) {
	from := receive.Producer{Outbox: orders, Topics: []string{"orders"}}
	span := receive.VerifyOptions{Since: since, Until: time.Now()}
	retry(func() error {
		result, err := receive.Verify(ctx, from, c.Outbox(), span)
		if err != nil || result.Verdict() == receive.AllHandled {
			return err
		}
		return fmt.Errorf("%s: %q", result.Consumer, result.Reasons())
	})
}

// compare waits until each order has matched its row in a consumer's table. A change may be on its
// way at any moment, so it looks again at the rows that differ.
func compare(ctx context.Context, orders, db *sql.DB, table string) {
	suspects := differences(ctx, orders, db, table)
	retry(func() error {
		differs := differences(ctx, orders, db, table)
		maps.DeleteFunc(suspects, func(id string, _ bool) bool { return !differs[id] })
		if len(suspects) > 0 {
			return fmt.Errorf("%d rows of %s differ from their orders", len(suspects), table)
		}
		return nil
	})
}

// differences returns the ids of the rows that a consumer's table lacks, has wrong, or should not have.
func differences(ctx context.Context, orders, db *sql.DB, table string) map[string]bool {
	want, got := amounts(ctx, orders, "orders"), amounts(ctx, db, table)
	ids := make(map[string]bool)
	for id, cents := range want {
		if have, ok := got[id]; !ok || have != cents {
			ids[id] = true
		}
		delete(got, id)
	}
	for id := range got {
		ids[id] = true
	}
	return ids
}

// amounts returns a table's cents by id. Compare a large table in ranges of ids.
func amounts(ctx context.Context, db *sql.DB, table string) map[string]int64 {
	rows, err := db.QueryContext(ctx, "SELECT id, cents FROM "+table)
	check(err)
	defer func() { check(rows.Close()) }()
	all := make(map[string]int64)
	for rows.Next() {
		var o Order
		check(rows.Scan(&o.ID, &o.Cents))
		all[o.ID] = o.Cents
	}
	check(rows.Err())
	return all
}

// awaitEmpty waits until no message waits in an outbox.
func awaitEmpty(ctx context.Context, box *outbox.Outbox) {
	retry(func() error {
		stats, err := box.Stats(ctx)
		left := stats.Ready + stats.Scheduled + stats.Retry + stats.Held + stats.Shelved + stats.Dead
		if err != nil || left == 0 {
			return err
		}
		return fmt.Errorf("%d messages are left", left)
	})
}

// retry repeats a check until it passes. After five minutes, it ends the program.
func retry(try func() error) {
	for began := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		err := try()
		if err == nil {
			return
		}
		if time.Since(began) > 5*time.Minute {
			check(err)
		}
	}
}
