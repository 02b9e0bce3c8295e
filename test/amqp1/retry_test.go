package amqp1_test

import (
	"math"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/publish/amqp1"
	"github.com/outbox-suite/outbox/relay"
)

// Artemis could remember the duplicate ids of the messages that it refuses in these tests.

func (a artemis) fullDivertTarget(t *testing.T) {
	orders, audit := a.diverted(t)
	a.retriesArrive(t, orders, audit, audit)
}

func (a artemis) fullDivertSource(t *testing.T) {
	orders, audit := a.diverted(t)
	a.retriesArrive(t, orders, audit, orders)
}

// diverted creates two queues. The second gets a copy of each message for the first.
func (a artemis) diverted(t *testing.T) (orders, audit string) {
	t.Helper()
	orders = a.queue(t, "orders")
	audit = a.queue(t, "audit")
	must(t, a.Manage(t.Context(), nil, "broker", "createDivert", "to."+audit, "to."+audit, orders, audit, false, nil, nil))
	return orders, audit
}

// retriesArrive fills one of two diverted queues. Messages must fail until it has room, and then reach both.
func (a artemis) retriesArrive(t *testing.T, orders, audit, full string) {
	t.Helper()
	const room = 5
	must(t, a.Configure(t.Context(), full, map[string]any{"addressFullMessagePolicy": "FAIL", "maxSizeMessages": room}))
	p := connect(t, a.Address, amqp1.Config{})
	for _, m := range messages(orders, room) {
		accept(t, p, m)
	}
	a.holds(t, orders, room)
	a.holds(t, audit, room)

	// The messages never change, as after an uncounted attempt or a requeue.
	// A new publisher knows of no refusal, as after a restart or a lost answer.
	refused := messages(orders, 2)
	refused[1].Replay = 1
	restarted := connect(t, a.Address, amqp1.Config{})
	for _, sender := range []relay.Publisher{p, p, p, restarted} {
		for _, err := range publish(t, sender, refused...) {
			fails(t, err, relay.IsBackpressure, "may be full")
		}
	}
	must(t, restarted.Close()) // it may have a write that waits for credit

	a.holds(t, full, room) // the other queue may have a copy from each try
	for _, queue := range []string{orders, audit} {
		must(t, a.Manage(t.Context(), nil, "queue."+queue, "removeAllMessages"))
	}
	for _, m := range refused {
		deliver(t, p, m)
	}
	a.holds(t, full, len(refused))
	for _, queue := range []string{orders, audit} {
		a.holdsDistinct(t, queue, len(refused), math.MaxInt16)
	}
}

func (a artemis) requeuedIsRefusedAgain(t *testing.T) {
	ms := messages(a.queue(t, "topic"), 1)
	ms[0].Headers = map[string]string{"large": strings.Repeat("a", 1<<20)}
	p := connect(t, a.Address, amqp1.Config{})
	for range 2 {
		fails(t, publish(t, p, ms...)[0], relay.IsPermanent, "limit")
	}
}
