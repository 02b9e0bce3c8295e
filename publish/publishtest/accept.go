package publishtest

import (
	"github.com/outbox-suite/outbox/relay"
)

var acceptScenarios = []Scenario{
	{
		Name:    "Accept/EverythingArrives",
		Promise: "what is accepted arrives with its id, topic, key, type, content type, headers, revision and payload as they were",
		run:     everythingArrives,
	},
	{
		Name:    "Accept/KeysAreExact",
		Promise: "keys and types arrive byte for byte, and no key and the empty key are kept apart",
		run:     keysAreExact,
	},
	{
		Name:    "Accept/PayloadIsExact",
		Promise: "a payload arrives byte for byte, whatever it holds and whatever its content type says",
		run:     payloadIsExact,
	},
	{
		Name:    "Accept/NilIsNotEmpty",
		Promise: "a nil and an empty payload arrive as such",
		Needs:   []Need{Nil},
		run:     nilIsNotEmpty,
	},
	{
		Name:    "Accept/AckedIsDurable",
		Promise: "what was accepted is there when the broker is killed at once and started again",
		Needs:   []Need{Crash},
		run:     ackedIsDurable,
	},
	{
		Name:    "Accept/LargeCall",
		Promise: "a call of 500 messages, as many as a relay hands over by default, is accepted whole and arrives once",
		run:     largeCall,
	},
}

func everythingArrives(t *trial) {
	p, topic := t.publisher(), t.Topic()
	m := t.Message(topic, "order-42")
	m.Type = "order.placed"
	m.ContentType = `text/plain; charset="utf-8"`
	m.Revision = 1 << 40
	m.Headers = map[string]string{"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "X-Tenant": "acme"}
	bare := t.Message(topic, "")
	bare.Type = "t"
	other := t.Topic()
	elsewhere := t.Message(other, "order-42")
	t.accept(p, m, bare, elsewhere)
	t.accept(p) // a call without messages must succeed
	t.awaitAll(topic, m, bare)
	t.awaitAll(other, elsewhere)
	if got := t.allArrived(topic); len(got) != 2 {
		t.Errorf("2 messages were published to the topic and %d arrived", len(got))
	}
}

func keysAreExact(t *trial) {
	p, topic := t.publisher(), t.Topic()
	ms := t.OddKeys(topic)
	t.accept(p, ms...)
	t.awaitAll(topic, ms...)
}

func payloadIsExact(t *trial) {
	p, topic := t.publisher(), t.Topic()
	ms := t.OddPayloads(topic, "application/json", "application/octet-stream", "text/plain; charset=utf-8")
	t.accept(p, ms...)
	t.awaitAll(topic, ms...)
}

func nilIsNotEmpty(t *trial) {
	p, topic := t.publisher(), t.Topic()
	none, empty := t.Message(topic, "a"), t.Message(topic, "b")
	none.Payload, empty.Payload = nil, []byte{}
	t.accept(p, none, empty)
	t.awaitAll(topic, none, empty)
	for _, r := range t.arrived(topic) {
		if r.ID == none.ID && r.Payload != nil {
			t.Errorf("a nil payload arrived as one of %d bytes", len(r.Payload))
		}
		if r.ID == empty.ID && r.Payload == nil {
			t.Errorf("an empty payload arrived as nil")
		}
	}
}

func ackedIsDurable(t *trial) {
	p, topic := t.publisher(), t.Topic()
	var accepted []relay.Message
	for range 3 {
		t.deliver(p, t.messages(topic, 1)...) // establish the connection
		ms := t.messages(topic, 20)
		errs := t.publish(p, ms...)
		start := t.Kill()
		accepted = append(accepted, acceptedOf(ms, errs)...)
		start()
	}
	if len(accepted) == 0 {
		t.Fatalf("no message was accepted although the broker was up")
	}
	t.awaitAll(topic, accepted...)
}

func largeCall(t *trial) {
	p, topic := t.publisher(), t.Topic()
	ms := t.messages(topic, 500)
	t.accept(p, ms...)
	t.awaitAll(topic, ms...)
	if got := t.allArrived(topic); len(got) != len(ms) {
		t.Errorf("%d messages were accepted, without any fault, and %d arrived", len(ms), len(got))
	}
}
