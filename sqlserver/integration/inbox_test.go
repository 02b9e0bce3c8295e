package integration_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/relay"
)

// TestBatchCost runs in the gate, unlike TestStore.
func TestBatchCost(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	f := unmigrated(t, standIn(t))
	f.Migrate()
	f.CheckBatchCost()
}

// TestOpenRows runs in the gate too, because the driver hangs if a statement follows open rows.
func TestOpenRows(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	f := unmigrated(t, standIn(t))
	f.Migrate()
	f.CheckOpenRows()
}

// A relay shares transactions only if the handler is quick, so this test makes the batch itself.
// It runs in the gate, because a new version of the driver may lack the field that shows open rows.
func TestSharedTransactionStopsAtOpenRows(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	f := unmigrated(t, standIn(t))
	f.Migrate()
	c := f.Consumer(f.Box(f.DB), consumer.Config{Handlers: consumer.Settings{ShareTx: true}})
	var runs []int
	consumer.Handle(c, storetest.Counted, func(ctx context.Context, tx *sql.Tx, n int) error {
		runs = append(runs, n)
		if n != 2 {
			return nil
		}
		return tx.QueryRowContext(ctx, f.SQL(`SELECT a.lane FROM {lane} AS a, {lane} AS b, {lane} AS c`)).Err()
	})
	var batch []relay.Message
	for n := range 3 {
		m, err := storetest.Counted.Message("k", n+1)
		f.OK(err)
		m.ID = uuid.New()
		batch = append(batch, relay.Message{Message: m})
	}
	errs := c.Publish(handling.WithCall(t.Context(), handling.Call{Batch: true}), batch)
	f.Says([]string{fmt.Sprint(errors.Join(errs...))}, "left rows open")
	f.Is("runs", runs, "[1 2]")
}

func TestSecondHandlerDoesNotFollowOpenRows(t *testing.T) {
	level.Gate(t, "is quick on the stand-in")
	f := unmigrated(t, standIn(t))
	f.Migrate()
	c := f.Consumer(f.Box(f.DB), consumer.Config{Handlers: consumer.Settings{MaxAttempts: 1}})
	consumer.Handle(c, storetest.Counted, func(ctx context.Context, tx *sql.Tx, _ int) error {
		return tx.QueryRowContext(ctx, f.SQL(`SELECT a.lane FROM {lane} AS a, {lane} AS b, {lane} AS c`)).Err()
	})
	consumer.Handle(c, storetest.Counted, func(context.Context, *sql.Tx, int) error { return nil })
	f.Receive(c, "k", 1)
	f.OK(c.Run(t.Context()))
	f.Says(f.DeadReasons(c), "handler 1 of 2: the handler left rows open")
}
