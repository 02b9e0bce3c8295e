package storetest

import (
	"context"
	"database/sql"
	"errors"
	"strings"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/relay"
)

// endings returns the ways in which statements end a transaction by verb: alone, and followed by a new one.
func (f *Fixture) endings(verb string) [][]string {
	switch f.Engine.Dialect.Name() {
	case "oracle": // each statement begins a transaction
		return [][]string{{verb}}
	case "sqlserver":
		return [][]string{{verb}, {verb, "BEGIN TRANSACTION"}}
	}
	return [][]string{{verb}, {verb, "BEGIN"}}
}

// runAll runs statements in tx. It joins them for the driver that refuses statements between transactions.
func (f *Fixture) runAll(ctx context.Context, tx *sql.Tx, statements []string) error {
	if f.Engine.Dialect.Name() == "sqlserver" {
		statements = []string{strings.Join(statements, ";\n")}
	}
	for _, statement := range statements {
		if _, err := tx.ExecContext(ctx, statement); err != nil {
			f.Errorf("%s: %v", statement, err)
			return err
		}
	}
	return nil
}

func testHiddenCommit(f *Fixture) {
	for _, statements := range f.endings("COMMIT") {
		f.CheckEarlyCommit(func(ctx context.Context, tx *sql.Tx) error { return f.runAll(ctx, tx, statements) })

		// After a timeout, the transaction answers no question.
		c := f.Consumer(f.Box(f.DB), consumer.Config{})
		ctx, cancel := context.WithCancel(f.Context())
		consumer.Handle(c, Counted, func(ctx context.Context, tx *sql.Tx, _ int) error {
			err := f.runAll(ctx, tx, statements)
			cancel()
			return errors.Join(err, ctx.Err())
		})
		m := outbox.Message{ID: uuid.New(), Type: Counted.Type, Payload: []byte("1")}
		f.Says(c.Publish(ctx, []relay.Message{{Message: m}}), "committed before the handler had finished")
	}
}

// CheckHiddenRollback checks that no message passes as handled after a statement has rolled its transaction back.
func (f *Fixture) CheckHiddenRollback() {
	in, err := inbox.New(f.Engine.Dialect, inbox.Config{Schema: f.Tables.Schema, Prefix: f.Tables.Prefix})
	f.OK(err)
	for _, statements := range f.endings("ROLLBACK") {
		what := strings.Join(statements, ", ")
		rollBack := func(ctx context.Context, tx *sql.Tx) error { return f.runAll(ctx, tx, statements) }
		succeed := func(context.Context, *sql.Tx) error { return nil }

		for _, size := range []int{1, 3} {
			c := f.Consumer(f.Box(f.DB), consumer.Config{Handlers: consumer.Settings{MaxAttempts: 1}})
			consumer.HandleBatch(c, Counted, func(ctx context.Context, tx *sql.Tx, _ []int) error { return rollBack(ctx, tx) })
			f.Receive(c, Random(), []int{1, 2, 3}[:size]...)
			ctx, cancel := context.WithTimeout(f.Context(), await.Patience) // an unnoticed rollback repeats for ever
			f.OK(errors.Join(c.Run(ctx), ctx.Err()))
			cancel()
			f.Is(what+": done messages", f.Count(`SELECT COUNT(*) FROM {done}`), 0)
			for _, reason := range f.DeadReasons(c) {
				f.Says(reason, "rolled back")
			}
		}

		type effect = func(context.Context, *sql.Tx) error
		for name, handle := range map[string]func(effect) (bool, error){
			"Handle":     func(e effect) (bool, error) { return in.Handle(f.Context(), f.DB, "me", what, e) },
			"HandleNext": func(e effect) (bool, error) { return in.HandleNext(f.Context(), f.DB, "me", what, 1, e) },
		} {
			handled, err := handle(rollBack)
			f.Is(what+": "+name+" has handled, and has failed", []bool{handled, err != nil}, "[false true]")
			handled, err = handle(succeed)
			f.OK(err)
			f.Is(what+": "+name+" has handled the redelivery", handled, true)
		}
	}
}
