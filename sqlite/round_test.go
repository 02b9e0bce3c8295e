package sqlite_test

import (
	"database/sql"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// round polls, and then reads and settles lane 0 in a round. It returns the topics.
func (f *fixture) round(db *sql.DB, lease dialect.Lease) []string {
	f.Helper()
	f.must2(f.Store.Poll(f.Context(), db, owner, 1))
	rounder := f.Store.(dialect.Rounder)
	rows, _, err := rounder.ReadRound(f.Context(), db, dialect.Round{Lanes: []int{0}, Rows: 9, Bytes: 1 << 20})
	f.OK(err)
	f.must2(rounder.SettleRound(f.Context(), db, time.Hour, true, []dialect.Delivered{{Lease: lease, Rows: storetest.RefsOf(rows)}}))
	return storetest.Topics(rows)
}

// A round leaves a lane to Ready if the connection could show it an uncommitted message.
func TestRoundIgnoresReadUncommitted(t *testing.T) {
	f := fresh(t, 1)
	dsn := f.DSN + "?cache=shared&_pragma=read_uncommitted(1)"
	reader := open(t, dsn)
	f.OK(reader.PingContext(f.Context()))
	tx, err := open(t, dsn).BeginTx(f.Context(), nil)
	f.OK(err)
	defer func() { f.OK(tx.Rollback()) }()
	f.OK(f.Store.Insert(f.Context(), tx, f.messages("a")))
	rows, more, err := f.Store.(dialect.Rounder).ReadRound(f.Context(), reader, dialect.Round{Lanes: []int{0}, Rows: 9, Bytes: 1 << 20})
	f.OK(err)
	f.Is("rows, more", []any{storetest.Topics(rows), more}, "[[] [0]]")
}

// Steady traffic compiles its statements once, also on a pool of one connection.
func TestRoundsCompileOnce(t *testing.T) {
	f := fresh(t, 1)
	lease := f.Claim(0, owner)
	var prepared, reused atomic.Int64
	db := sqlhook.Open(open(t, f.DSN), sqlhook.Hooks{
		Prepare: func() { prepared.Add(1) },
		Before: func(s sqlhook.Statement) error {
			if s.Prepared {
				reused.Add(1)
			}
			return nil
		},
	})
	defer func() { f.OK(db.Close()) }()
	db.SetMaxOpenConns(1)
	for range 3 {
		f.Insert(f.messages("a")...)
		f.Is("messages", len(f.round(db, lease)), 1)
	}
	f.Is("statements that were prepared, and their runs", []int64{prepared.Load(), reused.Load()}, "[5 15]")
}

// Prepared statements neither hinder an application's maintenance, nor suffer from it.
func TestRoundsBesideMaintenance(t *testing.T) {
	f := fresh(t, 1)
	lease := f.Claim(0, owner)
	db := open(t, f.DSN)
	db.SetMaxOpenConns(1)
	for _, statement := range []string{`SELECT 1`, `CREATE TABLE business (n INT)`, `DROP TABLE business`, `VACUUM`, `ANALYZE`} {
		f.must2(db.ExecContext(f.Context(), statement))
		f.Insert(f.messages("a")...)
		f.Is("messages after "+statement, len(f.round(db, lease)), 1)
		f.Is("a checkpoint: busy, pages left, pages moved", f.List(`PRAGMA wal_checkpoint(TRUNCATE)`), "[0 0 0]")
	}
}
