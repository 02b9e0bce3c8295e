package publishtest

import (
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/publish/internal/rig"
	"github.com/outbox-suite/outbox/relay"
)

var refuseScenarios = []Scenario{
	{
		Name:    "Refuse/TooLarge",
		Promise: "a message that is too large is refused for good, and the publisher goes on",
		Needs:   []Need{Limited},
		run: func(t *trial) {
			p, topic := t.publisher(), t.Topic()
			m := t.Message(topic, "large")
			m.ContentType, m.Payload = "application/octet-stream", make([]byte, t.target.TooLarge)
			refused(t, t.undisturbed(p, m)[0], "a message that is too large")
			next := t.Message(topic, "large")
			t.deliver(p, next)
			t.awaitAll(topic, next)
			if n := count(t.allArrived(topic), m.ID); n > 0 {
				t.Errorf("the message that is too large arrived")
			}
		},
	},
	{
		Name:    "Refuse/TooLargeFailsAlone",
		Promise: "a message that is too large fails alone in its call",
		Needs:   []Need{Limited},
		run: func(t *trial) {
			topic := t.Topic()
			m := t.Message(topic, "bad")
			m.ContentType, m.Payload = "application/octet-stream", make([]byte, t.target.TooLarge)
			failsAlone(t, topic, m)
		},
	},
	{
		Name:    "Refuse/UnknownTopic",
		Promise: "a message to a topic whose destination does not exist is refused for good, and the error names the topic and the remedy",
		Needs:   []Need{Missing},
		run: func(t *trial) {
			err := t.afterGrace(t.publisher(), t.Message(t.target.Unknown, "key"))
			refused(t, err, "a message to an unknown topic")
			for _, part := range []string{t.target.Unknown, t.target.Remedy} {
				if err != nil && !strings.Contains(err.Error(), part) {
					t.Errorf("the error does not say %q: %v", part, err)
				}
			}
		},
	},
	{
		Name:    "Refuse/UnknownTopicFailsAlone",
		Promise: "a message to a topic whose destination does not exist fails alone in its call",
		Needs:   []Need{Missing},
		run:     func(t *trial) { failsAlone(t, t.Topic(), t.Message(t.target.Unknown, "bad")) },
	},
	{
		Name:    "Refuse/Unroutable",
		Promise: "a message that cannot be routed is refused for good, alone in its call",
		Needs:   []Need{Astray},
		run: func(t *trial) {
			refused(t, t.afterGrace(t.publisher(), t.Message(t.target.Unroutable, "key")), "a message that cannot be routed")
			failsAlone(t, t.Topic(), t.Message(t.target.Unroutable, "bad"))
		},
	},
}

// afterGrace publishes m until the publisher stops waiting for its destination, and
// returns the last result.
func (t *trial) afterGrace(p relay.Publisher, m relay.Message) error {
	for deadline := time.Now().Add(t.target.Patience); ; time.Sleep(rig.RetryEvery) {
		if err := t.undisturbed(p, m)[0]; !relay.IsBackpressure(err) || time.Now().After(deadline) {
			return err
		}
	}
}

func refused(t *trial, err error, what string) {
	switch {
	case err == nil:
		t.Errorf("%s was accepted", what)
	case relay.IsUnavailable(err):
		t.Errorf("%s failed as unavailable, which holds back its topic; want a permanent error: %v", what, err)
	case !relay.IsPermanent(err):
		t.Errorf("%s failed with an error that a relay retries; want a permanent one: %v", what, err)
	}
}

// failsAlone publishes a bad message among good ones, at several positions in the call.
func failsAlone(t *trial, topic string, bad relay.Message) {
	p := t.publisher()
	_ = t.afterGrace(p, bad) // the calls below check the result
	var good []relay.Message
	for at := range 4 {
		ms := t.messages(topic, 3)
		good = append(good, ms...)
		for i, err := range t.undisturbed(p, slices.Insert(slices.Clone(ms), at, bad)...) {
			switch {
			case i == at && !relay.IsPermanent(err):
				t.Errorf("message %d of the call, the bad one, was not refused for good: %v", i+1, err)
			case i != at && err != nil:
				t.Errorf("message %d was not accepted because message %d of the call is bad: %v", i+1, at+1, err)
			}
		}
	}
	t.awaitAll(topic, good...)
}
