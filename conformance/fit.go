package conformance

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

// fitScenarios fail where the outbox does not fit a server's own settings.
var fitScenarios = []Scenario{
	{
		Name:    "Settle/ManyLongReasons",
		Promise: "a batch of failures with long reasons is settled, whatever the server's limit on the size of a statement",
		lanes:   1,
		run:     manyLongReasons,
	},
	{
		Name:    "Enqueue/RelaysFailNoCommit",
		Promise: "relays never make a producer's transaction fail, whatever the server's default isolation level",
		run:     relaysFailNoCommit,
	},
}

func manyLongReasons(t *trial) {
	const n = 600
	t.broker.when(anyMessage, refuse(relay.Permanent(errors.New(strings.Repeat(`"'\ä`, dialect.MaxReason)))))
	t.enqueue("", n)
	t.start(func(c *relay.Config) { c.Batch = n })
	t.await("every message to be dead", func() bool { return t.stats().Dead == n })
}

func relaysFailNoCommit(t *trial) {
	t.start()
	t.start()
	var producers sync.WaitGroup
	for p := range 3 {
		messages := make([]outbox.Message, t.size(1000, 100))
		for i := range messages {
			messages[i] = t.message(fmt.Sprint(p, "-", i%10))
		}
		producers.Go(func() {
			for _, m := range messages {
				err := t.producer.InTx(t.ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
					_, err := t.producer.Enqueue(ctx, tx, m)
					return err
				})
				if err != nil {
					t.error("a producer beside relays: %v", err)
					return
				}
				t.record(committed, m)
			}
		})
	}
	producers.Wait()
	t.settleDown()
}
