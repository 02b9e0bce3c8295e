package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestClassify provokes each kind of error on a server.
func TestClassify(t *testing.T) {
	lock := func(how string) storetest.Cause {
		return storetest.Locked(func(f *storetest.Fixture) error {
			return f.Begin().QueryRowContext(f.Context(), f.SQL(`SELECT id FROM {thing} WHERE id = 1 FOR UPDATE `+how)).Scan(new(int))
		})
	}
	onEach(t, func(_ *testing.T, f *fixture) {
		f.CheckClasses(storetest.Causes{
			dialect.Conflict: {"NoWait": lock("NOWAIT"), "Wait": lock("WAIT 1")},
			dialect.ReadOnly: {"ReadOnly": func(f *storetest.Fixture) error {
				_, err := f.Lock(`SET TRANSACTION READ ONLY`).ExecContext(f.Context(), f.SQL(storetest.LockThing))
				return err
			}},
		})
	})
}

func TestCancelledChangesNothingLater(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) { f.CheckCancelled("") })
}
