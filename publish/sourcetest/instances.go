package sourcetest

import (
	"context"

	"github.com/outbox-suite/outbox/receive"
)

var instanceChecks = []check{
	{
		name:    "Instances/ComeAndGo",
		promise: "while instances start and stop, everything arrives and none leaves a gap",
		run:     comeAndGo,
	},
	{
		name:    "Instances/OneBlocks",
		promise: "while Store waits at one instance, another does not pass the messages that it holds",
		run:     oneBlocks,
	},
	{
		name:    "Instances/OneStops",
		promise: "when an instance stops while it holds messages, another goes on without a gap",
		run:     oneStops,
	},
	{
		name:    "Instances/OneIsCutOff",
		promise: "while an instance that holds messages cannot reach the broker, another goes on without a gap",
		run:     oneIsCutOff,
	},
	{
		name:    "Instances/OneStalls",
		promise: "while an instance that holds messages stands still, another goes on without a gap, and the first does no harm when it wakes",
		run:     oneStalls,
	},
}

func comeAndGo(t *trial) {
	running := []*instance{t.start(nil, slow), t.start(nil, slow)}
	for range 3 {
		running = append(running, t.start(nil, slow))
		t.produce(10)
		t.awaitAll("with three instances")
		t.produce(5)
		running[0].stop()
		running = running[1:]
		t.produce(5)
	}
	t.awaitAll("after instances came and went")
}

// join starts a second instance, and gives it time to overtake the first.
func (t *trial) join() {
	t.start(nil, nil)
	t.produce(2)
	t.watch()
	t.produce(1)
}

func oneBlocks(t *trial) {
	release := t.hold(t.start(nil, nil))
	t.join()
	t.watch()
	release()
	t.awaitAll("after Store went on")
}

func oneStops(t *trial) {
	first := t.start(nil, nil)
	t.hold(first)
	t.join()
	first.stop()
	t.produce(2)
	t.awaitAll("after the first instance stopped")
}

func oneIsCutOff(t *trial) {
	x := t.proxy()
	release := t.hold(t.start(x, nil))
	x.Refuse(true)
	x.Cut()
	t.takeOver("is cut off", func() {
		x.Refuse(false)
		release()
	})
}

// oneStalls imitates a frozen process: its connections are silent, and Store ignores its context.
func oneStalls(t *trial) {
	x := t.proxy()
	first := t.start(x, nil)
	b, release := blocked()
	t.Cleanup(release)
	t.holdWith(first, func(ctx context.Context, batch []receive.Delivery, events []*event) error {
		return b(context.WithoutCancel(ctx), batch, events)
	})
	x.Silence(true)
	t.takeOver("stands still", func() {
		release()
		x.Silence(false)
	})
}

// takeOver checks that a second instance does all the work until heal ends the fault of the first, and that
// the first can then do so again.
func (t *trial) takeOver(fault string, heal func()) {
	second := t.start(nil, nil)
	for range 2 {
		t.produce(2)
		t.awaitAll("while the first instance " + fault)
	}
	t.produce(2)
	heal()
	t.produce(2)
	t.awaitAll("when the first instance is back")
	second.stop()
	t.produce(2)
	t.awaitAll("when the first instance is alone again")
}
