package pubsub

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// The backlog takes two minutes, and the traffic after it never ends.
func TestScheduledJobEndsUnderTraffic(t *testing.T) {
	const backlog = 24
	bubble.Test(t, func(t *testing.T) {
		yesterday := time.Now().Add(-24 * time.Hour)
		var pulled, handled atomic.Int64
		f := &fake{rule: func(r request) answer {
			if r.verb != "pull" {
				return answer{200, `{"enableMessageOrdering":true}`}
			}
			time.Sleep(20 * time.Second)
			n, sent := pulled.Add(1), time.Now()
			if n <= backlog {
				sent = yesterday
			}
			const body = `{"receivedMessages":[{"ackId":"a","message":{"messageId":"%d","publishTime":%q,"data":"MQ=="}}]}`
			return answer{200, fmt.Sprintf(body, n, sent.Format(time.RFC3339Nano))}
		}}
		log := slog.New(slog.NewTextHandler(t.Output(), nil))
		source, err := NewSource(f.client(), endpoint, "shop", SourceConfig{Logger: log})
		must(t, err)
		c, err := consumer.New(outboxtest.New(t, outbox.Config{}), consumer.Config{
			Name: "billing", Source: source, Logger: log,
			Receive: receive.Config{Plain: true}, Relay: relay.Config{UntilEmpty: true},
		})
		must(t, err)
		consumer.Handle(c, outbox.Event[int]{Type: "billing"}, func(context.Context, *sql.Tx, int) error {
			handled.Add(1)
			return nil
		})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		if err := c.Run(ctx); err != nil || handled.Load() < backlog {
			t.Errorf("Run returned %v after %d messages, want nil after %d or more", err, handled.Load(), backlog)
		}
		time.Sleep(time.Minute) // for the requests that were given up
	})
}
