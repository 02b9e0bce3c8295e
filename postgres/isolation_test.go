package postgres_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestSerializableDefault builds the cycle that fails a serializable producer: a relay
// reads what the producer writes, after another transaction changed what the producer read.
func TestSerializableDefault(t *testing.T) {
	onEachDriver(t, func(t *testing.T, f *fixture) {
		f.DB = f.Open(with(f.DSN, "default_transaction_isolation", "serializable"))
		f.Is("problems", f.Inspect().Problems, "[]")
		f.Exec(`CREATE TABLE {schema}.stock AS SELECT 1 AS n`)
		producer, _ := f.begin()
		_, err := producer.ExecContext(t.Context(), f.SQL(`SELECT n FROM {schema}.stock`))
		f.OK(err)
		f.Exec(`UPDATE {schema}.stock SET n = 2`)

		_, err = f.Store.Poll(t.Context(), f.DB, "me", 1)
		f.OK(err)
		_, err = f.Store.Ready(t.Context(), f.DB, 1, 0, dialect.Limit{Rows: 1})
		f.OK(err)
		_, err = f.Store.Stats(t.Context(), f.DB, 1)
		f.OK(err)
		f.Inspect()

		f.OK(f.Store.Insert(t.Context(), producer, []dialect.Message{storetest.Message("a", "")}))
		f.OK(producer.Commit())
		f.Clear()
		f.everything()
		f.Is("the session's level", f.List(`SHOW transaction_isolation`), "[serializable]")
	})
}

func TestUsualDefaultNeedsNoTransaction(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Inspect()
		db := &countingDB{DB: f.DB}
		_, err := f.Store.Poll(t.Context(), db, "me", 1)
		f.OK(err)
		f.Is("transactions", db.begun, 0)
	})
}

type countingDB struct {
	*sql.DB
	begun int
}

func (db *countingDB) BeginTx(ctx context.Context, opts *sql.TxOptions) (*sql.Tx, error) {
	db.begun++
	return db.DB.BeginTx(ctx, opts)
}
