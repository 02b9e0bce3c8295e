package nats_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

// shareWakeUps exchanges wake-ups with the other instances until stop is called. Connect nc with nats.NoEcho().
func shareWakeUps(nc *nats.Conn, subject string, box *outbox.Outbox, r *relay.Relay) (stop func(), err error) {
	sub, err := nc.Subscribe(subject, func(m *nats.Msg) {
		var lanes []int // an empty list wakes all lanes
		if json.Unmarshal(m.Data, &lanes) == nil {
			r.WakeLanes(lanes)
		}
	})
	if err != nil {
		return nil, err
	}
	stopSending := box.OnWakeLanes(func(lanes []int) { // it must not keep the list, or block
		data, _ := json.Marshal(lanes)
		go func() { _ = nc.Publish(subject, data) }()
	})
	return func() { stopSending(); _ = sub.Unsubscribe() }, nil
}

// The first instance to claim the key's lane keeps it, and polls once an hour. So it learns of the
// others' messages only through their wake-ups.
func TestSharedWakeUps(t *testing.T) {
	url := natstest.New(t, natstest.Config{NoStreams: true}).URL()
	file := filepath.Join(t.TempDir(), "outbox.db")
	publishedBy := make(chan int, 100)
	var boxes []*outbox.Outbox
	for i := range 3 {
		boxes = append(boxes, startInstance(t, url, file, func() { publishedBy <- i }))
	}
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	publisher := func(err error) int {
		t.Helper()
		mustWork(t, err)
		select {
		case i := <-publishedBy:
			return i
		case <-ctx.Done():
			t.Fatal("no relay has published the message")
			return 0
		}
	}
	holder := publisher(commitNamingLanes(ctx, boxes[0]))
	for _, commit := range []func(context.Context, *outbox.Outbox) error{commitNamingLanes, commitWakingAll} {
		for n := range 10 {
			other := (holder + 1 + n%2) % 3
			if got := publisher(commit(ctx, boxes[other])); got != holder {
				t.Fatalf("instance %d published a message of instance %d, want the lane's holder %d", got, other, holder)
			}
		}
	}
}

var placed = outbox.Message{Topic: "orders", Type: "placed", Key: "order-1", Payload: []byte("{}")}

func commitNamingLanes(ctx context.Context, box *outbox.Outbox) error {
	return box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := box.Enqueue(ctx, tx, placed)
		return err
	})
}

func commitWakingAll(ctx context.Context, box *outbox.Outbox) error {
	tx, err := box.DB().BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	if _, err := box.Enqueue(ctx, tx, placed); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	defer box.Wake()
	return tx.Commit()
}

// startInstance runs a relay that shares wake-ups, until the test ends.
func startInstance(t *testing.T, url, file string, published func()) *outbox.Outbox {
	t.Helper()
	db, err := sqlite.Open(file)
	mustWork(t, err)
	t.Cleanup(func() { mustWork(t, db.Close()) })
	box, err := outbox.New(db, sqlite.New(), outbox.Config{})
	mustWork(t, err)
	_, err = box.Migrate(t.Context())
	mustWork(t, err)
	r, err := relay.New(box, relay.PublisherFunc(func(_ context.Context, messages []relay.Message) []error {
		for range messages {
			published()
		}
		return nil
	}), relay.Config{PollMin: time.Hour, PollMax: time.Hour, Turn: time.Hour, Lease: 3 * time.Hour, Heartbeat: relay.NoHeartbeat})
	mustWork(t, err)
	nc, err := nats.Connect(url, nats.NoEcho(), nats.Timeout(await.Patience))
	mustWork(t, err)
	t.Cleanup(nc.Close)
	stop, err := shareWakeUps(nc, "orders.wake", box, r)
	mustWork(t, err)
	t.Cleanup(stop)
	mustWork(t, nc.FlushTimeout(await.Patience)) // the server now knows the subscription

	ended := make(chan error, 1)
	go func() { ended <- r.Run(t.Context()) }()
	t.Cleanup(func() { mustWork(t, <-ended) })
	return box
}

func mustWork(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
