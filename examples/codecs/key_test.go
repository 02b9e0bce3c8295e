package codecs

import (
	"net/http"
	"testing"

	"github.com/outbox-suite/outbox/relay"
)

func TestDecodeKeyMarksErrors(t *testing.T) {
	codec, r := customerCodec(t)
	for _, text := range []string{"", "customer-7", "AAAA"} {
		if _, err := DecodeKey(codec, text); !relay.IsPermanent(err) {
			t.Errorf("key %q: got %v, want a permanent error", text, err)
		}
	}

	text, err := EncodeKey(codec, Customer{})
	check(t, err)
	r.failWith(http.StatusServiceUnavailable)
	_, err = DecodeKey(codec, text)
	if !relay.IsUnavailable(err) || relay.IsPermanent(err) {
		t.Errorf("got %v, want an outage", err)
	}
}
