package kafka

import (
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/relay"
)

// Debezium copies columns to a record, so only null and empty tell what a message lacks.
func TestDecodeTellsNullFromEmpty(t *testing.T) {
	empty := []byte{}
	for name, c := range map[string]struct {
		key, value []byte
		header     kgo.RecordHeader
		want       outbox.Message
	}{
		"null revision":      {header: kgo.RecordHeader{Key: "ce_revision"}},
		"null time":          {header: kgo.RecordHeader{Key: "ce_time"}},
		"null extension":     {header: kgo.RecordHeader{Key: "ce_tenant"}},
		"null subject":       {header: kgo.RecordHeader{Key: "ce_subject"}},
		"empty key":          {key: empty, header: kgo.RecordHeader{Key: "ce_subject", Value: empty}, want: outbox.Message{EmptyKey: true}},
		"only empty subject": {header: kgo.RecordHeader{Key: "ce_subject", Value: empty}},
		"only empty key":     {key: empty},
		"empty value":        {value: empty, want: outbox.Message{Payload: empty}},
		"empty extension":    {header: kgo.RecordHeader{Key: "ce_tenant", Value: empty}, want: outbox.Message{Headers: map[string]string{"tenant": ""}}},
	} {
		r := &kgo.Record{Key: c.key, Value: c.value, Headers: []kgo.RecordHeader{c.header}}
		for _, required := range []string{"specversion", "id", "source", "type"} {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: prefix + required, Value: []byte("1.0")})
		}
		m, err := Decode(r)
		if c.want.ID, c.want.Type = m.ID, "1.0"; err != nil || !reflect.DeepEqual(m.Message, c.want) {
			t.Errorf("%s: got %#v, %v, want %#v", name, m.Message, err, c.want)
		}
	}
}

// A client's hook may append to a record's key or headers, which share their memory.
func TestRecordPartsDoNotOverlap(t *testing.T) {
	m := &relay.Message{Message: outbox.Message{Key: "key", Payload: []byte("value")}}
	r, size := newRecord("t", m.Key, m, []cloudevents.Attribute{{Name: "a", Value: "one"}, {Name: "b"}, {Name: "c", Value: "two"}})
	_ = append(r.Key, 'x')
	for _, h := range r.Headers {
		_ = append(h.Value, 'x')
	}
	want := []kgo.RecordHeader{{Key: "a", Value: []byte("one")}, {Key: "b", Value: []byte{}}, {Key: "c", Value: []byte("two")}}
	if string(r.Key) != "key" || !reflect.DeepEqual(r.Headers, want) {
		t.Errorf("got the key %q and the headers %q, want \"key\" and %q", r.Key, r.Headers, want)
	}
	if want := recordOverhead + 3*headerOverhead + len("keyvalueaonebctwo"); size != want {
		t.Errorf("the size is %d, want %d", size, want)
	}
}

func TestUsualHeadersHaveThePrefix(t *testing.T) {
	for attribute, header := range usualHeaders {
		if header != prefix+attribute {
			t.Errorf("the header of %s is %s", attribute, header)
		}
	}
}

func BenchmarkEncode(b *testing.B) {
	p, err := Connect("127.0.0.1:1", Config{})
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = p.Close() }()
	m := &relay.Message{
		Message: outbox.Message{Topic: "orders", Key: "order-42", Type: "order.placed", Payload: make([]byte, 200)},
		Seq:     1_000_000, Epoch: 1000, Attempt: 1, CreatedAt: time.Date(2026, 1, 2, 3, 4, 5, 678_000, time.UTC),
	}
	b.ReportAllocs()
	for b.Loop() {
		if _, _, err := p.encode(m); err != nil {
			b.Fatal(err)
		}
	}
}
