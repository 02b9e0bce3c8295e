package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestClassify provokes each kind of error on a server.
func TestClassify(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		f.CheckClasses(storetest.Causes{
			dialect.Missing: {"NoIndex": storetest.Runs(`SELECT id FROM {thing} WITH (INDEX (x))`)},
			// The extra DSN option gives this case its own pool, so that the setting affects no other case.
			dialect.Conflict: {"LockTimeout": storetest.Locked(storetest.Runs(`SET LOCK_TIMEOUT 1; `+storetest.LockThing, "app name", "impatient"))},
		})
	})
}

func TestCancelledChangesNothingLater(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		f.CheckCancelled(`SELECT COUNT(*) FROM sys.dm_tran_locks AS k WHERE k.resource_database_id = DB_ID() AND k.resource_type = 'KEY'`)
	})
}
