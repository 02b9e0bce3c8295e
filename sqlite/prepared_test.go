package sqlite_test

import (
	"log/slog"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/sqlite"
)

// A pool that outlives its stores does not collect their statements.
func TestUnusedStoreClosesItsStatements(t *testing.T) {
	f := fresh(t, 1)
	store := bind(t, f.Tables)
	f.must2(store.Poll(f.Context(), f.DB, owner, 1))
	statements := sqlite.Prepared(store)
	f.Is("prepared statements", len(statements), 1)
	await.True(t, "the statement to be closed", func() bool {
		runtime.GC()
		_, err := statements[0].ExecContext(f.Context(), owner, 1)
		return err != nil && strings.Contains(err.Error(), "statement is closed")
	})
}

// A transaction keeps no objects for the calls that it repeats, as it would for each use of a pool's prepared statement.
func TestLongTransactionStaysFlat(t *testing.T) {
	const rounds = 500
	f := fresh(t, 1)
	box, err := outbox.New(f.DB, sqlite.New(), outbox.Config{Prefix: f.Tables.Prefix, Lanes: 1, Revisions: true, Logger: slog.New(slog.DiscardHandler)})
	f.OK(err)
	f.OK(box.Check(f.Context())) // as a service does at its start
	f.must2(f.Store.Inspect(f.Context(), f.DB))
	tx, n := f.Begin(), 0
	objectsAfterRounds := func() uint64 {
		for range rounds {
			n++
			_, err := box.Enqueue(f.Context(), tx, outbox.Message{Topic: "t", Type: "t"}, outbox.Message{Topic: "t", Type: "t", Key: "k"})
			f.OK(err)
			f.OK(f.Store.Insert(f.Context(), tx, []dialect.Message{f.message("single")}))
			f.must2(f.Store.Record(f.Context(), tx, "me", strconv.Itoa(n)))
			f.must2(f.Store.(dialect.Reviser).Advance(f.Context(), tx, "me", dialect.Revision{Key: "k", Number: int64(n)}))
		}
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return stats.HeapObjects
	}
	// The rest of the process may grow once, but a leak shows each time.
	before := objectsAfterRounds()
	for range 5 {
		after := objectsAfterRounds()
		if after < before+rounds/2 {
			return
		}
		before = after
	}
	t.Errorf("the transaction keeps objects for each of its %d rounds of calls", n)
}
