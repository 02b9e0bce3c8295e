package embedding

import (
	"context"
	"database/sql"
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/outboxtest"
)

// TestOwnDump follows docs/operate/backups.md after a restore that has left the outbox's tables alone.
func TestOwnDump(t *testing.T) {
	ctx := t.Context()
	d := onSQLite(t)
	box := d.outbox(t, d.open(t))
	billing := outboxtest.NewConsumer(t, box, consumer.Config{Name: "billing"})
	consumer.Handle(billing, Requested, func(ctx context.Context, tx *sql.Tx, o Order) error {
		return PlaceWithSQLC(ctx, box, tx, o.ID)
	})
	// receive stores an order from another service, and enqueues its message.
	receive := func(id byte) {
		m, err := Requested.Message("", Order{ID: int64(id)})
		check(t, err)
		m.ID = [16]byte{id}
		check(t, outboxtest.Deliver(ctx, billing, m))
	}
	exec := func(statement string) {
		_, err := box.DB().Exec(statement)
		check(t, err)
	}

	receive(1)
	const hour = "3600000000"
	exec("UPDATE outbox SET created_at = created_at - " + hour + "; UPDATE billing_done SET done_at = done_at - " + hour)
	dumped := time.Now().Add(-30 * time.Minute).Format(time.RFC3339)
	receive(2)
	check(t, box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := box.Enqueue(ctx, tx, outbox.Message{Topic: "orders", Type: "order.reminder", Delay: time.Hour})
		return err
	}))
	exec("DELETE FROM orders WHERE id = 2") // the restore

	receive(2)
	if got := orders(t, box.DB()); got != 1 {
		t.Fatalf("got %d orders, want 1, because the inbox still has the message", got)
	}
	d.command(t, "discard", "--state", "any", "--enqueued-since", dumped)
	d.command(t, "replay", "--prefix", "billing", "--since", dumped, "--new-ids")
	check(t, outboxtest.Deliver(ctx, billing))

	if got := orders(t, box.DB()); got != 2 {
		t.Errorf("got %d orders, want 2", got)
	}
	var keys []string
	for _, m := range drain(t, box) {
		keys = append(keys, m.Key)
	}
	slices.Sort(keys)
	if want := []string{"1", "2"}; !slices.Equal(keys, want) {
		t.Errorf("the keys %q were published, want %q", keys, want)
	}
	if stats, err := box.Stats(ctx); err != nil || stats.Scheduled != 0 {
		t.Errorf("Stats returned %+v, %v, want no scheduled message", stats, err)
	}
}
