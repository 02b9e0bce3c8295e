package sqlite_test

import (
	"database/sql"
	"testing"

	"github.com/DATA-DOG/go-txdb"

	"github.com/outbox-suite/outbox/internal/testing/sqlitetest"
)

func TestGlebarezPool(t *testing.T) {
	sqlitetest.Pool(t, func(path string) (*sql.DB, error) {
		dsn, err := sqlitetest.ManualDSN("../..", "glebarez/go-sqlite", path)
		if err != nil {
			return nil, err
		}
		return sql.Open("sqlite", dsn)
	})
}

// txdb runs everything in one transaction, so the store cannot send its own BEGIN.
func TestPoolInOneTransaction(t *testing.T) {
	f := sqlitetest.Unmigrated(t, func(path string) (*sql.DB, error) { return sql.OpenDB(txdb.New("sqlite", path)), nil })
	f.Migrate()
	f.Is("messages", f.Count(`SELECT count(*) FROM {ready}`), 0)
}
