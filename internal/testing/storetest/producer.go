package storetest

import (
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// testOrder checks that seq follows the order of the batch, even across several
// statements.
func testOrder(f *Fixture) {
	var messages []dialect.Message
	var want []string
	for i := range 2500 {
		m := Message(fmt.Sprint(i), Key(i%3))
		want = append(want, m.Topic)
		messages = append(messages, m)
	}
	f.Insert(messages...)
	f.Is("order", f.ReadyTopics(), want)
	f.OK(f.Store.Insert(f.Context(), nil, nil))
}

// testDuplicates checks that an id that is ready or scheduled is a duplicate, and that the
// caller can still roll back.
func testDuplicates(f *Fixture) {
	ready, scheduled := Message("ready", ""), Message("scheduled", "")
	scheduled.Delay = time.Hour
	f.Insert(ready, scheduled)
	for _, batch := range [][]dialect.Message{{ready}, {scheduled}, {Message("x", ""), ready}, {Message("x", ""), Message("y", ""), scheduled}} {
		tx := f.Begin()
		err := f.Store.Insert(f.Context(), tx, batch)
		if got := f.Engine.Dialect.Classify(err); got != dialect.Duplicate {
			f.Errorf("%v is %v", err, got)
		}
		f.OK(tx.Rollback())
	}
	f.Is("ready", f.ReadyTopics(), []string{"ready"})

	// In other states, an id may be parked any number of times.
	lease := f.Claim(1, "me")
	for range 3 {
		f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: f.Ref("ready"), Attempts: 1, Dead: true}}})
		f.Insert(ready)
	}
	f.Is("parked", f.Parked(), []string{"ready:dead", "ready:dead", "ready:dead", "scheduled:scheduled"})
}
