package input

import (
	"bytes"
	"encoding/json"
	"testing"
	"unicode/utf8"
)

func FuzzMessages(f *testing.F) {
	f.Add([]byte(`{"topic":"orders","key":"42","type":"order.placed","data":{"total":7}}`))
	f.Add([]byte(`{"topic":"t","key":"","data":[1 , 2],"headers":{"a":"\ud800"},"available_in":1e300,"revision":9223372036854775808}`))
	f.Add([]byte(`{"data_base64":"AA==","id":"0199d3c5-6a4e-7c1e-9a53-0d5b8a3f9a11","type":"\ufffd"}`))
	f.Add([]byte("[" + first + ",\n" + second + `]{"messages":[` + first + `],"next_after":null}`))
	f.Fuzz(func(t *testing.T, file []byte) {
		_, _ = readCorrections(bytes.NewReader(file)) // it must not panic
		all, err := readMessages(bytes.NewReader(file))
		if !utf8.Valid(file) { // it may be UTF-16
			return
		}
		if json.Valid(file) && err != nil && bytes.Contains([]byte(err.Error()), []byte("is not valid JSON")) {
			t.Errorf("valid JSON gives %v", err)
		}
		for _, m := range all {
			if !bytes.Contains(file, []byte("_base64")) && !bytes.Contains(file, []byte(`\u`)) && !bytes.Contains(file, m.Payload) {
				t.Errorf("the payload %q does not occur in the input", m.Payload)
			}
			if m.Delay < 0 {
				t.Errorf("the delay is %v, want at least 0", m.Delay)
			}
		}
	})
}
