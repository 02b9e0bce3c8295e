package amqp1

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/relay"
)

// offline returns a publisher for a test that sends nothing.
func offline(t *testing.T, cfg Config) *Publisher {
	t.Helper()
	p, err := Connect("amqp://127.0.0.1", cfg, amqp.ConnOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func sample() relay.Message {
	return relay.Message{
		Message: outbox.Message{
			ID: uuid.New(), Topic: "orders", Key: "order-1", Type: "placed", ContentType: "application/json",
			Payload: []byte("{}"), Headers: map[string]string{"X-Tenant": "acme"},
		},
		Seq: 7, Lane: 1, Epoch: 2, Attempt: 3, CreatedAt: time.Date(2026, 1, 31, 15, 4, 5, 0, time.UTC),
	}
}

func TestConnectRefuses(t *testing.T) {
	for _, servers := range []string{"", "host", "http://host", "amqp://", "amqp://u:hunter2@host:port", "amqp://u:hunter2%zz@host", "amqp://host/path", "amqp://host?a=b", "amqp://host,"} {
		if _, err := Connect(servers, Config{}, amqp.ConnOptions{}); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, want an error without the password", servers, err)
		}
	}
	key := SharedAccessKey("policy", "key")
	errorOf := func(_ *Publisher, err error) error { return err }
	for want, err := range map[string]error{
		"write amqps://":     errorOf(Connect("amqp://host", Config{}, amqp.ConnOptions{TLSConfig: new(tls.Config)})),
		"exclude each other": errorOf(Connect("amqp://host", Config{Prefix: "a", Address: strings.ToLower}, amqp.ConnOptions{})),
		"URI reference":      errorOf(Connect("amqp://host", Config{Source: "a b"}, amqp.ConnOptions{})),
		"no token function":  errorOf(ConnectServiceBus("host", nil, Config{}, amqp.ConnOptions{})),
		"not a host":         errorOf(ConnectServiceBus("Endpoint=sb://host/;SharedAccessKey=hunter2", key, Config{}, amqp.ConnOptions{})),
	} {
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if p, err := ConnectServiceBus("host", key, Config{}, amqp.ConnOptions{}); err != nil || p.servers[0].String() != "host:5671" || !p.servers[0].secure {
		t.Errorf("Service Bus does not use TLS on port 5671 (error %v)", err)
	}
}

func TestAddress(t *testing.T) {
	for _, c := range []struct {
		prefix, tenant, topic, want string
		bus                         bool
	}{
		{"shop.", "a.", "b/c d", "shop.a.b/c d", false},
		{"/queues/", "", "a/b c+%2F?ü", "/queues/a%2Fb%20c%2B%252F%3F%C3%BC", false},
		{"/exchanges/", "tenant/", "a/b", "/exchanges/tenant/a%2Fb", false},
		{"", "", "", "", false},
		{"", "", "\xff", "", false},
		{"shop/", "", "Orders_1.a-b", "shop/Orders_1.a-b", true},
		{"", "", "$cbs", "", true},
		{"", "", "orders?a", "", true},
		{"", "", strings.Repeat("a", 261), "", true},
	} {
		p, m := offline(t, Config{Prefix: c.prefix}), sample()
		if m.Prefix, m.Topic = c.tenant, c.topic; c.bus {
			p.tokens = SharedAccessKey("policy", "key")
		}
		if got, err := p.address(&m); (err != nil) != (c.want == "") || err == nil && got != c.want {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

func TestEncode(t *testing.T) {
	p := offline(t, Config{PlainHeaders: []string{"*", "x-named"}})
	for contentType, native := range map[string]bool{"application/json": true, "application/cloudevents+json": false, "text/plain; name=ü": false, "": false} {
		m := sample()
		m.ContentType, m.Replay = contentType, 2
		for _, header := range []string{"x-named", "x-delay", "_AMQ_DUPL_ID", "JMSXGroupID", "CC"} {
			m.Headers[header] = "1"
		}
		out, err := p.encode(&m, m.Topic)
		if err != nil {
			t.Fatal(err)
		}
		if !out.Header.Durable || out.Properties.MessageID != m.ID.String()+"-replay-2" || *out.Properties.GroupID != m.Key || (out.Properties.ContentType != nil) != native {
			t.Errorf("%q: the header is %+v and the properties are %+v", contentType, out.Header, out.Properties)
		}
		for header := range m.Headers {
			if _, plain := out.ApplicationProperties[header]; plain != (header == "X-Tenant" || header == "x-named") {
				t.Errorf("header %s is plain: %t", header, plain)
			}
		}
		var read amqp.Message
		wire, err := out.MarshalBinary()
		if err := errors.Join(err, read.UnmarshalBinary(wire)); err != nil {
			t.Fatal(err)
		}
		if got, err := Decode(&read); err != nil || !reflect.DeepEqual(got, m) {
			t.Errorf("Decode = %+v, %v, want %+v", got, err, m)
		}
		if m.Payload[0] = '!'; out.Data[0][0] == '!' {
			t.Error("the payload is not copied")
		}
	}
	m := sample()
	m.Key = "\xff"
	if err := p.Publish(t.Context(), []relay.Message{m})[0]; !relay.IsPermanent(err) {
		t.Errorf("a key that is not UTF-8: got %v, want a permanent error", err)
	}
}

func TestServiceBusGetsAnIDForEachTenant(t *testing.T) {
	p := offline(t, Config{})
	p.tokens = SharedAccessKey("policy", "key")
	ids := make(map[any]bool)
	for _, prefix := range []string{"one.", "two.", "one."} {
		m := sample()
		m.ID, m.Prefix = uuid.Max, prefix
		out, err := p.encode(&m, "all")
		if err != nil {
			t.Fatal(err)
		}
		ids[out.Properties.MessageID] = true
		if got := out.ApplicationProperties["cloudEvents_id"]; got != m.ID.String() {
			t.Errorf("the event's id is %v, want %v", got, m.ID)
		}
	}
	if len(ids) != 2 {
		t.Errorf("two tenants and a repeat have the message-ids %v, want two", ids)
	}
}

func TestServiceBusLimitsProperties(t *testing.T) {
	p := offline(t, Config{})
	p.tokens = SharedAccessKey("policy", "key")
	value := strings.Repeat("a", 30<<10)
	for fits, all := range map[bool][]map[string]string{
		true:  {{"a": value, "b": value}},
		false: {{"a": value + value}, {"a": value, "b": value, "c": value}},
	} {
		for _, headers := range all {
			m := sample()
			m.Headers = headers
			if _, err := p.encode(&m, m.Topic); (err == nil) != fits {
				t.Errorf("%d headers: got %v, want them to fit: %t", len(headers), err, fits)
			}
		}
	}
}

func TestDecodeReadsOtherProducers(t *testing.T) {
	at := sample().CreatedAt
	raw := &amqp.Message{Data: [][]byte{[]byte("a"), []byte("b")}, ApplicationProperties: map[string]any{
		"cloudEvents:specversion": "1.0", "cloudEvents:id": "1", "cloudEvents:source": "/shop", "cloudEvents_type": "placed",
		"cloudEvents_time": at, "cloudEvents_count": int32(3), "other": "ignored",
	}}
	if m, err := Decode(raw); err != nil || string(m.Payload) != "ab" || !m.CreatedAt.Equal(at) || !reflect.DeepEqual(m.Headers, map[string]string{"count": "3"}) {
		t.Errorf("Decode = %+v, %v", m, err)
	}
	raw.Data, raw.Value = nil, "text"
	if _, err := Decode(raw); err == nil {
		t.Error("a body that is a value is lost without an error")
	}
}

func class(err error) string {
	switch {
	case err == nil:
		return "accepted"
	case relay.IsPermanent(err):
		return "never"
	case relay.IsBackpressure(err):
		return "backpressure"
	case relay.IsUnavailable(err):
		return "unavailable"
	}
	return "again"
}

func TestErrorClasses(t *testing.T) {
	remote := func(c amqp.ErrCond) *amqp.Error { return &amqp.Error{Condition: c, Description: "why"} }
	rejected := func(c amqp.ErrCond) error { return refusal(&amqp.StateRejected{Error: remote(c)}) }
	for want, errs := range map[string][]error{
		"accepted": {refusal(&amqp.StateAccepted{})},
		"never": { // there is no grace period
			refusal(&amqp.StateReleased{}), remote(amqp.ErrCondNotFound), &amqp.LinkError{RemoteErr: remote(amqp.ErrCondResourceDeleted)},
			rejected(amqp.ErrCondMessageSizeExceeded), remote(amqp.ErrCondMessageSizeExceeded),
		},
		"backpressure": {
			refusal(&amqp.StateModified{}), refusal(&amqp.StateRejected{}), errNoCredit, rejected(amqp.ErrCondResourceLimitExceeded),
			rejected(condDisabled), &amqp.SessionError{RemoteErr: remote(amqp.ErrCondUnauthorizedAccess)},
		},
		"unavailable": {
			rejected(condBusy), rejected(condTimeout), rejected(condCancelled), rejected(amqp.ErrCondInternalError), net.ErrClosed,
			&amqp.LinkError{RemoteErr: remote(amqp.ErrCondDetachForced)}, &amqp.ConnError{RemoteErr: remote(amqp.ErrCondNotFound)},
		},
		"again": {
			refusal(nil), rejected(amqp.ErrCondNotAllowed), rejected("failed"), &amqp.LinkError{RemoteErr: remote(amqp.ErrCondMessageSizeExceeded)},
		},
	} {
		for _, cause := range errs {
			err := offline(t, Config{MissingGrace: -1}).newCall([]relay.Message{sample()}).explain(&link{address: "shop.orders"}, 0, cause)
			if class(err) != want || err != nil && (!strings.Contains(err.Error(), `topic "orders"`) || strings.Contains(err.Error(), "*Error{")) {
				t.Errorf("%v: got %s (%v), want %s", cause, class(err), err, want)
			}
		}
	}
}

// An exchange may route all of an address's messages but one.
func TestReleasedMessageHasItsOwnGrace(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c, l := offline(t, Config{}).newCall([]relay.Message{sample(), sample()}), new(link)
		for _, want := range []string{"backpressure", "never"} {
			_ = c.explain(l, 1, nil)
			if err := c.explain(l, 0, errReleased); class(err) != want {
				t.Errorf("got %s (%v), want %s", class(err), err, want)
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestSharedAccessKey(t *testing.T) {
	bubble.Test(t, func(t *testing.T) { // the time is midnight UTC on 1 January 2000
		const want = "SharedAccessSignature sr=amqps%3a%2f%2fshop.example%2forders&sig=ieLQPp17u4nB7MKj%2Ffm3PMNt46JlyFWJ7srUMryF8Nc%3D&se=946688400&skn=send"
		got, expires, err := SharedAccessKey("send", "c2VzYW1l")(t.Context(), "amqps://shop.example/Orders")
		if got != want || expires.Unix() != 946688400 || err != nil {
			t.Errorf("got %q, %v, %v, want %q", got, expires, err, want)
		}
	})
}

func TestSilentServerBlocksNobody(t *testing.T) {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	p, err := Connect("amqp://"+listener.Addr().String(), Config{}, amqp.ConnOptions{})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error)
	go func() { result <- p.Publish(ctx, []relay.Message{sample()})[0] }()
	conn, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	cancel()
	if err := <-result; class(err) != "unavailable" {
		t.Errorf("after the context's end: got %s (%v)", class(err), err)
	}
	_ = p.Close()
	if err := p.Publish(t.Context(), []relay.Message{sample()})[0]; class(err) != "unavailable" {
		t.Errorf("after Close: got %s (%v)", class(err), err)
	}
}
