package postgres_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/postgres"
)

// A pooler would hand a watch's short timeouts to the application.
func TestWatchLeavesPooledSessionsAlone(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		ctx := f.Context()
		session, err := f.Open(with(pooled(t, f.DSN), "default_query_exec_mode", "exec")).Conn(ctx)
		if err != nil {
			t.Fatal(err)
		}
		defer session.Close()
		w, err := postgres.New().(dialect.Watcher).Watch(ctx, session)
		if err != nil {
			t.Fatal(err)
		}
		f.Await("a look within its time limit", func() bool {
			if _, err = w.Look(ctx, []dialect.Tables{f.Tables}); err != nil {
				t.Log(err)
			}
			return err == nil
		})
		var timeout string
		err = session.QueryRowContext(ctx, "SHOW lock_timeout").Scan(&timeout)
		if err != nil || timeout != "0" {
			t.Errorf("lock_timeout = %q, %v; want 0", timeout, err)
		}
	})
}
