//go:build unix

package drivers_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/pgbouncer"
	"github.com/outbox-suite/outbox/internal/testing/pgtest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

// TestPooler runs everything through PgBouncer from several connections, in the modes that do
// not cache prepared statements.
func TestPooler(t *testing.T) {
	onEach(t, func(t *testing.T, f *storetest.Fixture) {
		dsn := pgbouncer.Start(t, f.DSN)
		for mode, dsn := range map[string]string{
			"exec":           dsns.With(dsn, "default_query_exec_mode", "exec"),
			"cache_describe": dsns.With(dsn, "default_query_exec_mode", "cache_describe"),
			"pq":             dsns.With(dsn, "binary_parameters", "yes") + "#pq",
			"pgdriver":       dsn + "#pgdriver",
		} {
			t.Run(mode, func(t *testing.T) {
				g := pgtest.New(t, dsn)
				g.Migrate()
				pgtest.Everything(g)
				g.Clear()
				var wg sync.WaitGroup
				for lane := range storetest.Lanes {
					wg.Go(func() {
						ctx := g.Context()
						for range 20 {
							m := storetest.Message("x", "")
							m.Lane = lane
							if err := g.TryInsert(m, again(m)); err != nil {
								t.Error(err)
								return
							}
							epoch, ok, err := g.Store.Claim(ctx, g.DB, lane, "me", time.Hour)
							if err != nil || !ok {
								t.Error(ok, err)
								return
							}
							rows, err := g.Store.Ready(ctx, g.DB, lane, 0, dialect.Limit{Rows: 10})
							if err != nil || len(rows) != 2 {
								t.Error(len(rows), err)
								return
							}
							lease := dialect.Lease{Lane: lane, Owner: "me", Epoch: epoch}
							ok, err = g.Store.Settle(ctx, g.DB, lease, time.Hour, dialect.Settlement{
								Archive: true, Published: []dialect.Ref{rows[0].Ref()}, Failed: []dialect.Failure{{Ref: rows[1].Ref(), Attempts: 1, Dead: true}},
							})
							if err != nil || !ok {
								t.Error(ok, err)
								return
							}
						}
					})
				}
				wg.Wait()
				g.Is("done, dead", []int64{g.Count(`SELECT count(*) FROM {done}`), g.Count(`SELECT count(*) FROM {parked}`)}, []int64{80, 80})
			})
		}
	})
}

// TestPoolerHint checks that the error names the remedy when a pooler mixes up prepared statements.
func TestPoolerHint(t *testing.T) {
	onEach(t, func(t *testing.T, f *storetest.Fixture) {
		db := f.Open(dsns.With(pgbouncer.Start(t, f.DSN), "default_query_exec_mode", "cache_statement"))
		// The pooler moves sessions between clients that use the same names for prepared statements. Old
		// versions of PgBouncer do not track prepared statements.
		var mu sync.Mutex
		var hinted error
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for range 50 {
					if _, err := f.Store.Poll(context.WithoutCancel(t.Context()), db, "me", 1); err != nil {
						mu.Lock()
						hinted = err
						mu.Unlock()
						return
					}
				}
			})
		}
		wg.Wait()
		if hinted == nil {
			t.Skip("this version of PgBouncer keeps prepared statements apart")
		}
		if pg := new(pgconn.PgError); !errors.As(hinted, &pg) || !strings.Contains(hinted.Error(), "default_query_exec_mode=exec") {
			t.Errorf("the error names no remedy: %v", hinted)
		}
		if got := postgres.New().Classify(hinted); got != dialect.Transient {
			t.Errorf("Classify(%v) = %v, want Transient", hinted, got)
		}
	})
}

// A watch must not leave its short timeouts on a session, because a pooler would pass that session to the application.
func TestWatchLeavesPooledSessionsAlone(t *testing.T) {
	onEach(t, func(t *testing.T, f *storetest.Fixture) {
		ctx := f.Context()
		session, err := f.Open(dsns.With(pgbouncer.Start(t, f.DSN), "default_query_exec_mode", "exec")).Conn(ctx)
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

func TestStalePlansBehindPooler(t *testing.T) {
	onEach(t, func(t *testing.T, f *storetest.Fixture) {
		dsn := pgbouncer.Start(t, f.DSN)
		for name, option := range map[string]string{"pgx": "", "pq": "&binary_parameters=yes#pq", "pgdriver": "#pgdriver"} {
			t.Run(name, func(t *testing.T) {
				g := pgtest.New(t, dsn+option) // a single client keeps its session, so it may prepare statements
				g.Migrate()
				pgtest.CheckStalePlans(g, pgtest.Past{})
			})
		}
	})
}
