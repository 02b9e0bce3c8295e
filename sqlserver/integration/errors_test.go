package integration_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlserver"
)

// TestServerErrors provokes errors on a server.
func TestServerErrors(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`CREATE TABLE {schema}.[thing] (id int NOT NULL PRIMARY KEY, n int NOT NULL CHECK (n > 0))`)
		f.Exec(`INSERT INTO {schema}.[thing] (id, n) VALUES (1, 1), (2, 2)`)
		run := func(text string) error {
			_, err := f.DB.ExecContext(t.Context(), f.SQL(text))
			return err
		}
		for text, want := range map[string]dialect.Class{
			`INSERT INTO {schema}.[thing] (id, n) VALUES (1, 1)`: dialect.Duplicate,
			`INSERT INTO {schema}.[thing] (id, n) VALUES (3, 0)`: dialect.Other,
			`SELECT 1 FROM {schema}.[nothing]`:                   dialect.Missing,
			`SELECT nothing FROM {schema}.[thing]`:               dialect.Missing,
			`SELECT id FROM {schema}.[thing] WITH (INDEX (x))`:   dialect.Missing,
			`SELEC`: dialect.Other,
		} {
			if got := sqlserver.New().Classify(run(text)); got != want {
				t.Errorf("%s: %v, want %v", text, got, want)
			}
		}
		// A lock timeout and a deadlock.
		a, b := f.Begin(), f.Begin()
		update := func(tx *sql.Tx, id int) error {
			_, err := tx.ExecContext(context.WithoutCancel(t.Context()), f.SQL(`UPDATE {schema}.[thing] SET n = n + 1 WHERE id = @p1`), id)
			return err
		}
		f.OK(update(a, 1))
		f.OK(update(b, 2))
		done := make(chan error, 1)
		go func() {
			err := update(b, 1)
			_ = b.Rollback()
			done <- err
		}()
		f.blocked(1)
		err := update(a, 2)
		_ = a.Rollback()
		f.Is("deadlock", sqlserver.New().Classify(errors.Join(err, <-done)), dialect.Conflict)
		f.OK(update(f.Begin(), 1))
		f.Is("lock timeout", sqlserver.New().Classify(run(`SET LOCK_TIMEOUT 1; UPDATE {schema}.[thing] SET n = 9`)), dialect.Conflict)
		ctx, expire := storetest.Deadline(t.Context())
		go func() {
			_, err := f.DB.ExecContext(ctx, f.SQL(`SET LOCK_TIMEOUT 600000; UPDATE {schema}.[thing] SET n = 9`))
			done <- err
		}()
		f.blocked(1)
		expire()
		f.Is("deadline", sqlserver.New().Classify(<-done), dialect.OutcomeUnknown)
	})
}

// TestCancelledChangesNothingLater cancels each write while it waits for the lane, and
// finds no lock left behind.
func TestCancelledChangesNothingLater(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		lease := f.PrepareWrites()
		for name, write := range map[string]func(ctx context.Context) error{
			"Extend": func(ctx context.Context) error {
				_, err := f.Store.Extend(ctx, f.DB, lease, 2*time.Hour)
				return err
			},
			"Release": func(ctx context.Context) error { return f.Store.Release(ctx, f.DB, lease) },
			"Settle": func(ctx context.Context) error {
				_, err := f.Store.Settle(ctx, f.DB, lease, time.Hour, dialect.Settlement{Published: f.Refs(storetest.Key(0) + ".ready")})
				return err
			},
			"Discard": func(ctx context.Context) error {
				_, err := f.Store.Discard(ctx, f.DB, dialect.Filter{All: true}, 9)
				return err
			},
		} {
			t.Run(name, func(t *testing.T) {
				f := f.in(t)
				before := f.State()
				holder := f.Begin()
				_, err := holder.ExecContext(f.Context(), f.SQL(`UPDATE {lane} SET epoch = epoch WHERE lane = 1`))
				f.OK(err)
				ctx, cancel := context.WithCancel(t.Context())
				done := make(chan error, 1)
				go func() { done <- write(ctx) }()
				f.blocked(1)
				cancel()
				f.Is("class", sqlserver.New().Classify(<-done), dialect.OutcomeUnknown)
				f.OK(holder.Rollback())
				f.Await("no locks left", func() bool {
					return f.Count(`SELECT COUNT(*) FROM sys.dm_tran_locks AS k WHERE k.resource_database_id = DB_ID() AND k.resource_type = 'KEY'`) == 0
				})
				f.Is("state", f.State(), before)
			})
		}
	})
}
