package sqlite_test

import (
	"context"
	"database/sql"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/relay"
)

// A crashed instance has left leases of an hour. Its successor has the same Owner, and does not wait for them.
func TestFixedOwnerResumesAtOnce(t *testing.T) {
	const owner = "shop"
	db := openShop(t, "_pragma=busy_timeout(300000)&_txlock=immediate")
	jobs := openJobs(t, db, consumer.Config{Relay: relay.Config{Owner: owner}})
	box := jobs.Outbox()
	must(t, box.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := placed.Enqueue(ctx, box, tx, "1", 1)
		return err
	}))
	for lane := range box.Tables().Lanes {
		_, claimed, err := box.Store().Claim(t.Context(), db, lane, owner, time.Hour)
		if err != nil || !claimed {
			t.Fatalf("Claim returned %t, %v, want the lane", claimed, err)
		}
	}
	var handled atomic.Bool
	consumer.Handle(jobs, placed, func(context.Context, *sql.Tx, int) error {
		handled.Store(true)
		return nil
	})
	defer run(t, jobs.Run)()
	await.True(t, "the message", handled.Load)
}
