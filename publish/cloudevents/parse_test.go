package cloudevents_test

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/publish/cloudevents"
)

// FuzzParse checks that text survives a round trip exactly, and a JSON payload by value.
func FuzzParse(f *testing.F) {
	f.Add("orders", "42", "order.placed", "application/json", []byte(`{"a" : 1.0, "a":2e3}`), "traceparent", "00-1", int64(1), 0, false)
	f.Add("a b", "\r\nce-id: x", "%41", "", []byte(nil), "X:\r\n", " \x00\u2028\" ", int64(-1), 3, true)
	f.Add("", " ", "\t", "a/b", []byte{0}, "nodata", "true", int64(1)<<62, -3, false)
	f.Add("", "", "", "application/json", []byte("null"), "partitionkey", "mine", int64(0), 0, false)
	f.Add("", "k", "", "a/b+json", []byte("\n[1,\r\n2]\n"), "data", "x", int64(0), 1, false)
	f.Fuzz(func(t *testing.T, topic, key, typ, contentType string, payload []byte, name, value string, revision int64, replay int, none bool) {
		m := fuzzed(topic, key, typ, contentType, payload, name, value, revision, replay, none)
		event := cloudevents.Append(nil, cloudevents.DefaultSource, &m)
		if key != "" {
			event = cloudevents.AppendAttribute(event, cloudevents.PartitionKey, key)
		}
		if !json.Valid(event) {
			t.Fatalf("%s is not JSON", event)
		}
		got, err := cloudevents.Parse(event)
		if err != nil {
			t.Fatalf("%s: %v", event, err)
		}
		for _, text := range []string{topic, key, typ, contentType, name, value} {
			if !utf8.ValidString(text) {
				return // invalid text is replaced, so there is nothing to compare
			}
		}
		var sent, read bytes.Buffer
		if bytes.ContainsAny(payload, " \t\r\n") && json.Compact(&sent, m.Payload) == nil && json.Compact(&read, got.Payload) == nil {
			m.Payload, got.Payload = sent.Bytes(), read.Bytes()
		}
		if !reflect.DeepEqual(got, m) {
			t.Errorf("sent %+v as\n%s\nand got %+v", m, event, got)
		}
	})
}

func TestParseForeign(t *testing.T) {
	const start = `{"specversion":"1.0","id":"7","source":"/a","type":"t",`
	for _, event := range []string{
		"", "null", "[]", "7", `{"specversion":"1.0"`, `{}`, `{"specversion":"0.3"}`, `{"specversion":1.0,"id":7}`,
		start + `"attempt":"x"}`, start + `"attempt":1.5}`, start + `"data_base64":"%"}`,
		start + `"data_base64":"","data":1}`, start + `"data_base64":7}`, start + `"nodata":7}`,
	} {
		if m, err := cloudevents.Parse([]byte(event)); err == nil {
			t.Errorf("Parse read %s as %+v, want an error", event, m)
		}
	}
}
