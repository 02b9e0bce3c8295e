package consumer

import (
	"context"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/relay"
)

// hiddenLog limits the reports of a wrapper that hides the consumer to one a minute.
type hiddenLog struct {
	mu     sync.Mutex
	logged time.Time
}

// reportIfHidden logs an error if a relay calls the consumer without knowing it. That relay cannot apply the handlers' rules.
func (c *Consumer) reportIfHidden(ctx context.Context, messages []relay.Message) {
	fromRelay := len(messages) > 0 && messages[0].Epoch != 0
	if !fromRelay || handling.HasCall(ctx) {
		return
	}
	c.hidden.mu.Lock()
	defer c.hidden.mu.Unlock()
	if time.Since(c.hidden.logged) < time.Minute {
		return
	}
	c.hidden.logged = time.Now()
	c.notes.log.ErrorContext(ctx, "a wrapper hides the consumer from its relay, so the handlers' settings and the checks for a failover may not apply",
		"topic", messages[0].Topic, "remedy", "use relay.Wrap, or give the wrapper a method Unwrap() relay.Publisher; pass the context on")
}
