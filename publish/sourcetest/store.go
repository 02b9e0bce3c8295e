package sourcetest

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/publish/internal/rig"
	"github.com/outbox-suite/outbox/receive"
)

var storeChecks = []check{
	{
		name:    "Ack/OnlyAfterStore",
		promise: "a message whose Store has not returned is not acknowledged: the next instance gets it",
		run:     onlyAfterStore,
	},
	{
		name:    "Ack/EndsRedelivery",
		promise: "stored messages are acknowledged, so they do not come back for ever",
		run:     endsRedelivery,
	},
	{
		name:    "Store/FailureLosesNothing",
		promise: "when Store fails, Receive returns, and the next call gets the messages again without a gap",
		run:     failureLosesNothing,
	},
	{
		name:    "Store/BlockLosesNothing",
		promise: "while Store waits, no later message of its keys passes it, and afterwards all arrive",
		run:     blockLosesNothing,
	},
	{
		name:    "Store/BlockLimitsIntake",
		promise: "while Store waits, the source leaves most of a large backlog at the broker",
		run:     blockLimitsIntake,
	},
}

// hold lets a running instance store some messages. Then it blocks Store, and returns when messages wait both
// in Store and behind it.
func (t *trial) hold(in *instance) (release func()) {
	b, release := blocked()
	t.holdWith(in, b)
	return release
}

func (t *trial) holdWith(in *instance, b behavior) {
	t.produce(2)
	t.awaitAll("before the fault")
	in.behave(b)
	t.produce(3)
	in.awaitHolding()
	t.produce(3)
}

func onlyAfterStore(t *trial) {
	first := t.start(nil, nil)
	t.hold(first)
	t.watch()
	first.stop()
	t.start(nil, nil)
	t.awaitAll("at the next instance")
}

// endsRedelivery starts one instance after another, until one gets new messages and none of the first. An
// instance may acknowledge late, so each runs for longer than the last.
func endsRedelivery(t *trial) {
	first := t.messages(3*keys, keys)
	t.publish(first...)
	for stay := 5 * rig.PollEvery; ; stay *= 2 {
		before := t.passes(first)
		in := t.start(nil, nil)
		t.produce(1)
		t.awaitAll("to arrive")
		backoff.Sleep(t.Ctx, stay)
		in.stop()
		switch again := t.passes(first) - before; {
		case again == 0:
			return
		case before > 0 && stay > max(t.target.Patience/2, time.Second):
			t.Fatalf("%d stored messages came again at %s, although the one before had run for %v", again, in.name, stay/2)
		}
	}
}

func failureLosesNothing(t *trial) {
	in := t.start(nil, nil)
	for part := range 3 { // the failing call stores nothing, half, or all
		t.produce(1)
		t.awaitAll("before a failure")
		before := in.now()
		b, release := blocked()
		in.behave(func(ctx context.Context, batch []receive.Delivery, events []*event) error {
			if err := b(ctx, batch, events); err == nil {
				in.behave(nil)
				t.store(events[:len(events)*part/2])
			}
			return errDatabase
		})
		t.produce(5)
		in.awaitHolding()
		release()
		t.await("Receive to return after Store failed", func() bool { return in.now().returns > before.returns })
		t.produce(1)
		t.awaitAll("after Store failed")
	}
}

func blockLosesNothing(t *trial) {
	release := t.hold(t.start(nil, nil))
	t.watch()
	t.produce(1)
	release()
	t.awaitAll("after Store went on")
}

func blockLimitsIntake(t *trial) {
	const size = 4 << 10
	n, x := t.flood(size), t.proxyIfAny()
	b, release := blocked()
	in := t.start(x, b)
	in.awaitHolding()
	// A source that extends its deadlines never stops downloading. The answers to that are worth a few messages.
	const chatter = 20
	for taken, before := -n, -2*n; taken-before > chatter; {
		t.watch()
		before = taken
		taken = in.now().inStore
		if x != nil {
			taken = max(taken, x.Downloaded()/size)
		}
		if taken > n*2/3 {
			t.Fatalf("the source took about %d of %d messages of %d bytes while Store waited", taken, n, size)
		}
	}
	release()
	t.awaitAll("after Store went on")
}
