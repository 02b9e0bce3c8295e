package command

import (
	"fmt"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// NATS drops messages while the receiver is down. Only a receiver that names its producer gets them back.
func TestReceiverMendsALoss(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"flag", "shop file", "shared file"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			addr, js := natsServer(t)
			publish, from := "nats://app:hunter2@"+addr+"?prefix=shop.", "nats://app:hunter2@"+addr+"?stream=SHOP"
			producer, consumer := cmdtest.New(t), cmdtest.New(t)
			consumer.Env["OUTBOX_PREFIX"] = "billing"
			producer.OK("", "migrate", "--lanes", "7") // the receiver cannot know that at its start
			consumer.OK("", "migrate")
			send := func(keys ...string) {
				producer.EnqueueKeys("orders", 1, keys...)
				producer.OK("", "relay", "--publish", publish, "--source", "/shop", "--until-empty")
			}
			start := func() *cmdtest.Running {
				if mode == "flag" {
					return consumer.Go("receive", "--from", from, "--producer", producer.Env["OUTBOX_DSN"]+"#topics=orders&topic_prefix=shop.&source=/shop")
				}
				producers := map[string]string{"shop file": ", producers: {orders: [orders]}"}[mode]
				return cmdtest.With(t, nil).Go("relay", "--config", cmdtest.File(t, fmt.Sprintf(
					"outboxes:\n  billing: {dsn: %q, prefix: billing, from: %q%s}\n  orders: {dsn: %q, publish: %q, source: /shop}\n",
					consumer.Env["OUTBOX_DSN"], from, producers, producer.Env["OUTBOX_DSN"], publish)))
			}
			has := func(key string) func() bool {
				return func() bool { return strings.Contains(consumer.Run(nil, "find", "--key", key).Out, "ready") }
			}

			p := start()
			p.Logs("receiver started")
			send("a")
			p.Await("the first message", has("a"))
			p.Stop()
			send("b", "c")
			stream, err := js.Stream(t.Context(), "SHOP")
			if err == nil {
				err = stream.Purge(t.Context())
			}
			if err != nil {
				t.Fatal(err)
			}
			send("d")
			p = start()
			p.Await("the last message", has("d"))
			log := p.Stop().Err

			ready, lost := consumer.Status("ready"), strings.Contains(consumer.OK("", "status"), "LOST")
			if mode == "shared file" {
				if ready != 2 || !lost {
					t.Errorf("the consumer has %d messages, and a loss: %t; want 2, and a loss\n%s", ready, lost, log)
				}
				return
			}
			if ready != 4 || lost {
				t.Errorf("the consumer has %d messages, and a loss: %t; want 4, and no loss\n%s", ready, lost, log)
			}
			for _, key := range []string{"a", "b"} { // one came from the broker, and one from the log
				consumer.Says(0, "find --json --key "+key, `"origin": "/shop"`, `"originroute": "shop.orders"`)
			}
		})
	}
}
