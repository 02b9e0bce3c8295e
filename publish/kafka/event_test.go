package kafka

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox"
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
