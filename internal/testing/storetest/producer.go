package storetest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// testOrder checks that seq follows the order of the batch, even across several
// statements, and that no seq is given twice.
func testOrder(f *Fixture) {
	var want []string
	for _, n := range []int{1, 99, 100, 101, 250, 2500} {
		var messages []dialect.Message
		for i := range n {
			messages = append(messages, Message(fmt.Sprint(len(want)), Key(i%3)))
			want = append(want, messages[i].Topic)
		}
		f.Insert(messages...)
	}
	f.Is("order", f.ReadyTopics(), want)
	f.OK(f.Store.Insert(f.Context(), nil, nil))

	last := f.Seq(want[len(want)-1])
	f.Clear()
	f.Insert(in(1, "next"))
	f.Is("seq rises in an emptied table", f.Seq("next") > last, true)
}

// testDuplicates checks that an id that is ready or scheduled is a duplicate, and that the
// caller can still roll back.
func testDuplicates(f *Fixture) {
	ready, scheduled := Message("ready", ""), Message("scheduled", "")
	scheduled.Delay = time.Hour
	f.Insert(ready, scheduled)
	before, x, y := f.Messages(), Message("x", ""), Message("y", "")
	later := delayed(time.Hour, y)
	for _, batch := range [][]dialect.Message{{ready}, {scheduled}, {x, ready}, {x, y, scheduled}, {x, x}, {later, later}} {
		tx := f.Begin()
		f.HasClass(f.Store.Insert(f.Context(), tx, batch), dialect.Duplicate)
		f.OK(tx.Rollback())
	}
	tx := f.Begin()
	f.OK(f.Store.Insert(f.Context(), tx, []dialect.Message{x, later}))
	f.OK(tx.Rollback())
	f.Is("ready", f.ReadyTopics(), []string{"ready"})
	f.Is("messages after the rollbacks", f.Messages(), before)

	// In other states, an id may be parked any number of times.
	lease := f.Claim(1, "me")
	for range 3 {
		f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: f.Ref("ready"), Attempts: 1, Dead: true}}})
		f.Insert(ready)
	}
	f.Is("parked", f.Parked(), []string{"ready:dead", "ready:dead", "ready:dead", "scheduled:scheduled"})
}

// BenchmarkRevise commits one message per transaction over many keys: without a revision, with
// the next one, and with a given one. Each key has had a revision before. It then measures calls with many messages.
func BenchmarkRevise(b *testing.B, unmigrated func(*testing.B) *Fixture) {
	const keys = 1000
	for _, how := range []string{"Plain", "Next", "Given"} {
		b.Run(how, func(b *testing.B) {
			f := unmigrated(b).withLanes(16)
			f.Migrate()
			commit := func(n int) {
				m := Message("orders", fmt.Sprint("order-", n%keys))
				m.Lane = dialect.LaneOfKey(m.KeyHash.V, f.Tables.Lanes)
				if how == "Plain" {
					f.OK(f.TryInsert(m))
					return
				}
				run := dialect.Run{Key: m.Key.V, KeyHash: m.KeyHash.V, Messages: []int{0}}
				if how == "Given" {
					run.First = int64(n/keys) + 1
				}
				tx, err := f.DB.BeginTx(b.Context(), nil)
				f.OK(err)
				refusal, err := f.Store.(dialect.Reviser).Revise(b.Context(), tx, []dialect.Message{m}, []dialect.Run{run})
				if err = errors.Join(err, tx.Commit()); err != nil || refusal != nil {
					b.Fatalf("Revise returned the refusal %v and the error %v, want neither", refusal, err)
				}
			}
			n := 0
			for ; n < keys; n++ {
				commit(n)
			}
			for ; b.Loop(); n++ {
				commit(n)
			}
		})
	}
	for _, n := range []int{100, 5000} {
		for _, keys := range []int{10, n} {
			for _, given := range []bool{false, true} {
				b.Run(fmt.Sprintf("messages=%d,keys=%d,given=%t", n, keys, given), func(b *testing.B) {
					f := unmigrated(b).withLanes(16)
					f.Migrate()
					benchmarkBulk(b, f, n, keys, given)
				})
			}
		}
	}
}
