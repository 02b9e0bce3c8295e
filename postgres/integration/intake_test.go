package integration_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// arriving returns a message whose topic and id come from a letter. Later letters have lower ids.
func arriving(letter rune) dialect.Message {
	m := storetest.Message(string(letter), "")
	m.ID = uuid.MustParse(idOfLetter(letter))
	return m
}

func idOfLetter(letter rune) string {
	return fmt.Sprintf("%08x-0000-0000-0000-000000000000", 'z'-letter)
}

// incoming returns a batch with a message for each letter. It moves the named positions from 5 to 6.
func incoming(letters string, positions ...string) optional.Incoming {
	in := optional.Incoming{Receipts: "receipts", Handlers: []string{"prefix", "name"}}
	for _, letter := range letters {
		in.Messages = append(in.Messages, arriving(letter))
	}
	for _, name := range positions {
		in.Swaps = append(in.Swaps, dialect.Swap{Entry: dialect.Entry{Kind: "k", Name: name, Number: 6, Value: name}, Old: 5})
	}
	return in
}

// takeIn returns the results of TakeIn as text.
func (f *fixture) takeIn(in optional.Incoming) string {
	return fmt.Sprint(f.Store.(optional.Intake).TakeIn(f.Context(), f.DB, in))
}

// takeInBehind starts TakeIn, and calls end once it waits for the session pid.
func (f *fixture) takeInBehind(in optional.Incoming, pid any, end func() error) string {
	f.Helper()
	result := make(chan string, 1)
	go func() { result <- f.takeIn(in) }()
	f.Await("a batch that waits or has ended", func() bool {
		return len(result) > 0 || f.Count(`SELECT count(*) FROM pg_stat_activity WHERE $1::int = ANY (pg_blocking_pids(pid))`, pid) > 0
	})
	f.OK(end())
	return <-result
}

func (f *fixture) addPositions() {
	f.Exec(`INSERT INTO {control} VALUES ('k', 'p', 5, ''), ('k', 'q', 5, ''), ('k', 'r', 4, ''), ('other', 'p', 5, ''), ('other', 's', 5, '')`)
}

func (f *fixture) positions() []string {
	return f.List(`SELECT number || value FROM {control} ORDER BY kind, name`)
}

func TestTakeInStoresNewMessagesInOrder(t *testing.T) {
	level.Gate(t, "an ordinary service depends on it")
	onEach(t, func(_ *testing.T, f *fixture) {
		f.Exec(`DROP TABLE {control}`)
		for letter, name := range map[rune]string{'b': "receipts", 'c': "prefix", 'd': "name", 'e': "stranger"} {
			f.Exec(`INSERT INTO {inbox} (consumer, message_id) VALUES ($1, $2)`, name, idOfLetter(letter))
		}
		f.Is("batch", f.takeIn(incoming("abcdfe")), "[true false false false true true] true <nil>")
		f.Is("repeated batch", f.takeIn(incoming("ae")), "[false false] true <nil>")
		f.Is("ready", f.ReadyTopics(), "[a f e]")
	})
}

func TestReceiverStoresInOneStatement(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		type counted struct{} // the receiver also works in the background
		var statements atomic.Int64
		db := sqlhook.Open(f.DB, sqlhook.Hooks{Before: func(s sqlhook.Statement) error {
			if s.Ctx != nil && s.Ctx.Value(counted{}) != nil {
				statements.Add(1)
			}
			return nil
		}})
		defer db.Close()
		box, err := outbox.New(db, engine.Dialect, outbox.Config{Schema: f.Tables.Schema, Prefix: f.Tables.Prefix, Lanes: lanes})
		f.OK(err)
		r, err := receive.New(box, receive.Config{Logger: slog.New(slog.DiscardHandler)})
		f.OK(err)
		store := func(ctx context.Context, letters string) {
			var batch []relay.Message
			for _, m := range incoming(letters).Messages {
				batch = append(batch, relay.Message{Message: outbox.Message{ID: m.ID, Topic: m.Topic, Key: "key", Type: m.Type}})
			}
			f.OK(errors.Join(r.Publish(ctx, batch)...))
		}
		store(t.Context(), "a")
		store(context.WithValue(t.Context(), counted{}, true), "abcb")
		f.Is("statements", statements.Load(), 1)
		f.Is("ready", f.ReadyTopics(), "[a b c]")
		f.OK(r.Close())
	})
}

func TestTakeInWritesTheRowsOfInsert(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		in := incoming("ab")
		in.Messages[0].Payload, in.Messages[1].Payload = nil, []byte{}
		for n := range dialect.MaxList - 2 {
			m := storetest.Message(`"{NULL}', $1\`, fmt.Sprint("ä ", n))
			m.Revision, m.Payload = int64(n), []byte{0, byte(n), 255}
			in.Messages = append(in.Messages, m)
		}
		const rows = `SELECT (to_jsonb(r) - 'seq' - 'created_at' - 'ready_at')::text FROM {ready} AS r ORDER BY seq`
		f.Insert(in.Messages...)
		want := f.List(rows)
		f.Clear()
		f.Is("batch", f.takeIn(in), fmt.Sprint(slices.Repeat([]bool{true}, dialect.MaxList), true, nil))
		f.Is("rows", f.List(rows), want)
	})
}

func TestTakeInMovesAllPositionsOrNothing(t *testing.T) {
	level.Gate(t, "an ordinary service depends on it")
	onEach(t, func(_ *testing.T, f *fixture) {
		f.addPositions()
		for _, names := range [][]string{{"r"}, {"s"}, {"p", "r"}, {"p", "s"}} {
			f.Is(fmt.Sprint("batch after ", names), f.takeIn(incoming("a", names...)), "[] false <nil>")
		}
		delayed := incoming("ab", "p")
		delayed.Messages[1].Delay = time.Hour
		f.Says(f.takeIn(delayed), errors.ErrUnsupported.Error())
		f.Is("positions after the refusals", f.positions(), "[5 5 4 5 5]")

		f.Is("batch", f.takeIn(incoming("a", "p", "q")), "[true] true <nil>")
		f.Exec(`UPDATE {control} SET number = 5 WHERE name = 'r'`)
		f.Is("batch of duplicates", f.takeIn(incoming("a", "r")), "[false] true <nil>")
		f.Is("positions", f.positions(), "[6p 6q 6r 5 5]")
		f.Is("ready", f.ReadyTopics(), "[a]")
	})
}

func TestTakeInWaitsForAPosition(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		for _, c := range []struct {
			change            string
			end               func(*sql.Tx) error
			result, positions string
		}{
			{"number = 7", (*sql.Tx).Commit, "[] false <nil>", "[5 7 4 5 5]"},
			{"value = 'x'", (*sql.Tx).Commit, "[] false <nil>", "[5 5x 4 5 5]"},
			{"number = 8", (*sql.Tx).Rollback, "[true] true <nil>", "[6p 6q 4 5 5]"},
		} {
			f.Exec(`DELETE FROM {control}`)
			f.addPositions()
			tx, pid := f.begin()
			f.ExecIn(tx, `UPDATE {control} SET `+c.change+` WHERE name = 'q'`)
			f.Is("batch behind "+c.change, f.takeInBehind(incoming("a", "p", "q"), pid, func() error { return c.end(tx) }), c.result)
			f.Is("positions behind "+c.change, f.positions(), c.positions)
		}
	})
}

// Another receiver has the receipt of b, which comes between those of c and a. It must still be able to take that of a,
// and c must not get its seq before theirs.
func TestTakeInWaitsForAnotherReceiver(t *testing.T) {
	for _, level := range []string{"default", "serializable"} {
		t.Run(level, func(t *testing.T) {
			onEach(t, func(t *testing.T, f *fixture) {
				if level != "default" {
					f.DB = f.Single("default_transaction_isolation", level)
					f.DB.SetMaxOpenConns(3)
					f.Inspect()
				}
				const record = `INSERT INTO {inbox} (consumer, message_id) VALUES ('receipts', $1)`
				tx, pid := f.begin()
				f.ExecIn(tx, record, idOfLetter('b'))
				got := f.takeInBehind(incoming("abc"), pid, func() error {
					f.ExecIn(tx, record, idOfLetter('a'))
					f.OK(f.Store.Insert(t.Context(), tx, incoming("ab").Messages))
					return tx.Commit()
				})
				f.Is("batch", got, "[false false true] true <nil>")
				f.Is("ready", f.ReadyTopics(), "[a b c]")
			})
		})
	}
}
