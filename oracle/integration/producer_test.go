package integration_test

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestLargeBatch mixes payloads and headers above and below the RAW limit in one batch, and
// checks their order.
func TestLargeBatch(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		var messages []dialect.Message
		for i, size := range []int{0, 1, 1999, 2000, 2001, 4000, 4001, 32767, 32768, 1 << 20, 5 << 20, 3} {
			m := storetest.Message(fmt.Sprint(size), storetest.Key(i%2))
			m.Payload = bytes.Repeat([]byte{0, 255, '\\', '\'', byte(i)}, size/5+1)[:size]
			m.Headers = fmt.Sprintf(`{"a":"%s"}`, bytes.Repeat([]byte{'x'}, min(size, 1<<16)))
			messages = append(messages, m)
		}
		messages[5].Payload = nil
		check := func(what string) {
			t.Helper()
			rows := f.Ready(1, 0, dialect.Limit{Rows: 100})
			f.Is("rows", len(rows), len(messages))
			for i, m := range messages {
				if !storetest.Same(rows[i].Message, m) {
					t.Errorf("%s: message %d (size %s) differs from the one inserted: got %d bytes of payload and %d of headers", what, i, m.Topic, len(rows[i].Payload), len(rows[i].Headers))
				}
			}
		}
		f.Insert(messages...)
		check("in one batch")
		f.Clear()
		for _, m := range messages {
			f.Insert(m)
		}
		check("one by one")
		f.Clear()
		for i := range messages {
			messages[i].Delay = time.Duration(i+1) * time.Microsecond
		}
		f.Insert(messages...)
		moved, ok, err := f.Store.Surface(t.Context(), f.DB, f.Claim(1, "me"), 100)
		f.OK(err)
		f.Is("surfaced", fmt.Sprint(moved, ok), fmt.Sprint(len(messages), true))
		check("surfaced")
	})
}
