package lookout_test

import (
	"context"
	"database/sql"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/handling/lookout"
	"github.com/outbox-suite/outbox/outboxtest"
)

func TestFindsAllInOrder(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const n = 25
	cfg := outbox.Config{Lanes: dialect.MaxLanes}
	o := outboxtest.New(t, cfg)
	ctx, db := t.Context(), o.DB()
	park := func(messageType string, delay time.Duration) (ids []uuid.UUID) {
		must(o.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) (err error) {
			ids, err = o.Enqueue(ctx, tx, slices.Repeat([]outbox.Message{{Topic: "t", Type: messageType, Delay: delay}}, n)...)
			return err
		}))
		return ids
	}
	for range 4 { // more than a page
		park("job", frozen.LossDelay)
	}
	notices := park(frozen.LostType, frozen.LossDelay)
	requeued := park(frozen.UndecodableType, time.Hour)
	// The rows lie in the last lanes, which two statements share. The seqs run against the positions.
	_, err := db.ExecContext(ctx, `UPDATE outbox_parked SET lane = 990 + pos % 34;
		UPDATE outbox_parked SET state = 'retry', seq = 1000 - pos WHERE type = 'outbox.undecodable'`)
	must(err)
	slices.Reverse(requeued)

	losses, err := lookout.Losses(ctx, o, db, n-1)
	must(err)
	if !slices.EqualFunc(losses, notices[:n-1], func(p dialect.Parked, id uuid.UUID) bool { return p.ID == id }) {
		t.Errorf("got %d notices, want the oldest %d in order", len(losses), n-1)
	}
	due, err := lookout.NextDue(ctx, o, db)
	must(err)
	if want := time.Hour; due > want || due < want/2 {
		t.Errorf("the next message is due in %v, want about %v", due, want)
	}
	ids, err := lookout.Requeued(ctx, o, db, time.Hour)
	must(err)
	if !slices.EqualFunc(ids, requeued, func(a [16]byte, b uuid.UUID) bool { return a == b }) {
		t.Errorf("got %d requeued messages, want %d in order", len(ids), n)
	}
}
