package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/postgres"
)

const threeOrders = `CREATE TABLE orders (id text PRIMARY KEY, cents bigint);
INSERT INTO orders VALUES ('a', 1), ('b', 2), ('c', 3)`

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func exec(t *testing.T, db *sql.DB, statement string) {
	t.Helper()
	_, err := db.ExecContext(context.Background(), statement)
	succeed(t, err)
}

// wantMessages publishes all messages, and checks each key's revisions and amounts.
func wantMessages(t *testing.T, box *outbox.Outbox, want map[string]string) {
	t.Helper()
	got, ids := make(map[string]string), make(map[string]bool)
	for _, m := range outboxtest.Published(t, box) {
		o, err := OrderSnapshot.Decode(m.Payload)
		succeed(t, err)
		got[m.Key] += fmt.Sprintf("[%d: %d]", m.Revision, o.Cents)
		if ids[m.ID.String()] {
			t.Errorf("%s repeats an id, so consumers would drop revision %d and wait for it", m.Key, m.Revision)
		}
		ids[m.ID.String()] = true
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBackfillContinuesAndRepeats(t *testing.T) {
	box := outboxtest.New(t, outbox.Config{Revisions: true})
	exec(t, box.DB(), threeOrders)
	exec(t, box.DB(), "CREATE TRIGGER outage BEFORE UPDATE ON orders WHEN old.id = 'c' BEGIN SELECT raise(ABORT, 'down'); END")
	if err := backfill(t.Context(), box, ""); err == nil || !strings.Contains(err.Error(), `after "b"`) {
		t.Fatalf("got %v, want an error that names the last snapshot", err)
	}
	exec(t, box.DB(), "DROP TRIGGER outage")
	succeed(t, backfill(t.Context(), box, "b"))
	succeed(t, backfill(t.Context(), box, "a"))
	succeed(t, snapshot(t.Context(), box, "deleted"))
	wantMessages(t, box, map[string]string{"a": "[1: 1]", "b": "[1: 2][2: 2]", "c": "[1: 3][2: 3]"})
}

// A snapshot that did not wait for the row would follow the change with the older amount.
func TestSnapshotWaitsForAnOpenChange(t *testing.T) {
	ctx, db := t.Context(), newPostgres(t)
	box, err := outbox.New(db, postgres.New(), outbox.Config{Revisions: true})
	succeed(t, err)
	_, err = box.Migrate(ctx)
	succeed(t, err)
	exec(t, db, threeOrders)

	tx, err := db.BeginTx(ctx, nil)
	succeed(t, err)
	defer tx.Rollback()
	succeed(t, execute(ctx, tx, "UPDATE orders SET cents = 9 WHERE id = 'a'"))
	_, err = OrderChanged.Enqueue(ctx, box, tx, "a", Order{ID: "a", Cents: 9})
	succeed(t, err)
	done := make(chan error, 1)
	go func() { done <- snapshot(ctx, box, "a") }()
	await.NoError(t, "the snapshot to wait for a lock", func(ctx context.Context) error {
		const query = "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
		return db.QueryRowContext(ctx, query).Scan(new(int))
	})
	succeed(t, tx.Commit())
	succeed(t, <-done)
	wantMessages(t, box, map[string]string{"a": "[1: 9][2: 9]"})
}

// newPostgres returns a database that lives as long as the test.
func newPostgres(t *testing.T) *sql.DB {
	dsn, name := optin.Servers(t, "postgres")[0].DSN, "rebuild_"+strings.ToLower(rand.Text())
	admin, err := postgres.Open(dsn)
	succeed(t, err)
	t.Cleanup(func() { _ = admin.Close() })
	exec(t, admin, "CREATE DATABASE "+name)
	t.Cleanup(func() { exec(t, admin, "DROP DATABASE "+name+" WITH (FORCE)") })
	db, err := postgres.Open(dsns.WithDatabase(dsn, name))
	succeed(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}
