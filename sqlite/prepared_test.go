package sqlite_test

import (
	"runtime"
	"strings"
	"testing"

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
