package integration_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestRoundTrips counts the calls that go-ora makes for a batch. The manual's page on Oracle has these figures.
func TestRoundTrips(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	server := standIn(t)
	f := unmigrated(t, server.DSN())
	f.Migrate()
	lease := f.Claim(1, "me")
	count := func(do func()) int {
		before := server.RoundTrips()
		do()
		return server.RoundTrips() - before
	}
	const read, settle = 10, 11
	for name, c := range map[string]struct {
		messages int
		sizes    []int // of the payloads, in turn
		insert   int
	}{
		"Small":       {1, []int{2000}, 2},
		"Large":       {1, []int{2001}, 5},
		"Huge":        {1, []int{1 << 20}, 5},
		"ManySmall":   {100, []int{2000}, 2},
		"ManyLarge":   {100, []int{3000}, 203},
		"Alternating": {100, []int{1000, 3000}, 350},
	} {
		t.Run(name, func(t *testing.T) {
			f := f.in(t)
			messages := make([]dialect.Message, c.messages)
			for i := range messages {
				messages[i] = storetest.Message("t", storetest.Key(0))
				messages[i].Payload = bytes.Repeat([]byte{byte(i)}, c.sizes[i%len(c.sizes)])
			}
			tx := f.Begin()
			f.Is("round trips to insert", count(func() { f.OK(f.Store.Insert(t.Context(), tx, messages)) }), c.insert)
			f.OK(tx.Commit())

			var rows []dialect.Row
			f.Is("round trips to read", count(func() { rows = f.Ready(1, 0, dialect.Limit{Rows: 100}) }), read)
			f.Is("rows", len(rows), len(messages))
			for i, row := range rows {
				f.Is("the message is intact", storetest.Same(row.Message, messages[i]), true)
			}
			published := dialect.Settlement{Archive: true, Published: storetest.RefsOf(rows)}
			f.Is("round trips to settle", count(func() {
				held, err := f.Store.Settle(t.Context(), f.DB, lease, time.Hour, published)
				f.OK(err)
				f.Is("the lease is held", held, true)
			}), settle)
		})
	}
}
