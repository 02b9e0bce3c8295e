package storetest

import (
	"context"
	"database/sql"
	"slices"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/internal/engines/sqltx"
	"github.com/outbox-suite/outbox/internal/testing/await"
)

// A leak runs a query, and leaves something open.
type leak func(ctx context.Context, tx *sql.Tx, query string) error

var leaks = map[string]leak{
	"Rows": func(ctx context.Context, tx *sql.Tx, query string) error {
		rows, err := tx.QueryContext(ctx, query)
		if err != nil {
			return err
		}
		rows.Next()
		return rows.Err()
	},
	"Row": func(ctx context.Context, tx *sql.Tx, query string) error {
		return tx.QueryRowContext(context.WithoutCancel(ctx), query).Err() // as QueryRow does
	},
	"Statement": func(ctx context.Context, tx *sql.Tx, query string) error {
		statement, err := tx.PrepareContext(ctx, query)
		if err != nil {
			return err
		}
		return statement.QueryRowContext(ctx).Scan(new(int))
	},
}

// CheckOpenRows checks that a message takes effect once although its handler leaves rows or a statement open.
func (f *Fixture) CheckOpenRows() {
	for name, leak := range leaks {
		f.subtest(name+"/Inbox", func(f *Fixture) { f.newLeaker(leak).checkInbox() })
		// There, the consumer must delete its flags after the handler.
		refused := f.Engine.Dialect.Name() == "mysql" && name != "Statement"
		for _, way := range []string{"Handle", "HandleWith", "HandleBatch", "ShareTx"} {
			f.subtest(name+"/"+way, func(f *Fixture) { f.newLeaker(leak).checkConsumer(way, refused) })
		}
	}
	await.True(f, "the connections to return", func() bool { return f.DB.Stats().InUse == 0 })
}

// A leaker has an effect that writes a new record and then leaks.
type leaker struct {
	*Fixture
	leak    leak
	written []string
}

func (f *Fixture) newLeaker(leak leak) *leaker { return &leaker{Fixture: f, leak: leak} }

func (l *leaker) effect(ctx context.Context, tx *sql.Tx) error { return l.effects(ctx, tx, 1) }

func (l *leaker) effects(ctx context.Context, tx *sql.Tx, n int) error {
	for range n {
		id := uuid.NewString()
		l.written = append(l.written, id)
		if _, err := l.Store.Record(ctx, tx, "effect", id); err != nil {
			return err
		}
	}
	return l.leak(ctx, tx, l.SQL(`SELECT a.lane FROM {lane} a, {lane} b, {lane} c`))
}

// committed counts the effects that remain.
func (l *leaker) committed() (n int) {
	for _, id := range l.written {
		found, err := l.Store.Recorded(l.Context(), l.DB, "effect", id)
		l.OK(err)
		if found {
			n++
		}
	}
	return n
}

func (l *leaker) checkInbox() {
	in, err := inbox.New(l.Engine.Dialect, inbox.Config{Schema: l.Tables.Schema, Prefix: l.Tables.Prefix})
	l.OK(err)
	// A driver may behave differently once it has prepared the inbox's statements.
	_, err = in.Handle(l.Context(), l.DB, "me", Random(), func(context.Context, *sql.Tx) error { return nil })
	l.OK(err)
	id := Random()
	for _, want := range []bool{true, false} {
		handled, err := in.Handle(l.Context(), l.DB, "me", id, l.effect)
		l.OK(err)
		l.Is("handled by its id", handled, want)
		handled, err = in.HandleNext(l.Context(), l.DB, "me", id, 1, l.effect)
		l.OK(err)
		l.Is("handled by its revision", handled, want)
	}
	l.Is("effects", l.committed(), 2)
}

func (l *leaker) checkConsumer(way string, refused bool) {
	settings := consumer.Settings{MaxAttempts: 1, Timeout: await.Patience, ShareTx: way == "ShareTx"}
	c := l.Consumer(l.Box(l.DB), consumer.Config{Handlers: settings})
	l.register(c, way)
	ids := l.Receive(c, Random(), 1, 2, 3, 4)
	// A batch checks its trail in another way if its lowest id is a duplicate.
	lowest := slices.Min(uuid.UUIDs(ids).Strings())
	l.OK(sqltx.Run(l.Context(), l.Engine.Dialect, l.DB, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := l.Store.Record(ctx, tx, c.Name(), lowest)
		return err
	}))
	l.OK(c.Run(l.Context()))
	dead := l.DeadReasons(c)
	l.Exec(`DELETE FROM {parked}`)
	if refused {
		l.Says(dead, "left rows open")
		l.Is("effects", l.committed(), 0)
		return
	}
	l.Is("effects and dead messages", []any{l.committed(), dead}, "[3 []]")
}

func (l *leaker) register(c *consumer.Consumer, way string) {
	single := func(ctx context.Context, tx *sql.Tx, _ int) error { return l.effect(ctx, tx) }
	switch way {
	case "HandleWith":
		consumer.HandleWith(c, beginPlainly, Counted, single)
	case "HandleBatch":
		consumer.HandleBatch(c, Counted, func(ctx context.Context, tx *sql.Tx, all []int) error { return l.effects(ctx, tx, len(all)) })
	default:
		consumer.Handle(c, Counted, single)
	}
}

// beginPlainly begins a transaction without the engine's help, as libraries do.
func beginPlainly(ctx context.Context, db *sql.DB, opts *sql.TxOptions) (*sql.Tx, outbox.Tx, error) {
	tx, err := db.BeginTx(ctx, opts)
	return tx, tx, err
}
