package integration_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	driverpkg "github.com/go-sql-driver/mysql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestLargeBatch inserts more than a packet holds.
func TestLargeBatch(t *testing.T) {
	onEachLimited(t, func(t *testing.T, f *fixture) {
		var largest int64
		f.OK(f.Plain.QueryRowContext(f.Context(), `SELECT @@max_allowed_packet`).Scan(&largest))
		n := int(largest>>20) + 4
		payload := bytes.Repeat([]byte{0, '\'', '\\', 255}, 1<<18)
		var messages []dialect.Message
		for i := range n {
			m := storetest.Message(fmt.Sprint(i), "")
			m.Payload = payload
			if i%10 == 9 {
				m.Delay = time.Hour
			}
			messages = append(messages, m)
		}
		f.Insert(messages...)
		f.Is("messages", f.Count(`SELECT (SELECT COUNT(*) FROM {ready}) + (SELECT COUNT(*) FROM {parked})`), n)
		rows := f.Ready(1, 0, dialect.Limit{Rows: 100, Bytes: 3<<20 - 100})
		f.Is("rows", len(rows), 3)
		f.Is("payload", bytes.Equal(rows[2].Payload, payload), true)
	})
}

// TestTooLarge checks that Insert refuses a message that no packet can hold, and leaves the
// transaction usable.
func TestTooLarge(t *testing.T) {
	onEachLimited(t, func(t *testing.T, f *fixture) {
		var largest int
		f.OK(f.Plain.QueryRowContext(f.Context(), `SELECT @@max_allowed_packet`).Scan(&largest))
		over, under, small := storetest.Message("over", ""), storetest.Message("under", ""), storetest.Message("small", "")
		over.Payload = make([]byte, largest-(16<<10))
		under.Payload = bytes.Repeat([]byte{0}, largest-(17<<10))
		tx := f.Begin()
		f.OK(f.Store.Insert(t.Context(), tx, []dialect.Message{small}))
		for range 2 {
			if err := f.Store.Insert(t.Context(), tx, []dialect.Message{over}); !errors.Is(err, driverpkg.ErrPktTooLarge) {
				t.Fatalf("got %v, want ErrPktTooLarge", err)
			}
		}
		f.OK(f.Store.Insert(t.Context(), tx, []dialect.Message{under}))
		f.OK(tx.Commit())
		f.Is("ready", f.ReadyTopics(), []string{"small", "under"})
		rows := f.Ready(1, f.Seq("small"), dialect.Limit{Rows: 1})
		f.Is("payload", bytes.Equal(rows[0].Payload, under.Payload), true)
		f.Settle(f.Claim(1, "me"), dialect.Settlement{Archive: true, Published: f.Refs("under")})
		f.Is("archived", f.Count(`SELECT LENGTH(payload) FROM {done}`), len(under.Payload))
	})
}
