package uitest

import (
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/relay"
)

// PublishAgo publishes n orders, and then makes all done messages older by ago. It needs SQLite.
func PublishAgo(t *testing.T, box *outbox.Outbox, n int, ago time.Duration) {
	t.Helper()
	Put(t, box, slices.Repeat([]outbox.Message{{Topic: "orders", Type: "order.placed"}}, n)...)
	Drain(t, box, func(relay.Message) error { return nil })
	if _, err := box.DB().ExecContext(t.Context(), "UPDATE "+box.Tables().Prefix+"_done SET done_at = done_at - ?", ago.Microseconds()); err != nil {
		t.Fatal(err)
	}
}

// Subscribe enables subscribers, and reports one that has read the first done messages.
func Subscribe(t *testing.T, box *outbox.Outbox, name string, read int, topics ...string) {
	t.Helper()
	ctx, e := t.Context(), engine.Of(box)
	if err := box.EnableSubscribers(ctx, 0); err != nil {
		t.Fatal(err)
	}
	p := control.Progress{Name: name, Topics: topics}
	if read > 0 {
		rows, err := sqlrepair.New(e.SQL(), box.DB()).After(ctx, 0, read)
		if err != nil || len(rows) < read {
			t.Fatalf("found %d done messages, want %d: %v", len(rows), read, err)
		}
		p.Place = rows[read-1].Place
	}
	if err := p.Report(ctx, e, box.DB()); err != nil {
		t.Fatal(err)
	}
}

// Silence makes the reports of all subscribers older by d. It needs SQLite.
func Silence(t *testing.T, box *outbox.Outbox, d time.Duration) {
	t.Helper()
	if _, err := box.DB().ExecContext(t.Context(), "UPDATE "+box.Tables().Prefix+"_receiver SET seen_at = seen_at - ?", d.Microseconds()); err != nil {
		t.Fatal(err)
	}
}

// Overrun lowers the time that a purge waits for subscribers to an hour, and purges.
func Overrun(t *testing.T, box *outbox.Outbox) {
	t.Helper()
	if err := box.EnableSubscribers(t.Context(), time.Hour); err != nil {
		t.Fatal(err)
	}
	if n, err := box.Purge(t.Context(), time.Hour, 0); n == 0 || err != nil {
		t.Fatalf("the purge deleted %d messages, want some: %v", n, err)
	}
}

// DamageSubscribers makes [outbox.Outbox.Subscribers] fail, if there is a subscriber. All other reads still work.
func DamageSubscribers(t *testing.T, box *outbox.Outbox) {
	t.Helper()
	if ok, err := engine.Of(box).Swap(t.Context(), box.DB(), 0, dialect.Entry{Kind: "cut", Name: "damaged", Value: "{}", Number: 1}); !ok || err != nil {
		t.Fatalf("the entry is not stored: %v", err)
	}
}
