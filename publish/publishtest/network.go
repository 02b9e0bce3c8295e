package publishtest

import (
	"time"

	"github.com/outbox-suite/outbox/publish/internal/rig"
	"github.com/outbox-suite/outbox/relay"
)

var networkScenarios = []Scenario{
	{
		Name:    "Network/CutIsRepaired",
		Promise: "when connections are reset the publisher makes new ones, and nothing is refused for good",
		Needs:   []Need{Networked},
		run:     cutIsRepaired,
	},
	{
		Name:    "Network/AnswerLost",
		Promise: "when the connection is cut after the message went out, it is not accepted unless it is there, and trying again succeeds",
		Needs:   []Need{Networked},
		run:     answerLost,
	},
	{
		Name:    "Network/HalfOpenIsNoticed",
		Promise: "when the broker's end of a connection vanishes without closing, the publisher accepts nothing, notices, and makes a new connection",
		Needs:   []Need{Networked},
		run:     halfOpenIsNoticed,
	},
	{
		Name:    "Network/HalfClosedIsNoticed",
		Promise: "when the broker's stream ends while what is sent still arrives there, the publisher accepts nothing on it and makes a new connection",
		Needs:   []Need{Networked},
		run:     halfClosedIsNoticed,
	},
}

func cutIsRepaired(t *trial) {
	p, x := t.proxied()
	topic := t.Topic()
	for range 3 {
		ms := t.messages(topic, 5)
		t.deliver(p, ms...)
		x.Cut()
		more := t.messages(topic, 5)
		t.deliver(p, more...)
		t.awaitAll(topic, append(ms, more...)...)
	}
}

func answerLost(t *trial) {
	p, x := t.proxied()
	topic := t.Topic()
	var all []relay.Message
	for round := range 6 {
		t.deliver(p, t.messages(topic, 1)...) // establish the connection
		m := t.Message(topic, "key")
		all = append(all, m)
		x.CutAt(1+round/2, round%2 == 0)
		err := t.callWithin(2*shortCall, p, m)[0]
		x.CutAt(-1, false)
		if err == nil {
			t.awaitAll(topic, m)
		}
		m.Attempt++
		t.deliver(p, m)
	}
	t.awaitAll(topic, all...)
	got := t.allArrived(topic)
	for i := range all {
		if n := count(got, all[i].ID); t.target.Deduplicates && n != 1 {
			t.Errorf("the broker removes duplicates, and message %d arrived %d times", i+1, n)
		}
	}
}

func halfOpenIsNoticed(t *trial) {
	p, x := t.proxied()
	topic := t.Topic()
	limit := t.connect(p, topic)
	if x.Orphan() == 0 {
		t.Skip("the publisher keeps no connection between calls")
	}
	m := t.Message(topic, "key")
	err := t.callWithin(shortCall, p, m)[0]
	if err == nil && count(t.allArrived(topic), m.ID) == 0 {
		t.Errorf("a message was accepted although the connection leads nowhere")
	}
	t.recovers(p, m, limit)
	t.awaitAll(topic, m)
}

// connect delivers a publisher's first messages. It returns a short timeout that is still long
// enough to reconnect on this machine.
func (t *trial) connect(p relay.Publisher, topic string) time.Duration {
	began := time.Now()
	first := t.messages(topic, 2)
	t.deliver(p, first...)
	t.awaitAll(topic, first...)
	return min(max(2*shortCall, 4*time.Since(began)), rig.CallTimeout)
}

// recovers retries m with short timeouts, as a relay would, until m is accepted.
func (t *trial) recovers(p relay.Publisher, m relay.Message, limit time.Duration) {
	began := time.Now()
	for {
		m.Attempt++
		err := t.callWithin(limit, p, m)[0]
		switch {
		case err == nil:
			return
		case relay.IsPermanent(err):
			t.Fatalf("a message was refused for good because of its connection: %v", err)
		case time.Since(began) > t.target.Patience || t.Ctx.Err() != nil:
			t.Fatalf("for %v the publisher did not notice that its connection leads nowhere: %v", t.target.Patience, err)
		}
		time.Sleep(rig.RetryEvery)
	}
}

func halfClosedIsNoticed(t *trial) {
	p, x := t.proxied()
	topic := t.Topic()
	limit := t.connect(p, topic)
	x.HalfClose()
	m := t.Message(topic, "key")
	err := t.callWithin(shortCall, p, m)[0]
	if err == nil {
		t.awaitAll(topic, m)
	}
	t.recovers(p, m, limit)
	t.awaitAll(topic, m)
}
