package sourcetest

import (
	"strings"
	"time"

	"github.com/outbox-suite/outbox/receive"
)

var lifeChecks = []check{
	{
		name:    "Waiting/IsReported",
		promise: "each instance calls Waiting again and again, even without messages and on standby",
		run:     waitingIsReported,
	},
	{
		name:    "Waiting/FollowsTheBacklog",
		promise: "unless it is unknown, the number given to Waiting is above zero while Store waits, and zero when all is stored",
		run:     waitingFollows,
	},
	{
		name:    "Stop/Disconnects",
		promise: "when its context ends, Receive closes its connections and returns, whether it is idle or in Store",
		run:     stopDisconnects,
	},
	{
		name:    "Stop/WithoutTheBroker",
		promise: "when its context ends, Receive returns even if the broker does not answer",
		run:     stopWithoutBroker,
	},
	{
		name:    "Start/AtATime",
		promise: "a receive.Starter skips exactly the messages from before its start, and a later start does not move a consumer that exists",
		run:     startAtATime,
	},
	{
		name:    "Start/BehindAWrapper",
		promise: "the start also holds behind a wrapper with Unwrap, if receive.As finds a Starter there",
		run:     startBehindAWrapper,
	},
	{
		name:    "String/HasNoSecret",
		promise: "String describes the source in one line, without its secret",
		run:     stringHasNoSecret,
	},
}

func waitingIsReported(t *trial) {
	first := t.start(nil, nil)
	first.awaitConnected()
	second := t.start(nil, nil)
	t.await("both instances to call Waiting twice", func() bool { return first.now().reports > 1 && second.now().reports > 1 })
}

func waitingFollows(t *trial) {
	b, release := blocked()
	in := t.start(nil, b)
	t.await("Waiting to be called twice", func() bool { return in.now().reports > 1 })
	if in.now().waiting == -1 {
		t.Notef("the source does not know how many messages wait")
		return
	}
	t.flood(1)
	in.awaitHolding()
	t.await("Waiting to report a backlog", func() bool { return in.now().waiting != 0 })
	release()
	t.awaitAll("after Store went on")
	t.await("Waiting to report that nothing waits", func() bool { return in.now().waiting <= 0 })
}

func stopDisconnects(t *trial) {
	x := t.proxyIfAny()
	idle := t.start(x, nil)
	idle.awaitConnected()
	idle.stop()
	busy := t.start(x, nil)
	t.hold(busy)
	busy.stop()
	t.await("the connections to close after Receive returned", func() bool { return x == nil || x.Open() == 0 })
}

func stopWithoutBroker(t *trial) {
	x := t.proxy()
	connected := t.start(x, nil)
	t.produce(1)
	t.awaitAll("before the fault")
	x.Silence(true)
	connecting := t.start(x, nil)
	t.watch()
	connecting.stop()
	connected.stop()
}

func startBehindAWrapper(t *trial) {
	t.decorated = true
	startAtATime(t)
}

func startAtATime(t *trial) {
	source, err := t.target.New(t.Ctx, t.topic)
	t.Must(err, "make a source")
	if t.decorated {
		source = decorator{source}
	}
	if _, ok := receive.As[receive.Starter](source); !ok {
		t.Notef("the source cannot start at a time")
		return
	}
	now := func() time.Time { // with room for another clock in the broker
		t.watch()
		defer t.watch()
		return time.Now()
	}
	const old = "from before the start"
	t.Must(t.target.Send(t.Ctx, t.topic, nil, []byte(old)), "send")
	t.from = now()
	t.produce(1)
	first := t.start(nil, nil)
	t.awaitAll("from the start on")
	t.await("Waiting to report that nothing waits", func() bool { return first.now().waiting <= 0 })
	first.stop()
	t.produce(1)
	t.from = now()
	t.start(nil, nil)
	t.awaitAll("after a restart with a later start")
	if n := len(t.withBody(old)); n > 0 {
		t.Errorf("the source passed a message from before its start %d times", n)
	}
}

func stringHasNoSecret(t *trial) {
	source, err := t.target.New(t.Ctx, t.topic)
	t.Must(err, "make a source")
	switch s := source.String(); {
	case t.target.Secret != "" && strings.Contains(s, t.target.Secret):
		t.Errorf("String contains Target.Secret: %s", s)
	case s == "" || strings.Contains(s, "\n"):
		t.Errorf("String returned %q", s)
	}
}
