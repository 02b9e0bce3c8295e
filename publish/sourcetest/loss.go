package sourcetest

import (
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/receive"
)

var lossChecks = []check{
	{
		name:    "Loss/TrimIsReported",
		promise: "when the broker drops messages that are not stored, the source reports one loss, and goes on",
		run:     func(t *trial) { trimIsReported(t, 3) },
	},
	{
		name:    "Loss/TrimBeforeTheFirstMessage",
		promise: "the source also reports that loss if the consumer has not had a message yet",
		run:     func(t *trial) { trimIsReported(t, 0) },
	},
	{
		name:    "Loss/NoneIsInvented",
		promise: "when the broker drops messages that are stored, or are older than the consumer, the source reports no loss",
		run:     noLossIsInvented,
	},
	{
		name:    "Position/Vanished",
		promise: "when the broker forgets the consumer, the source goes on at its stored position; without one, it reports a loss and goes on at Past.Resume",
		run:     positionVanishes,
	},
	{
		name:    "Position/BeyondTheEnd",
		promise: "when the broker loses its newest messages and keeps the consumer's position, the source reports that, and skips nothing",
		alone:   true,
		run:     beyondTheEnd,
	},
	{
		name:    "Position/Shared",
		promise: "when two consumers with different databases use one name, at least one reports that",
		run:     positionIsShared,
	},
}

// sendMany sends n messages that are not published events, and returns their bodies.
func (t *trial) sendMany(name string, n int) (bodies []string) {
	for i := range n {
		bodies = append(bodies, fmt.Sprint(name, " ", i+1))
		t.send(nil, bodies[i])
	}
	return bodies
}

// catchUp runs an instance until it has stored n new messages and the broker has none left for it.
func (t *trial) catchUp(name string, n int) { t.catchUpWith(t.start(nil, nil), name, n) }

func (t *trial) catchUpWith(in *instance, name string, n int) {
	in.awaitConnected()
	for _, body := range t.sendMany(name, n) {
		t.awaitBody(body, 1)
	}
	t.watch()
	stored := time.Now()
	t.await("Waiting to report that nothing waits", func() bool { return t.memory.Past().CaughtUp.After(stored) })
	in.stop()
}

func (t *trial) awaitLoss() {
	t.await("a loss to be reported", func() bool { return len(t.memory.lost()) > 0 })
}

// trim lets the broker drop all but the newest message, or skips the scenario.
func (t *trial) trim() {
	if t.target.Trim == nil {
		t.Skip("the target cannot drop old messages (Target.Trim)")
	}
	t.Must(t.target.Trim(t.Ctx, t.topic), "drop old messages")
}

func trimIsReported(t *trial, stored int) {
	const sent = 20
	t.trim()
	t.catchUp("stored", stored)
	t.memory.allowLoss()
	bodies := t.sendMany("unread", sent)
	t.trim()
	in := t.start(nil, nil)
	t.awaitBody(bodies[sent-1], 1)
	t.awaitLoss()
	in.stop()
	t.catchUp("later", 3)
	t.trim()
	t.catchUp("last", 1)
	if losses := t.memory.lost(); len(losses) > 1 || losses[0].Messages != 0 && losses[0].Messages != sent-1 {
		t.Errorf("the broker dropped %d unread messages once, and the source reported %+v", sent-1, losses)
	}
}

func noLossIsInvented(t *trial) {
	t.sendMany("older than the consumer", 5)
	t.trim()
	t.catchUp("stored", 5)
	t.send(nil, "kept")
	t.trim()
	t.catchUp("later", 1)
	t.awaitBody("kept", 1)
}

func positionVanishes(t *trial) {
	if t.target.Forget == nil {
		t.Skip("the target cannot make the broker forget a consumer (Target.Forget)")
	}
	t.catchUp("forgotten", 1)
	loses := !t.memory.hasPositions()
	if loses {
		t.memory.allowLoss()
	}
	t.watch() // for late acknowledgements
	t.Must(t.target.Forget(t.Ctx, t.topic), "make the broker forget the consumer")
	before := len(t.withBody("forgotten 1"))
	if _, keepsHistory := receive.As[receive.Starter](t.instances[0].source); keepsHistory {
		t.produce(1)
	}
	t.start(nil, nil).awaitConnected()
	t.produce(1)
	t.awaitAll("after the consumer had vanished")
	if len(t.withBody("forgotten 1")) > before {
		t.Errorf("the source passed a message from before Past.Resume again")
	}
	if loses {
		t.awaitLoss()
	}
}

func beyondTheEnd(t *trial) {
	if t.target.CutBack == nil {
		t.Skip("the target cannot make the broker lose its newest messages (Target.CutBack)")
	}
	t.catchUp("stored", 2+3*keys)
	t.memory.allowLoss()
	t.Must(t.target.CutBack(t.Ctx, t.topic, 2), "lose the newest messages")
	t.produce(1)
	t.start(nil, nil)
	t.awaitAll("while the position is beyond the end")
	t.produce(4)
	t.awaitAll("when the end has passed the position")
	t.awaitLoss()
}

func positionIsShared(t *trial) {
	t.needSharedPosition()
	theirs := newMemory(t)
	t.memory.allowLoss()
	t.watch() // the broker has another clock
	t.start(nil, nil).awaitConnected()
	t.awaitStranger(theirs)
}

func (t *trial) needSharedPosition() {
	if !t.target.SharesPosition {
		t.Skip("the broker keeps no position for a consumer (Target.SharesPosition)")
	}
}

// awaitStranger starts an instance on another database, and waits until either side reports a loss.
func (t *trial) awaitStranger(theirs *memory) {
	ours := t.memory
	ours.allowLoss()
	theirs.allowLoss()
	t.memory = theirs
	t.start(nil, nil).awaitConnected()
	t.sendUntil("a loss to be reported", func() bool { return len(ours.lost())+len(theirs.lost()) > 0 })
}

// sendUntil is like await, and sends a few messages each second meanwhile.
func (t *trial) sendUntil(what string, done func() bool) {
	looks := 0
	t.await(what, func() bool {
		if looks%10 == 0 {
			t.send(nil, "steady traffic")
		}
		looks++
		return done()
	})
}
