package cloudevents_test

import (
	"fmt"
	"testing"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/relay"
)

func TestPlainHeaders(t *testing.T) {
	var m relay.Message
	m.Headers = map[string]string{
		"traceparent": "p", "tracestate": "a=1, b=2", "X-Tenant": "é", "region": "",
		"CE-id": "x", "ce_id": "x", "cloudevents_id": "x", "Content-Type": "x",
		"a b": "x", "a:b": "x", "": "x", "lines": "a\r\nb: c", "bytes": "\xff",
	}
	for _, c := range []struct {
		names []string
		want  string
	}{
		{nil, "[{traceparent p} {tracestate a=1, b=2}]"},
		{[]string{"x-tenant", "absent", "ce_id", "traceparent"}, "[{X-Tenant é} {traceparent p} {tracestate a=1, b=2}]"},
		{[]string{"*"}, "[{X-Tenant é} {region } {traceparent p} {tracestate a=1, b=2}]"},
	} {
		if got := fmt.Sprint(cloudevents.PlainHeaders(&m, c.names)); got != c.want {
			t.Errorf("PlainHeaders(%q) = %s, want %s", c.names, got, c.want)
		}
	}
}

func TestIsStructured(t *testing.T) {
	for contentType, want := range map[string]bool{
		cloudevents.ContentType: true, " Application/CloudEvents-batch+json": true, "application/cloudevents": true,
		"application/json": false, "": false,
	} {
		if got := cloudevents.IsStructured(contentType); got != want {
			t.Errorf("IsStructured(%q) = %v, want %v", contentType, got, want)
		}
	}
}
