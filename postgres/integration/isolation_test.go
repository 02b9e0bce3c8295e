package integration_test

import (
	"context"
	"database/sql"
	"testing"
)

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
