package integration_test

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/uuid"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/testing/sinktest"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/rabbitmq"
)

// frameMax is the server's default frame_max.
const frameMax = 128 << 10

// longTrace fits in a frame until the server adds x-death.
var longTrace = strings.Repeat("a", frameMax-150)

// sendLong sends a message whose headers exceed frame_max. It passes through a queue in which it expires at once.
func (b *broker) sendLong(queue string, body []byte) error {
	retry := "retry." + uuid.NewString()
	if err := b.declare(retry, amqp.QueueTypeClassic, amqp.Table{"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}); err != nil {
		return err
	}
	return b.publish("", retry, amqp.Publishing{Headers: amqp.Table{"trace": longTrace}, Body: body})
}

// behindTLS returns a URL and options that reach the server through TLS.
func (b *broker) behindTLS(tb testing.TB) (string, amqp.Config) {
	tb.Helper()
	web := httptest.NewTLSServer(nil) // for its certificate
	web.Close()
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: web.TLS.Certificates})
	must(tb, err)
	tb.Cleanup(func() { _ = listener.Close() })
	pipe := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := new(net.Dialer).DialContext(tb.Context(), "tcp", b.Address)
			if err != nil {
				_ = client.Close()
				continue
			}
			go pipe(server, client)
			go pipe(client, server)
		}
	}()
	roots := x509.NewCertPool()
	roots.AddCert(web.Certificate())
	return "amqps://" + user + ":" + password + "@" + listener.Addr().String(), amqp.Config{TLSClientConfig: &tls.Config{RootCAs: roots}}
}

// The client cannot read any of these headers.
func testHardHeaders(t *testing.T, b *broker) {
	var deep any = true
	for range 40 {
		deep = []any{deep}
	}
	many := amqp.Table{}
	for i := range 9000 {
		many[strconv.Itoa(i)] = true
	}
	hard := []struct {
		headers amqp.Table
		want    cloudevents.Attribute
	}{
		{amqp.Table{"deep": deep}, cloudevents.Attribute{Name: "deep", Value: strings.Repeat("[", 40) + "true" + strings.Repeat("]", 40)}},
		{amqp.Table{"list": make([]any, 9000)}, cloudevents.Attribute{Name: "list", Value: "[" + strings.Repeat("null,", 8999) + "null]"}},
		{many, cloudevents.Attribute{Name: "8999", Value: "true"}},
	}
	secure, options := b.behindTLS(t)
	for name, s := range map[string]*rabbitmq.Source{"plain": b.source(t), "TLS": source(t, secure, rabbitmq.SourceConfig{}, options)} {
		t.Run(name, func(t *testing.T) {
			sink := &sinktest.Sink{Name: b.topic(t, amqp.QueueTypeClassic, nil)}
			in := sink.Start(t, s)
			arrives := func(i int, want cloudevents.Attribute) {
				in.Until(t, "the header "+want.Name, func() bool { return len(sink.Stored()) > i })
				if !slices.Contains(sink.Stored()[i].Headers, want) {
					t.Errorf("the header %s is missing or changed", want.Name)
				}
			}
			for i, h := range hard {
				b.send(t, "", sink.Name, amqp.Publishing{Headers: h.headers, Body: []byte(strconv.Itoa(i))})
				arrives(i, h.want)
			}
			must(t, b.sendLong(sink.Name, []byte(strconv.Itoa(len(hard)))))
			arrives(len(hard), cloudevents.Attribute{Name: "trace", Value: longTrace})
			b.send(t, "", sink.Name, numbers(len(hard)+1, 10)...)
			sink.Counts(t, 10)
		})
	}
	untrusting := source(t, secure, rabbitmq.SourceConfig{}, amqp.Config{})
	new(sinktest.Sink).Start(t, untrusting).Fails(t, "certificate")
}
