package receive_test

import (
	"bytes"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// pairs returns attributes from names and values in turn.
func pairs(list ...string) (attributes []cloudevents.Attribute) {
	for i := 0; i < len(list); i += 2 {
		attributes = append(attributes, cloudevents.Attribute{Name: list[i], Value: list[i+1]})
	}
	return attributes
}

// foreign returns the attributes of another producer's event.
func foreign(more ...string) []cloudevents.Attribute {
	return pairs(append([]string{"specversion", "1.0", "id", "1", "source", "/shop", "type", "paid"}, more...)...)
}

func TestDecode(t *testing.T) {
	level.Large(t)
	const foreignID = "cd4365dc-bc5b-57bd-a72b-5492df1b809a"
	const json = `{"specversion":"1.0","id":"1","source":"/shop","type":"paid",`
	type delivery = receive.Delivery
	for name, c := range map[string]struct {
		cfg  receive.Config
		in   delivery
		want string // id, topic, key, type, content type, payload and headers
	}{
		"Binary": {
			in:   delivery{Attributes: foreign("subject", "s", "time", "2026-01-02T03:04:05+01:00"), Headers: pairs("Traceparent", "00-1"), Key: "broker", Body: []byte("{}")},
			want: foreignID + " t broker paid application/json {} map[Traceparent:00-1 origin:/shop originid:1 originsubject:s origintime:2026-01-02T02:04:05Z traceparent:00-1]",
		},
		"PartitionKey": {in: delivery{Attributes: foreign("subject", "s", "partitionkey", "p", "lane", "fast")}, want: foreignID + " t p paid application/json  map[origin:/shop originid:1 originlane:fast originpartitionkey:p originsubject:s]"},
		"BrokersKey":   {in: delivery{Attributes: foreign(), Key: "\xff\x00"}, want: foreignID + " t %FF%00 paid application/json  map[origin:/shop originescaped:originkey originid:1 originkey:%FF%00]"},
		"BrokersKeyOutranksTheEvents": {
			in:   delivery{Attributes: foreign("subject", "s", "partitionkey", "p"), Key: "broker"},
			want: foreignID + " t broker paid application/json  map[origin:/shop originid:1 originpartitionkey:p originsubject:s]",
		},
		"OtherHeaders": {
			in: delivery{
				Attributes: foreign("digest", "%\xff", "time", "noon"),
				Headers:    pairs("ce_id", "1", "Ce-Digest", "%25%FF", "cloudEvents:type", "paid", "trace-id", "1", "sum", "%\x00"),
			},
			want: foreignID + " t  paid application/json  map[digest:%25%FF origin:/shop originescaped:digest sum originid:1 origintime:noon sum:%25%00 trace-id:1]",
		},
		"TakenNames": {
			in:   delivery{Attributes: foreign("origin", "theirs", "originid", "also theirs")},
			want: foreignID + " t  paid application/json  map[origin:theirs originid:also theirs originoriginid:1 originsource:/shop]",
		},
		"KeyHeader": {
			cfg: receive.Config{KeyHeader: "tenant"}, in: delivery{Attributes: foreign("partitionkey", "p"), Headers: pairs("Tenant", "h")},
			want: foreignID + " t h paid application/json  map[Tenant:h origin:/shop originid:1 originpartitionkey:p]",
		},
		"OurKeyStays": {
			cfg: receive.Config{KeyHeader: "tenant"}, in: delivery{Attributes: foreign("topic", "t", "lane", "1", "epoch", "1", "sequence", "1"), Headers: pairs("Tenant", "h"), Key: "broker"},
			want: foreignID + " t  paid application/json  map[origin:/shop originroute:t]",
		},
		"OurTopicWithAPrefix": {
			in:   delivery{Topic: "eu.orders", Attributes: foreign("topic", "orders", "lane", "1", "sequence", "1", "originroute", "earlier")},
			want: foreignID + " orders  paid application/json  map[origin:/shop originroute:eu.orders]",
		},
		"OurTopicFromAQueue": {
			in:   delivery{Topic: "billing", Attributes: foreign("topic", "orders", "lane", "1", "sequence", "1")},
			want: foreignID + " orders  paid application/json  map[origin:/shop originroute:orders]",
		},
		"ForeignRouteIsDropped": {
			in:   delivery{Attributes: foreign("originroute", "t")},
			want: foreignID + " t  paid application/json  map[origin:/shop originid:1]",
		},
		"TextSequence": {in: delivery{Attributes: foreign("sequence", "a7", "revision", "-3")}, want: foreignID + " t  paid application/json  map[origin:/shop originid:1 originrevision:-3 originsequence:a7]"},
		"JSON":         {in: delivery{Body: []byte(json + `"partitionkey":42,"data":{"a": 1}}`)}, want: foreignID + ` t 42 paid application/json {"a": 1} map[origin:/shop originid:1 originpartitionkey:42]`},
		"JSONWithText": {in: delivery{Body: []byte(json + `"datacontenttype":"text/xml","data":"<a b=\"c\"/>"}`)}, want: foreignID + ` t  paid text/xml <a b="c"/> map[origin:/shop originid:1]`},
		"JSONWithLines": {
			in:   delivery{Body: []byte(json + `"datacontenttype":"application/x-ndjson","data":"1\n2"}`)},
			want: foreignID + " t  paid application/x-ndjson 1\n2 map[origin:/shop originid:1]",
		},
		"JSONWithParameter": {
			in:   delivery{Body: []byte(json + `"datacontenttype":"text/plain; of=a+json","data":"a"}`)},
			want: foreignID + " t  paid text/plain; of=a+json a map[origin:/shop originid:1]",
		},
		"JSONWithString": {
			in:   delivery{Body: []byte(json + `"datacontenttype":"application/vnd.a+JSON ; v","data":"a"}`)},
			want: foreignID + ` t  paid application/vnd.a+JSON ; v "a" map[origin:/shop originid:1]`,
		},
		"Plain": {
			cfg: receive.Config{Plain: true}, in: delivery{ID: "1", Topic: "/shop", Key: "k", Headers: pairs("a b:", "1\n", "x", "1", "x", "2", "Content-Type", "text/csv"), Body: []byte("1,2")},
			want: foreignID + " /shop k /shop text/csv 1,2 map[Content-Type:text/csv a%20b%3A:1%0A originescaped:a%20b%3A x:1, 2]",
		},
		"PlainByHeaders": {
			cfg: receive.Config{IDHeader: "I", KeyHeader: "K", TypeHeader: "T"}, in: delivery{ID: "7", Topic: "/shop", Headers: pairs("i", "1", "k", "key", "t", "paid")},
			want: foreignID + " /shop key paid application/json  map[i:1 k:key t:paid]",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := start(t, c.cfg)
			if c.in.Topic == "" {
				c.in.Topic = "t"
			}
			f.store(c.in, c.in)
			got := f.drain()
			if len(got) != 1 {
				t.Fatalf("got %d messages and the dead %v, want one", len(got), f.dead())
			}
			m := got[0]
			delete(m.Headers, "originvia")
			if text := fmt.Sprintf("%s %s %s %s %s %s %v", m.ID, m.Topic, m.Key, m.Type, m.ContentType, m.Payload, m.Headers); text != c.want {
				t.Errorf("got  %s\nwant %s", text, c.want)
			}
		})
	}
}

func TestOurEventsArriveWhole(t *testing.T) {
	f := start(t, receive.Config{})
	sent := []outbox.Message{
		{EmptyKey: true, Payload: []byte{}, Revision: 7},
		{Key: "é 😀", Headers: map[string]string{"X-Tenant": `"a"`, "region": "eu"}},
		{Payload: bytes.Repeat([]byte{0, 0xff}, 1<<20)}, // over the outbox's own limit
	}
	for _, m := range sent {
		m.ID, m.Topic, m.Type, m.ContentType = uuid.New(), "orders", "placed", "application/cloudevents+json"
		f.store(event(t, m))
		got := f.drain()[0].Message
		maps.DeleteFunc(got.Headers, func(name, _ string) bool { return strings.HasPrefix(name, "origin") })
		if (got.Payload == nil) != (m.Payload == nil) || !bytes.Equal(got.Payload, m.Payload) {
			t.Errorf("key %q: the payload has changed", m.Key)
		}
		if got.Payload, m.Payload = nil, nil; fmt.Sprint(got) != fmt.Sprint(m) {
			t.Errorf("got %+v, want %+v", got, m)
		}
	}
}

func TestPlainIDsCountPerTopic(t *testing.T) {
	f, id := start(t, receive.Config{Plain: true}), uuid.NewString()
	f.store(receive.Delivery{ID: id, Topic: "placed"}, receive.Delivery{ID: id, Topic: "paid"})
	if got := f.drain(); len(got) != 2 {
		t.Errorf("got %d messages, want one of each topic", len(got))
	}
}

func TestLongKeysStayApart(t *testing.T) {
	f, long := start(t, receive.Config{Plain: true}), strings.Repeat("é", 300)
	f.store(receive.Delivery{ID: "1", Key: long + "a"}, receive.Delivery{ID: "2", Key: long + "b"}, receive.Delivery{ID: "3", Key: long + "a"})
	keys := map[string]int{}
	for _, m := range f.drain() {
		keys[m.Key]++
	}
	if len(keys) != 2 {
		t.Errorf("got the keys %v, want two", keys)
	}
}

func TestUndecodableIsKeptAsDead(t *testing.T) {
	for want, c := range map[string]struct {
		cfg receive.Config
		in  receive.Delivery
	}{
		"not a CloudEvent":        {},
		"attribute id is missing": {in: receive.Delivery{Attributes: pairs("specversion", "1.0")}},
		"not a JSON object":       {in: receive.Delivery{Attributes: pairs("datacontenttype", "application/cloudevents+json")}},
		"invalid character":       {in: receive.Delivery{Body: []byte(`{"specversion":`)}},
		`lacks the header "id"`:   {cfg: receive.Config{IDHeader: "id"}},
		"zero UUID":               {cfg: receive.Config{IDHeader: "id"}, in: receive.Delivery{Headers: pairs("id", uuid.Nil.String())}},
		"a line of headers":       {in: receive.Delivery{Headers: pairs("big", strings.Repeat("x", 1<<20))}},
	} {
		t.Run(want, func(t *testing.T) {
			f := start(t, c.cfg)
			c.in.ID, c.in.Key, c.in.Body = "7", "k", append(c.in.Body, "\xff garbage"...)
			f.store(c.in, c.in, step(t, "k", 1))
			if got := f.drain(); len(got) != 1 {
				t.Errorf("got %d messages, want the healthy one", len(got))
			}
			dead := f.dead()
			if len(dead) != 1 || !strings.Contains(dead[0].Reason, want) {
				t.Fatalf("got the dead messages %+v, want one with the reason %q", dead, want)
			}
			if got := f.payload(dead[0].ID); !bytes.HasSuffix(got, c.in.Body) {
				t.Errorf("the dead message ends in %q, want %q", got[max(0, len(got)-20):], c.in.Body)
			}
			if s := f.r.State(); s.Stored != 1 || s.Undecodable != 1 || s.Duplicates != 1 {
				t.Errorf("got %+v, want one of each count", s)
			}
		})
	}
}

func TestGarbageWithoutAnIDIsNeverADuplicate(t *testing.T) {
	f := start(t, receive.Config{Plain: true})
	f.store(receive.Delivery{}, receive.Delivery{})
	if f.drain(); len(f.dead()) != 2 {
		t.Errorf("got the dead messages %+v, want two", f.dead())
	}
}

func TestLargeMessageIsKeptInPartsAndHoldsItsKey(t *testing.T) {
	f := start(t, receive.Config{MaxPayload: 1024})
	large := outbox.Message{ID: uuid.New(), Topic: "t", Key: "k", Type: "t", Payload: bytes.Repeat([]byte("0123456789"), 250)}
	f.store(event(t, large), step(t, "k", 2), step(t, "other", 1))
	if got := f.drain(); len(got) != 1 || got[0].Key != "other" {
		t.Errorf("got %+v, want only the other key", got)
	}
	waiting, err := f.o.Parked(t.Context(), outbox.Filter{Key: "k"}, 0, 9)
	f.must(err)
	if dead := f.dead(); len(waiting) != 4 || len(dead) != 1 || !strings.HasSuffix(dead[0].Reason, "(part 1 of 3)") {
		t.Fatalf("got %+v, want the first part dead, and two more parts and a message behind it", waiting)
	}
	var whole []byte
	for _, part := range waiting[:3] {
		whole = append(whole, f.payload(part.ID)...)
	}
	if !bytes.Equal(whole, large.Payload) {
		t.Error("the parts do not add up to the payload")
	}
	_, err = f.o.Discard(t.Context(), outbox.Filter{All: true}, 0)
	f.must(err)
	if got := f.drain(); len(got) != 1 || got[0].Key != "k" {
		t.Errorf("after one discard, got %+v, want the key's next message", got)
	}
}

// event returns m as a relay publishes it.
func event(t *testing.T, m outbox.Message) receive.Delivery {
	t.Helper()
	attributes, err := cloudevents.Attributes("/test", &relay.Message{Message: m})
	if err != nil {
		t.Fatal(err)
	}
	return receive.Delivery{Attributes: attributes, Body: m.Payload}
}

// step returns the nth message of a key. It has the same id at every call.
func step(t *testing.T, key string, n int) receive.Delivery {
	t.Helper()
	payload := fmt.Append(nil, n)
	return event(t, outbox.Message{ID: uuid.NewSHA1(uuid.Nil, fmt.Append(payload, key)), Topic: "steps", Key: key, Type: "step", Payload: payload})
}
