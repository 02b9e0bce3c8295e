package publishtest

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/publish/internal/rig"
	"github.com/outbox-suite/outbox/relay"
)

var outageScenarios = []Scenario{
	{
		Name:    "Outage/DownIsUnavailable",
		Promise: "while the broker is down Publish reports every message as unavailable before its context ends",
		Needs:   []Need{Crash},
		run:     downIsUnavailable,
	},
	{
		Name:    "Outage/RecoversByItself",
		Promise: "when the broker is back the same publisher goes on, and what failed meanwhile is accepted",
		Needs:   []Need{Crash},
		run:     recoversByItself,
	},
	{
		Name:    "Outage/DownAtTheStart",
		Promise: "a publisher that is made while the broker is down says so, or is unavailable and recovers",
		Needs:   []Need{Crash},
		run:     downAtTheStart,
	},
	{
		Name:    "Outage/KilledInMidPublish",
		Promise: "when the broker is killed while many publish, nothing is accepted that is not there afterwards, and nothing is refused for good",
		Needs:   []Need{Crash},
		run:     killedInMidPublish,
	},
}

func downIsUnavailable(t *trial) {
	p, topic := t.publisher(), t.Topic()
	t.accept(p, t.messages(topic, 3)...)
	t.Kill()
	t.unavailable(p, topic)
}

// unavailable waits until the publisher notices an outage, and checks its errors.
func (t *trial) unavailable(p relay.Publisher, topic string) {
	deadline, lateCalls := time.Now().Add(t.target.Patience), 0
	for noticed := 0; noticed < 3; {
		ctx, cancel := context.WithTimeout(t.Ctx, rig.CallTimeout)
		errs := t.call(ctx, p, t.messages(topic, 3)...)
		late := ctx.Err() != nil
		cancel()
		all := true
		for _, err := range errs {
			switch {
			case err == nil:
				t.Fatalf("a message was accepted while the broker was down")
			case relay.IsPermanent(err):
				t.Fatalf("a message was refused for good because the broker was down: %v", err)
			case !relay.IsUnavailable(err):
				all = false
				if noticed > 0 || time.Now().After(deadline) {
					t.Fatalf("the broker is down, but the error is not marked unavailable and costs an attempt: %v", err)
				}
			}
		}
		switch {
		case all && late: // a slow machine can cause this once
			lateCalls++
			if lateCalls > 1 {
				t.Fatalf("the broker was down and Publish waited for the end of its context")
			}
		case all:
			noticed++
		}
	}
}

func recoversByItself(t *trial) {
	p, topic := t.publisher(), t.Topic()
	before := t.messages(topic, 3)
	t.accept(p, before...)
	for range 2 {
		ms := t.messages(topic, 5)
		start := t.Kill()
		for i, err := range t.publish(p, ms...) {
			if err == nil {
				t.Fatalf("message %d was accepted while the broker was down", i+1)
			}
		}
		start()
		t.deliver(p, ms...)
		t.awaitAll(topic, ms...)
	}
	t.awaitAll(topic, before...)
}

func downAtTheStart(t *trial) {
	topic := t.Topic()
	start := t.Kill()
	p, err := t.target.New(t.Ctx)
	t.KeepsSecret(err)
	if err != nil {
		start()
		return
	}
	t.CloseLater(p)
	t.unavailable(p, topic)
	start()
	m := t.Message(topic, "key")
	t.deliver(p, m)
	t.awaitAll(topic, m)
}

func killedInMidPublish(t *trial) {
	p, topic := t.publisher(), t.Topic()
	t.accept(p, t.messages(topic, 1)...)
	type call struct {
		ms   []relay.Message
		errs []error
	}
	calls := make(chan call)
	over := make(chan struct{})
	defer close(over)
	const callers = 4
	for range callers {
		go func() {
			for range 20 {
				c := call{ms: t.messages(topic, 20)}
				c.errs = t.publish(p, c.ms...)
				select {
				case calls <- c:
				case <-over:
					return
				}
			}
		}()
	}
	var accepted, failed []relay.Message
	start := func() {}
	for n := range callers * 20 {
		if n == callers*5 {
			start = t.Kill()
		}
		if n == callers*10 {
			start()
		}
		c := <-calls
		for i, err := range c.errs {
			switch {
			case err == nil:
				accepted = append(accepted, c.ms[i])
			case relay.IsPermanent(err):
				t.Fatalf("a message was refused for good because the broker was killed: %v", err)
			default:
				failed = append(failed, c.ms[i])
			}
		}
	}
	t.awaitAll(topic, accepted...)
	if len(failed) > 0 {
		t.deliver(p, failed...)
		t.awaitAll(topic, failed...)
	}
}
