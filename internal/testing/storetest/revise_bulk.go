package storetest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
)

// revising returns the outbox with revisions.
func (f *Fixture) revising() *outbox.Outbox {
	box, err := outbox.New(f.DB, f.Engine.Dialect, outbox.Config{Schema: f.Tables.Schema, Prefix: f.Tables.Prefix, Lanes: f.Tables.Lanes, Revisions: true})
	f.OK(err)
	return box
}

// bulk returns n messages that take turns among some keys. It counts them in last, and gives them those revisions if asked.
func bulk(n, keys int, last map[string]int64, given bool) []outbox.Message {
	messages := make([]outbox.Message, n)
	for i := range messages {
		m := outbox.Message{Topic: "orders", Type: "placed", Key: fmt.Sprint("order-", i%keys), ContentType: "text/plain", Payload: make([]byte, 200)}
		last[m.Key]++
		if given {
			m.Revision = last[m.Key]
		}
		messages[i] = m
	}
	return messages
}

// testReviseMany checks the revisions, the order and the statements of calls with many keys, and that a refusal changes nothing.
func testReviseMany(f *Fixture) {
	const keys, n = 1050, 1100
	var statements atomic.Int64
	hooked := *f
	hooked.DB = sqlhook.Open(f.Open(f.DSN), sqlhook.Hooks{After: func(_ sqlhook.Statement, err error) error { // Before also sees the tries that a driver skips
		statements.Add(1)
		return err
	}})
	defer hooked.DB.Close()
	box, tx := hooked.revising(), hooked.Begin()
	last, counted := make(map[string]int64), make(map[string]int64)
	var want []int64
	enqueue := func(messages []outbox.Message) {
		f.Helper()
		statements.Store(0)
		_, err := box.Enqueue(f.Context(), tx, messages...)
		f.OK(err)
		if got := statements.Load(); got > n/30 {
			f.Errorf("%d messages took %d statements, want a few for each hundred", len(messages), got)
		}
		for _, m := range messages {
			counted[m.Key]++
			want = append(want, counted[m.Key])
		}
	}
	enqueue(bulk(keys/2, keys/2, last, false))
	messages := bulk(n, keys, last, true)
	messages[7].Revision = 0
	for _, i := range []int{keys / 4, keys / 3, keys - 1} { // old keys and a new one, with one message each
		wrong := slices.Clone(messages)
		wrong[i].Revision++
		_, err := box.Enqueue(f.Context(), tx, wrong...)
		refusal, _ := errors.AsType[*outbox.RevisionError](err)
		f.Is("the refusal", refusal, &outbox.RevisionError{Index: i, Key: wrong[i].Key, Expected: messages[i].Revision, Given: wrong[i].Revision})
	}
	enqueue(messages)
	enqueue(bulk(n, keys, last, false))
	odd := bulk(9, 9, last, true)
	for i, key := range []string{"", "Order-1", "order-1 ", `"\\ü`, strings.Repeat("k", 255), "1", "01", "1.0", "order-"} {
		odd[i].Key, odd[i].EmptyKey, odd[i].Revision = key, key == "", 1
	}
	enqueue(odd)
	for i := range odd {
		odd[i].Revision = 2
	}
	enqueue(odd)
	f.OK(tx.Commit())
	f.Is("revisions", f.List(`SELECT revision FROM {ready} ORDER BY seq`), want)
}

// testReviseManyRaced checks that producers of overlapping keys, old and new, do not deadlock.
func testReviseManyRaced(f *Fixture) {
	const producers, rounds, step = 4, 5, 12
	box := f.revising()
	var calls []*call
	for p := range producers {
		calls = append(calls, f.start(func() (_ bool, err error) {
			for round := 1; round <= rounds && err == nil; round++ {
				messages := bulk(round*step, round*step, make(map[string]int64), false)
				if p%2 == 1 {
					slices.Reverse(messages)
				}
				err = box.InTx(f.Context(), &sql.TxOptions{Isolation: f.Engine.Isolation}, func(ctx context.Context, tx *sql.Tx) error {
					_, err := box.Enqueue(ctx, tx, messages...)
					return err
				})
			}
			return true, err
		}))
	}
	for _, c := range calls {
		f.OK(f.errorOf(c))
	}
	const all = producers * step * rounds * (rounds + 1) / 2
	f.Is("distinct revisions", f.Count(`SELECT COUNT(*) FROM (SELECT DISTINCT key_hash, revision FROM {ready}) r`), all)
	f.Is("the keys' last revisions", f.Count(`SELECT SUM(revision) FROM {revision}`), all)
}

// benchmarkBulk compares an Enqueue of n messages with revisions to a plain INSERT of as many rows. Both roll back.
func benchmarkBulk(b *testing.B, f *Fixture, n, keys int, given bool) {
	b.Helper()
	ctx, box, last := b.Context(), f.revising(), make(map[string]int64)
	tx := f.Begin()
	_, err := box.Enqueue(ctx, tx, bulk(keys, keys, last, false)...)
	f.OK(err)
	f.OK(tx.Commit())
	messages, rows := bulk(n, keys, last, given), make([]dialect.Message, n)
	for i, m := range messages {
		rows[i] = Message(m.Topic, m.Key)
		rows[i].Lane, rows[i].Payload = dialect.LaneOfKey(rows[i].KeyHash.V, f.Tables.Lanes), m.Payload
	}
	timed := func(write func(dialect.Tx) error) time.Duration {
		tx, began := f.Begin(), time.Now()
		f.OK(write(tx))
		took := time.Since(began)
		f.OK(tx.Rollback())
		return took
	}
	plain, revised := time.Hour, time.Hour
	for b.Loop() {
		plain = min(plain, timed(func(tx dialect.Tx) error { return f.Store.Insert(ctx, tx, rows) }))
		revised = min(revised, timed(func(tx dialect.Tx) error {
			_, err := box.Enqueue(ctx, tx, messages...)
			return err
		}))
	}
	b.ReportMetric(float64(revised)/float64(plain), "inserts/op")
	b.ReportMetric(float64(revised)/float64(n), "ns/message")
}
