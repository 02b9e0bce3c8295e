package consumer

import (
	"cmp"
	"context"
	"fmt"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/seat"
	"github.com/outbox-suite/outbox/relay"
)

// Run receives and handles messages until ctx ends. Then it lets running handlers finish within
// relay.Config.Grace, and returns nil. It returns an error only at the start, for example if
// the database is not ready. It logs later failures and goes on.
func (c *Consumer) Run(ctx context.Context) error {
	if len(c.handlers) == 0 {
		return fmt.Errorf("consumer: %w: it has no handlers: call Handle before Run", outbox.ErrInvalid)
	}
	r, err := relay.New(c.outbox, c, c.relayConfig(ctx))
	if err != nil {
		return fmt.Errorf("consumer: %w", err)
	}
	leave, err := seat.Take(c.outbox, c.cfg.Name)
	if err != nil {
		return fmt.Errorf("consumer: %w: %w", outbox.ErrInvalid, err)
	}
	defer leave()
	defer c.receipts.flush(ctx)
	c.start(ctx)
	c.tryBegins(ctx)
	c.relay.Store(r)
	if c.cfg.Source == nil {
		return r.Run(ctx)
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	received := make(chan error, 1)
	go func() {
		defer stop()
		received <- c.receiver.Run(ctx, c.cfg.Source)
	}()
	err = r.Run(ctx)
	stop()
	return cmp.Or(err, <-received)
}
