package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

// TestStatementsAskForThePrimary checks that statements carry Pgpool-II's NO LOAD BALANCE comment, however the store
// sends them.
func TestStatementsAskForThePrimary(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		ctx, name := t.Context(), storetest.Random()
		db := f.Single("application_name", name)
		marked := func(what string, err error) {
			t.Helper()
			f.OK(err)
			f.Is(what, f.List(`SELECT left(query, 19) FROM pg_stat_activity WHERE application_name = $1`, name), "[/*NO LOAD BALANCE*/]")
		}
		_, err := f.Store.Poll(ctx, db, "me", 9)
		marked("Poll", err)
		_, _, err = f.Store.Pending(ctx, db, "me")
		marked("Pending", err)
		_, err = f.Store.Ready(ctx, db, 1, 0, dialect.Limit{Rows: 9})
		marked("Ready", err)
		marked("Wake", f.Store.(dialect.Waker).Wake(ctx, db))

		session, err := db.Conn(ctx)
		f.OK(err)
		defer session.Close()
		w, err := postgres.New().(dialect.Watcher).Watch(ctx, session)
		f.OK(err)
		f.Await("a look within its time limit", func() bool {
			_, err = w.Look(ctx, []dialect.Tables{f.Tables})
			return postgres.New().Classify(err) != dialect.Transient
		})
		marked("Look", err)
	})
}
