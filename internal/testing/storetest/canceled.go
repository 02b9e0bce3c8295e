package storetest

import (
	"context"
	"database/sql"
	"errors"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/inbox"
)

// testContextEnds ends the context of a transaction that the outbox or the inbox commits.
func testContextEnds(f *Fixture) {
	type effect = func(context.Context, *sql.Tx) error
	box := f.Box(f.DB)
	in, err := inbox.New(f.Engine.Dialect, inbox.Config{Schema: f.Tables.Schema, Prefix: f.Tables.Prefix})
	f.OK(err)
	methods := map[string]func(context.Context, effect) error{
		"InTx": func(ctx context.Context, e effect) error { return box.InTx(ctx, nil, e) },
		"Handle": func(ctx context.Context, e effect) error {
			_, err := in.Handle(ctx, f.DB, "me", Random(), e)
			return err
		},
	}
	endings := map[string]func() (context.Context, func()){
		"cancel": func() (context.Context, func()) {
			ctx, cancel := context.WithCancelCause(f.Context())
			return ctx, func() { cancel(errors.New("the client has left")) }
		},
		"deadline": func() (context.Context, func()) { return Deadline(f.Context()) },
	}
	errOwn := errors.New("out of stock")
	statement := f.SQL(`DELETE FROM {done}`)
	// Each step follows the rollback, and its error becomes the effect's.
	steps := map[string]func(*sql.Tx, *sql.Stmt) error{
		"commit": func(*sql.Tx, *sql.Stmt) error { return nil },
		"own":    func(*sql.Tx, *sql.Stmt) error { return errOwn },
		"statement": func(tx *sql.Tx, _ *sql.Stmt) error {
			_, err := box.Enqueue(f.Context(), tx, outbox.Message{Topic: "late", Type: "t"})
			return err
		},
		"prepared": func(_ *sql.Tx, prepared *sql.Stmt) error {
			_ = prepared.Close() // the rollback may not have got that far
			_, err := prepared.ExecContext(f.Context())
			return err
		},
	}
	for method, run := range methods {
		for ending, newContext := range endings {
			for name, step := range steps {
				f.subtest(method+"/"+ending+"/"+name, func(f *Fixture) {
					ctx, end := newContext()
					var returned error
					err := run(ctx, func(ctx context.Context, tx *sql.Tx) error {
						_, err := box.Enqueue(ctx, tx, outbox.Message{Topic: "early", Type: "t"})
						f.OK(err)
						prepared, err := tx.PrepareContext(ctx, statement)
						f.OK(err)
						defer prepared.Close()
						end()
						f.awaitRollback(tx, statement) //nolint:contextcheck // it must outlast ctx
						returned = step(tx, prepared)
						return returned
					})
					f.Is("messages", f.Count(`SELECT COUNT(*) FROM {ready}`), 0)
					if name == "own" {
						f.Is("the effect's own error is unchanged", err == errOwn, true) //nolint:errorlint // it must not be wrapped
						return
					}
					if !errors.Is(err, ctx.Err()) || returned != nil && !errors.Is(err, returned) {
						f.Fatalf("got %v, want it to match %v and the effect's error, %v", err, ctx.Err(), returned)
					}
					if method == "InTx" && name == "commit" {
						failure, _ := errors.AsType[*outbox.Error](err)
						f.Is("ErrTxDone, class", []any{errors.Is(err, sql.ErrTxDone), failure.Class}, []any{true, dialect.Other})
					}
				})
			}
			f.subtest(method+"/"+ending+"/waiting", func(f *Fixture) {
				f.needRowLocks()
				const lock = `UPDATE {lane} SET epoch = epoch WHERE lane = {arg}`
				holder := f.Lock(lock, 1)
				ctx, end := newContext()
				c := f.start(func() (bool, error) {
					return true, run(ctx, func(ctx context.Context, tx *sql.Tx) error {
						_, err := tx.ExecContext(ctx, f.SQL(lock), 1)
						return err
					})
				})
				f.Is("the call waits for the lock", f.waits(c, holder), true)
				end()
				f.OK(holder.Rollback()) // some drivers cannot interrupt a statement
				if err := f.errorOf(c); !errors.Is(err, ctx.Err()) {
					f.Errorf("got %v, want it to match %v", err, ctx.Err())
				}
			})
		}
	}
}

// awaitRollback waits until the end of its context has rolled tx back.
func (f *Fixture) awaitRollback(tx *sql.Tx, statement string) {
	f.Await("the rollback", func() bool {
		_, err := tx.ExecContext(f.Context(), statement)
		return errors.Is(err, sql.ErrTxDone)
	})
}
