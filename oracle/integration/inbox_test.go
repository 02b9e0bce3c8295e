package integration_test

import (
	"database/sql"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// TestBatchCost runs in the gate, unlike TestStore.
func TestBatchCost(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	f := unmigrated(t, standIn(t).DSN())
	f.Migrate()
	f.CheckBatchCost()
}

// The driver refuses the level, so the dialect must set it.
func TestBeginReadCommitted(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		db := f.open(f.DSN, "ISOLATION_LEVEL = SERIALIZABLE")
		opts := &sql.TxOptions{Isolation: sql.LevelReadCommitted}
		_, err := db.BeginTx(t.Context(), opts)
		f.Says(err, "only support default value for isolation")

		tx, end, err := dialect.Begin(t.Context(), engine.Dialect, db, opts)
		f.OK(err)
		defer end.Rollback()
		for _, want := range []int{lanes, 0} {
			var n int
			f.OK(tx.QueryRowContext(t.Context(), f.SQL(`SELECT COUNT(*) FROM {lane}`)).Scan(&n))
			f.Is("the lanes that the transaction sees", n, want)
			f.Exec(`DELETE FROM {lane}`)
		}
	})
}
