package integration_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/oracle"
)

// TestClassify provokes each kind of error on a server.
func TestClassify(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`CREATE TABLE {schema}.thing (id NUMBER PRIMARY KEY, n NUMBER CHECK (n > 0))`)
		for i := range 2 {
			f.Exec(fmt.Sprintf(`INSERT INTO {schema}.thing VALUES (%d, 1)`, i+1))
		}
		run := func(ctx context.Context, text string) error {
			_, err := f.DB.ExecContext(ctx, f.SQL(text))
			return err
		}
		locked := func(t *testing.T) *fixture {
			g := f.in(t)
			_, err := g.Begin().ExecContext(t.Context(), f.SQL(`UPDATE {schema}.thing SET n = 5 WHERE id = 1`))
			f.OK(err)
			return g
		}
		read := func(t *testing.T, text string) error {
			var n int
			return f.in(t).Begin().QueryRowContext(t.Context(), f.SQL(text)).Scan(&n)
		}
		for name, c := range map[string]struct {
			make func(t *testing.T) error
			want dialect.Class
		}{
			"Syntax":    {func(t *testing.T) error { return run(t.Context(), `SELEC`) }, dialect.Other},
			"Check":     {func(t *testing.T) error { return run(t.Context(), `INSERT INTO {schema}.thing VALUES (3, 0)`) }, dialect.Other},
			"Duplicate": {func(t *testing.T) error { return run(t.Context(), `INSERT INTO {schema}.thing VALUES (1, 1)`) }, dialect.Duplicate},
			"NoTable":   {func(t *testing.T) error { return read(t, `SELECT 1 FROM {schema}.nothing`) }, dialect.Missing},
			"NoColumn":  {func(t *testing.T) error { return read(t, `SELECT nothing FROM {schema}.thing`) }, dialect.Missing},
			"ReadOnly": {func(t *testing.T) error {
				tx := f.in(t).Begin()
				_, err := tx.ExecContext(t.Context(), `SET TRANSACTION READ ONLY`)
				f.OK(err)
				_, err = tx.ExecContext(t.Context(), f.SQL(`DELETE FROM {schema}.thing`))
				return err
			}, dialect.ReadOnly},
			"NoWait": {func(t *testing.T) error {
				locked(t)
				return read(t, `SELECT id FROM {schema}.thing WHERE id = 1 FOR UPDATE NOWAIT`)
			}, dialect.Conflict},
			"Wait": {func(t *testing.T) error {
				locked(t)
				return read(t, `SELECT id FROM {schema}.thing WHERE id = 1 FOR UPDATE WAIT 1`)
			}, dialect.Conflict},
			"Cancelled": {func(t *testing.T) error {
				g := locked(t)
				ctx, expire := storetest.Deadline(t.Context())
				done := make(chan error, 1)
				go func() { done <- run(ctx, `UPDATE {schema}.thing SET n = 6 WHERE id = 1`) }()
				g.blocked(1)
				expire()
				return <-done
			}, dialect.OutcomeUnknown},
			"Password": {func(t *testing.T) error {
				return f.in(t).open(withUser(f.DSN, "nobody"+storetest.Random(), "wrong")).PingContext(t.Context())
			}, dialect.Other},
		} {
			t.Run(name, func(t *testing.T) {
				err := c.make(t)
				if got := oracle.New().Classify(err); got != c.want {
					t.Errorf("%v (%T) is %v, want %v", err, err, got, c.want)
				}
			})
		}
	})
}

// TestRecordKeepsTheTransaction checks that a transaction stays usable after a duplicate.
func TestRecordKeepsTheTransaction(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		tx := f.Begin()
		for _, want := range []string{"true", "false"} {
			f.OK(f.Store.Insert(t.Context(), tx, []dialect.Message{storetest.Message("effect", "")}))
			fresh, err := f.Store.Record(t.Context(), tx, "c", "m")
			f.OK(err)
			f.Is("fresh", fresh, want)
		}
		f.OK(tx.Commit())
		f.Is("effects", len(f.ReadyTopics()), 2)
	})
}

// TestCancelledChangesNothingLater cancels each write while it waits for the lane.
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
				_, err := holder.ExecContext(t.Context(), f.SQL(`SELECT lane FROM {lane} WHERE lane = 1 FOR UPDATE`))
				f.OK(err)
				ctx, cancel := context.WithCancel(t.Context())
				done := make(chan error, 1)
				go func() { done <- write(ctx) }()
				f.blocked(1)
				cancel()
				f.Is("class", oracle.New().Classify(<-done), dialect.OutcomeUnknown)
				f.OK(holder.Rollback())
				f.Is("state", f.State(), before)
			})
		}
	})
}
