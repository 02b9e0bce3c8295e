package sqlite_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

// TestRoundTrip adds texts and sizes that not every engine takes.
func TestRoundTrip(t *testing.T) {
	var messages []dialect.Message
	for _, key := range []string{"a", "a\x00b", "a\x00", strings.Repeat("k", 4096)} {
		messages = append(messages, storetest.WithKey(key))
	}
	messages[0].Topic = "tøpic\x00 "
	messages[1].Payload, messages[2].Payload = bytes.Repeat([]byte{0, 1, '\'', 0x80}, 1<<18), bytes.Repeat([]byte{0xff}, 1<<20+1)
	fresh(t, storetest.Lanes).CheckRoundTrip(messages...)
}

// Inserted and surfaced messages get consecutive seqs, also across statements.
func TestSeqsHaveNoGaps(t *testing.T) {
	f := fresh(t, 1)
	for _, n := range []int{1, 99, 100, 101, 250, 1000} {
		f.Fill(0, n)
	}
	later := f.messages("a", "b")
	later[0].Delay, later[1].Delay = 1, 1
	f.Insert(later...)
	f.Is("surfaced", fmt.Sprint(f.Store.Surface(f.Context(), f.DB, f.Claim(0, owner), 10)), "2 true <nil>")
	f.Is("rows, first and last seq", f.one(`SELECT count(*), min(seq), max(seq) FROM {ready}`), "1553 1 1553")
}

// TestInsertIsNotInterrupted checks that a context never interrupts Insert. SQLite would roll
// back the transaction, and the caller's next statement would commit alone.
func TestInsertIsNotInterrupted(t *testing.T) {
	f := fresh(t, 1)
	f.Exec(`CREATE TABLE orders (n INTEGER)`)
	for round := range 30 {
		tx, err := f.DB.BeginTx(f.Context(), nil)
		f.OK(err)
		f.must2(tx.ExecContext(f.Context(), `INSERT INTO orders VALUES (1)`))
		ctx, cancel := context.WithCancel(f.Context())
		messages := f.messages(make([]string, 300)...)
		done := make(chan struct{})
		go func() {
			defer close(done)
			for range round * 100 { // cancel later in each round
				_ = ctx.Err()
			}
			cancel()
		}()
		err = f.Store.Insert(ctx, tx, messages)
		<-done
		if err != nil && !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		_, next := tx.ExecContext(f.Context(), `INSERT INTO orders VALUES (2)`)
		f.OK(next)
		f.OK(tx.Rollback())
		if n := f.one(`SELECT count(*) FROM orders`); n != "0" {
			t.Fatalf("round %d: %s rows remain after the rollback, want 0; Insert returned %v", round, n, err)
		}
	}
	tx, err := f.DB.BeginTx(f.Context(), nil)
	f.OK(err)
	defer func() { _ = tx.Rollback() }()
	ctx, cancel := context.WithCancel(f.Context())
	cancel()
	if err := f.Store.Insert(ctx, tx, f.messages("k")); !errors.Is(err, context.Canceled) {
		t.Errorf("Insert with a cancelled context returned %v, want context.Canceled", err)
	}
	if _, err := f.Store.Record(ctx, tx, "c", "m"); !errors.Is(err, context.Canceled) {
		t.Errorf("Record with a cancelled context returned %v, want context.Canceled", err)
	}
}

// TestInterruptedTransactionsChangeNothing checks that the store's transactions are atomic
// whenever they are interrupted.
func TestInterruptedTransactionsChangeNothing(t *testing.T) {
	f := fresh(t, 1)
	f.Insert(f.messages(make([]string, 500)...)...)
	lease := f.Claim(0, owner)
	const counts = `SELECT (SELECT count(*) FROM {ready}), (SELECT count(*) FROM {parked}), (SELECT count(*) FROM {done})`
	interrupted, settled := 0, 0
	for round := range 40 {
		rows := storetest.RefsOf(f.ready(0)[:12])
		ctx, cancel := context.WithTimeout(f.Context(), time.Duration(round*round*20)*time.Microsecond)
		ok, err := f.Store.Settle(ctx, f.DB, lease, time.Minute, dialect.Settlement{
			Archive: true, Published: rows[:10],
			Failed: []dialect.Failure{{Ref: rows[10], Attempts: 1}, {Ref: rows[11], Dead: true}},
		})
		cancel()
		before := fmt.Sprint(500-12*settled, 2*settled, 10*settled)
		after := fmt.Sprint(500-12*(settled+1), 2*(settled+1), 10*(settled+1))
		switch got := f.one(counts); {
		case err == nil && ok && got == after:
			settled++
		case err == nil:
			t.Fatalf("round %d: Settle returned %t and the ready, parked and done counts are %s, want true and %s", round, ok, got, after)
		case sqlite.New().Classify(err) != dialect.OutcomeUnknown:
			t.Fatalf("round %d: Settle returned %v of class %v, want an unknown outcome", round, err, sqlite.New().Classify(err))
		case got == after:
			settled++
		case got != before:
			t.Fatalf("round %d: after the error %v the ready, parked and done counts are %s, want %s or %s", round, err, got, before, after)
		}
		if err != nil {
			interrupted++
		}
	}
	if interrupted == 0 {
		t.Error("no settle was interrupted by its timeout, want at least one")
	}
	t.Logf("%d of 40 transactions were interrupted, %d settled", interrupted, settled)
}

// TestRecordDeferred records in deferred transactions, and adds ids that not every engine takes.
func TestRecordDeferred(t *testing.T) {
	f := fresh(t, storetest.Lanes)
	f.DB = openDSN(t, f.DSN+"?_synchronous=OFF&"+patient)
	f.CheckRecord("m", "", "m\x00")
}
