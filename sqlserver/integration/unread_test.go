package integration_test

import (
	"context"
	"database/sql"
	"testing"

	mssql "github.com/microsoft/go-mssqldb"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/sqlserver"
)

// TestUnreadRows checks the limit that the manual states under "Unread rows", and both remedies.
func TestUnreadRows(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	f := unmigrated(t, standIn(t))
	f.Migrate()
	connector, err := mssql.NewConnector(f.dsn)
	f.OK(err)
	connector.SessionInitSQL = "SET LOCK_TIMEOUT 10000"
	own := sql.OpenDB(connector)
	defer func() { _ = own.Close() }()

	manyRows := f.SQL(`SELECT a.lane FROM {lane} AS a, {lane} AS b, {lane} AS c, {lane} AS d, {lane} AS e, {lane} AS f, {lane} AS g`)
	readFirst := func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, manyRows).Scan(new(int))
	}
	readAll := func(ctx context.Context, tx *sql.Tx) error {
		_, err := sqlstore.QueryRow(ctx, tx, []any{new(int)}, manyRows)
		return err
	}
	lookUp := func(ctx context.Context, tx *sql.Tx) error {
		_, err := dialect.LookUp(ctx, tx, manyRows)
		return err
	}
	enqueueAnd := func(db *sql.DB, read func(context.Context, *sql.Tx) error) error {
		box, err := outbox.New(db, sqlserver.New(), outbox.Config{Schema: f.Tables.Schema, Lanes: lanes})
		f.OK(err)
		return box.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := box.Enqueue(ctx, tx, outbox.Message{Topic: "orders", Type: "order.placed"})
			f.OK(err)
			return read(ctx, tx)
		})
	}

	f.Says(enqueueAnd(f.DB, readFirst), "XACT_ABORT", "QueryRow", "sql.Open")
	f.Is("messages after the failed commit", f.Count(`SELECT COUNT(*) FROM {ready}`), 0)
	f.OK(enqueueAnd(own, readFirst))
	f.OK(enqueueAnd(f.DB, readAll))
	f.OK(enqueueAnd(f.DB, lookUp))
	f.Is("messages", f.Count(`SELECT COUNT(*) FROM {ready}`), 3)
}
