package sourcetest

import (
	"context"
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/publish/internal/rig"
	"github.com/outbox-suite/outbox/receive"
)

var contentChecks = []check{
	{
		name:    "Content/EventsAreExact",
		promise: "events arrive byte for byte, with their topic, key, type, content type, headers and revision",
		run:     eventsAreExact,
	},
	{
		name:    "Content/NothingIsDropped",
		promise: "garbage, plain messages and other producers' events arrive with their headers, and do not stop later events",
		run:     nothingIsDropped,
	},
	{
		name:    "Content/HeadersAreExact",
		promise: "a header that is not UTF-8 arrives byte for byte",
		run:     headersAreExact,
	},
	{
		name:    "Content/HardMessageStopsNothing",
		promise: "a message that the client library has trouble with arrives, and so do its neighbours",
		run:     hardMessageStopsNothing,
	},
	{
		name:    "Content/IDsAreStable",
		promise: "each message has an ID of its own, even if it equals another, and keeps it at a redelivery",
		run:     idsAreStable,
	},
	{
		name:    "Content/IDsAreNotReused",
		promise: "a message does not get the ID of an earlier one when its topic was created anew",
		run:     idsAreNotReused,
	},
	{
		name:    "Order/KeysInSequence",
		promise: "each key's messages arrive in order, from the oldest one, whether they waited or come later",
		run:     keysInSequence,
	},
	{
		name:    "Order/BrokersKey",
		promise: "a delivery has the broker's ordering key",
		run:     brokersKey,
	},
	{
		name:    "Order/Batches",
		promise: "messages that wait share a call of Store, and a single message does not wait for others",
		run:     batches,
	},
}

func eventsAreExact(t *trial) {
	full := t.OddHeaders(t.topic)
	none := t.Message(t.topic, "nil")
	empty := t.Message(t.topic, "empty")
	full.Revision = 1 << 40
	none.Payload = nil
	empty.Payload = []byte{}
	t.publish(full, none, empty)
	t.publish(t.OddKeys(t.topic)...)
	t.publish(t.OddPayloads(t.topic, "application/octet-stream", `text/plain; charset="utf-8"`)...)
	t.start(nil, nil)
	t.awaitAll("to arrive unchanged")
}

// send sends a message that is not a published event.
func (t *trial) send(headers map[string]string, body string) {
	t.Must(t.target.Send(t.Ctx, t.topic, headers, []byte(body)), "send a message")
}

// awaitBody waits for n deliveries of a body, and returns all that have come.
func (t *trial) awaitBody(body string, n int) (got []receive.Delivery) {
	t.await(fmt.Sprintf("delivery %d of the body %s", n, rig.Quote(body)), func() bool {
		got = t.withBody(body)
		return len(got) >= n
	})
	return got
}

func nothingIsDropped(t *trial) {
	const binary = "another producer's data"
	attributes := map[string]string{"specversion": "1.0", "id": "17", "source": "/other", "type": "other.made", "tenant": "acme"}
	messages := map[string]map[string]string{ // the headers by body
		"":                        {"note": "no body"},
		"\x00\xff\xfe\r\n":        nil,
		`{"specversion":"1.0","i`: nil,
		`{"order": 42}`:           {"order-id": "42", "Kind": "order placed", "traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"},
		`{"specversion":"1.0","id":"16","source":"/other","type":"other.made","data":{"a": 1}}`: nil,
	}
	if prefix := t.target.Prefix; prefix != "" {
		messages["half an event"], messages[binary] = map[string]string{prefix + "specversion": "1.0"}, make(map[string]string)
		for name, value := range attributes {
			messages[binary][prefix+name] = value
		}
	}
	t.produce(1)
	for body, headers := range messages {
		t.send(headers, body)
	}
	t.produce(1)
	t.start(nil, nil)
	for body, headers := range messages {
		d := t.awaitBody(body, 1)[0]
		for name, want := range headers {
			if got, _ := find(d.Headers, name); got != want {
				t.Errorf("the header %s was sent as %q and is %q in Headers", name, want, got)
			}
			if attribute := strings.TrimPrefix(name, t.target.Prefix); body == binary {
				if got, _ := find(d.Attributes, attribute); got != want {
					t.Errorf("the attribute %s was sent as %q and is %q in Attributes", attribute, want, got)
				}
			}
		}
	}
	t.awaitAll("around the other messages")
}

func headersAreExact(t *trial) {
	const value = "caf\xe9%41\x80\xff"
	t.send(map[string]string{"digest": value}, "with a digest")
	t.start(nil, nil)
	if got, _ := find(t.awaitBody("with a digest", 1)[0].Headers, "digest"); got != value {
		t.Errorf("a header was sent as %q and is %q in Headers", value, got)
	}
}

func hardMessageStopsNothing(t *trial) {
	if t.target.SendHard == nil {
		t.Skip("the target knows no message that troubles its client (Target.SendHard)")
	}
	t.produce(1)
	t.Must(t.target.SendHard(t.Ctx, t.topic, []byte("hard")), "send a hard message")
	t.produce(1)
	t.start(nil, nil)
	t.awaitAll("around a hard message")
	t.awaitBody("hard", 1)
}

func brokersKey(t *trial) {
	if t.target.SendKeyed == nil {
		t.Skip("the broker has no keys (Target.SendKeyed)")
	}
	const key = "account-7"
	t.Must(t.target.SendKeyed(t.Ctx, t.topic, key, []byte("keyed")), "send a message with a key")
	t.start(nil, nil)
	if got := t.awaitBody("keyed", 1)[0].Key; got != key {
		t.Errorf("a message was sent with the key %q and has the Key %q", key, got)
	}
}

// ids returns the number of different IDs. It ends the scenario if one is empty.
func (t *trial) ids(deliveries []receive.Delivery) int {
	ids := make(map[[2]string]bool)
	for _, d := range deliveries {
		ids[[2]string{d.Topic, d.ID}] = true
		if d.ID == "" {
			t.Fatalf("the message with the body %s has no ID", rig.Quote(d.Body))
		}
	}
	return len(ids)
}

func idsAreStable(t *trial) {
	t.send(nil, "again")
	first := t.start(nil, func(context.Context, []receive.Delivery, []*event) error { return errDatabase })
	t.awaitBody("again", 2)
	first.stop()
	before := len(t.withBody("again"))
	t.start(nil, nil)
	if n := t.ids(t.awaitBody("again", before+1)); n != 1 {
		t.Errorf("a message came again and had %d different IDs or topics", n)
	}
	t.send(nil, "twin")
	t.send(nil, "twin")
	t.await("two equal messages to have different IDs", func() bool { return t.ids(t.withBody("twin")) >= 2 })
}

func idsAreNotReused(t *trial) {
	if t.target.Recreate == nil {
		t.Skip("the target cannot create a topic anew (Target.Recreate)")
	}
	t.memory.allowLoss()
	var firsts []receive.Delivery
	for _, body := range []string{"old", "new"} {
		if firsts != nil {
			t.watch() // a late acknowledgement must not reach the new topic
			t.Must(t.target.Recreate(t.Ctx, t.topic), "create the topic anew")
		}
		t.send(nil, body)
		in := t.start(nil, nil)
		firsts = append(firsts, t.awaitBody(body, 1)[0])
		in.stop()
	}
	if t.ids(firsts) == 1 {
		t.Errorf("the first messages of the old and the new topic both have the ID %q", firsts[0].ID)
	}
}

func keysInSequence(t *trial) {
	t.publish(t.messages(receive.Batch+200, 5*keys)...)
	t.start(nil, nil)
	t.produce(20)
	t.awaitAll("to arrive")
}

func batches(t *trial) {
	t.publish(t.messages(300, 100)...)
	b, release := blocked()
	in := t.start(nil, b)
	in.awaitHolding()
	t.watch()
	in.behave(slow)
	release()
	t.awaitAll("to arrive")
	if in.now().largest < 2 {
		t.Errorf("300 messages were waiting, and each had its own call of Store")
	}
	t.publish(t.messages(1, 1)...)
	t.awaitAll("when the last comes alone")
}
