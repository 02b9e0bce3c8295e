package integration_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestBatchBothWays reads batches from the driver's buffer and through database/sql. They must
// be equal, and payloads must not overlap in memory.
func TestBatchBothWays(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		var messages []dialect.Message
		blocked, other := storetest.Key(0), storetest.Key(1)
		for i := range 600 {
			m := storetest.Message(fmt.Sprint(i), []string{blocked, other, ""}[i%3])
			m.Type = fmt.Sprint("type ", i%100) // more distinct types than a batch usually has
			if size := []int{-1, 0, 1, 7, 200, 1023, 1024, 1025, 5000}[i%9]; size < 0 {
				m.Payload = nil
			} else {
				m.Payload = bytes.Repeat([]byte{byte(i)}, size)
			}
			m.Replay, m.Revision = i%4, int64(i%5)
			messages = append(messages, m)
		}
		f.Insert(messages...)
		lease := f.Claim(1, "me")
		f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{
			{Ref: f.Ref("0"), Attempts: 3, Blocking: true},
			{Ref: f.Ref("2"), Attempts: 1, Reason: "no"},
		}})
		boxed := f.Open(with(f.DSN, "default_query_exec_mode", "simple_protocol"))

		read := func(db dialect.DB) (ready, due []dialect.Row) {
			ready, err := f.Store.Ready(t.Context(), db, 1, 0, dialect.Limit{Rows: 500})
			f.OK(err)
			due, err = f.Store.Due(t.Context(), db, 1, dialect.Limit{Rows: 500})
			f.OK(err)
			for _, list := range [][]dialect.Row{ready, due} {
				for i := range list {
					list[i].Age, list[i].Overdue = 0, min(list[i].Overdue, 1)
				}
			}
			return ready, due
		}
		ready, due := read(f.DB)
		readyBoxed, dueBoxed := read(boxed)
		f.Is("ready rows", len(ready), 500)
		f.Is("rows that are due", len(due), 2)
		f.Is("ready rows through database/sql", fmt.Sprintf("%+v", readyBoxed), fmt.Sprintf("%+v", ready))
		f.Is("rows that are due, through database/sql", fmt.Sprintf("%+v", dueBoxed), fmt.Sprintf("%+v", due))
		for _, r := range due {
			if r.Pos == 0 || r.Attempts == 0 || r.Lane != 1 {
				t.Errorf("a due row came back as %+v, want its position, attempts and lane", r)
			}
		}

		for i := range ready {
			_ = append(ready[i].Payload, "somebody else's"...)
		}
		want := slices.Delete(slices.Clone(messages), 0, 1)
		want = slices.Delete(want, 1, 2)
		for i, r := range ready {
			if r.Blocked != (r.Key.V == blocked) {
				t.Fatalf("message %s: blocked is %t, want %t", r.Topic, r.Blocked, !r.Blocked)
			}
			if r.Blocked {
				want[i].Payload = nil
			}
			if !storetest.Same(r.Message, want[i]) {
				t.Fatalf("message %s was read as %+v, want %+v", r.Topic, r.Message, want[i])
			}
		}
	})
}

// TestReadyWithOneLargeRow reads a row that exceeds its share of the bytes.
func TestReadyWithOneLargeRow(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`INSERT INTO {ready} (lane, id, topic, type, payload)
			SELECT 1, {uuid}, 't', 'y', repeat('x', n)::bytea FROM unnest('{8, 98, 8}'::int[]) AS n`)
		for limit, want := range map[int64][]int{10: {10}, 110: {10, 100}, 111: {10, 100, 10}, 301: {10, 100, 10}} {
			f.Bind() // a new store has seen no large row
			for range 2 {
				rows := f.Ready(1, 0, dialect.Limit{Rows: 3, Bytes: limit})
				var sizes []int
				for _, r := range rows {
					sizes = append(sizes, len(r.Headers)+len(r.Payload))
				}
				f.Is(fmt.Sprint("sizes within ", limit), sizes, want)
			}
		}
	})
}
