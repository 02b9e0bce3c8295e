package manual_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/outboxtest"
)

// snapshot enqueues an order's current state. The update only locks the row, so that
// the snapshot takes its place among the order's changes.
func snapshot(ctx context.Context, o *outbox.Outbox, tenant string, order int64) error {
	return o.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		var state string
		err := tx.QueryRowContext(ctx, "UPDATE orders SET state = state WHERE id = $1 RETURNING state", order).Scan(&state)
		if err != nil {
			return err
		}
		key := fmt.Sprint("order-", order)
		_, err = o.Enqueue(ctx, tx, outbox.Message{
			// A stable id makes a repeated snapshot a duplicate.
			ID:    uuid.NewSHA1(uuid.NameSpaceURL, []byte("urn:shop:snapshot-2026:"+tenant+":"+key)),
			Topic: "orders", Key: key, Type: "order.snapshot", Payload: []byte(state),
		})
		return err
	})
}

// TestSnapshots takes snapshots while orders change. A consumer that reads in order
// ends with the database's state.
func TestSnapshots(t *testing.T) {
	inDocs(t)
	source := document(t, "../internal/testing/manual/adopting_test.go")
	if code := blocks(document(t, "switch/backfill.md"), "go"); len(code) != 1 || !strings.Contains(source, "\n"+code[0]+"\n") {
		t.Errorf("the function in backfill.md is not the one that is tested: %q", code)
	}
	everywhere(t, func(t *testing.T, db *sql.DB, d dialect.Dialect) {
		if d.Name() == "mysql" {
			t.Skip("MySQL has no RETURNING: select for update there")
		}
		o := migrated(t, db, d, outbox.Config{})
		if _, err := db.ExecContext(t.Context(), "CREATE TABLE orders (id INTEGER PRIMARY KEY, state VARCHAR(20) NOT NULL)"); err != nil {
			t.Fatal(err)
		}
		const orders, changes = 8, 10
		for i := range orders {
			if _, err := db.ExecContext(t.Context(), "INSERT INTO orders VALUES ($1, 'new')", i); err != nil {
				t.Fatal(err)
			}
		}
		var work sync.WaitGroup
		for i := range int64(orders) {
			work.Go(func() {
				for n := range changes {
					err := o.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
						state := fmt.Sprint("state ", n)
						if _, err := tx.ExecContext(ctx, "UPDATE orders SET state = $1 WHERE id = $2", state, i); err != nil {
							return err
						}
						_, err := o.Enqueue(ctx, tx, outbox.Message{Topic: "orders", Key: fmt.Sprint("order-", i), Type: "order.changed", Payload: []byte(state)})
						return err
					})
					if err != nil {
						t.Error(err)
					}
				}
			})
			work.Go(func() {
				if err := snapshot(t.Context(), o, "acme", i); err != nil {
					t.Error(err)
				}
			})
		}
		work.Wait()
		var broker outboxtest.Publisher
		if err := outboxtest.Drain(t.Context(), o, &broker); err != nil {
			t.Fatal(err)
		}
		for i := range orders {
			before := "new"
			for _, m := range broker.ByKey(fmt.Sprint("order-", i)) {
				if m.Type == "order.snapshot" && string(m.Payload) != before {
					t.Errorf("order %d: a snapshot has state %q, want %q from the preceding change", i, m.Payload, before)
				}
				before = string(m.Payload)
			}
			if got := len(broker.ByKey(fmt.Sprint("order-", i))); got != changes+1 || before != fmt.Sprint("state ", changes-1) {
				t.Errorf("order %d: got %d messages ending in %q, want %d ending in the last state", i, got, before, changes+1)
			}
		}
	})
}
