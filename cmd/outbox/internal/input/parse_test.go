package input

import (
	"bytes"
	"testing"
	"unicode/utf8"

	"github.com/outbox-suite/outbox"
)

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"topic":"orders","key":"42","type":"order.placed","data":{"total":7}}`))
	f.Add([]byte(`{"topic":"t","key":"","data":[1 , 2],"headers":{"a":"\ud800"},"available_in":1e300,"revision":9223372036854775808}`))
	f.Add([]byte(`{"data_base64":"AA==","id":"0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11","type":"\ufffd"}`))
	f.Fuzz(func(t *testing.T, line []byte) {
		m, given, err := Parse(line)
		if err != nil {
			return
		}
		if !utf8.Valid(line) {
			t.Error("invalid UTF-8 is accepted")
		}
		if given != (m.ID != outbox.Message{}.ID) {
			t.Errorf("Parse reports given = %t with the id %v, want given to be true exactly if there is an id", given, m.ID)
		}
		if m.Payload != nil && !bytes.Contains(line, []byte("data")) {
			t.Errorf("the line has no data, but the payload is %q", m.Payload)
		}
		if !bytes.Contains(line, []byte("_base64")) && !bytes.Contains(line, []byte(`\u`)) && !bytes.Contains(line, m.Payload) {
			t.Errorf("the payload %q does not occur in the input line", m.Payload)
		}
		if m.Delay < 0 {
			t.Errorf("the delay is %v, want at least 0", m.Delay)
		}
	})
}
