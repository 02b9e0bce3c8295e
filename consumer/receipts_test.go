package consumer_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/outboxtest"
)

// Virtual time must pass while a stop waits for the deletion of receipts.
func TestStopDuringSlowFlush(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, err := consumer.New(outboxtest.New(t, outbox.Config{}), consumer.Config{Name: outbox.DefaultPrefix})
		f := &fixture{Consumer: c, t: t}
		f.must(err)
		consumer.Handle(c, stepped, func(context.Context, *sql.Tx, int64) error { return nil })
		f.deliver("", steps("k", 1)...)
		f.wantRows("outbox_inbox", 2)

		writer, err := c.Outbox().DB().BeginTx(t.Context(), nil)
		f.must(err)
		_, err = writer.ExecContext(t.Context(), "DELETE FROM outbox_done") // takes the write lock
		f.must(err)
		time.AfterFunc(3*time.Second, func() { _ = writer.Rollback() })
		time.Sleep(2 * time.Second) // the flush is due after one

		ctx, stop := context.WithCancel(t.Context())
		stop()
		f.must(c.Run(ctx))
		f.wantRows("outbox_inbox", 1)
	})
}
