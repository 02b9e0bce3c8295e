// Package hooks_test checks what each publisher makes of an error from the user's dialer or login.
package hooks_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"github.com/aws/aws-sdk-go-v2/aws"
	gonats "github.com/nats-io/nats.go"
	"github.com/rabbitmq/amqp091-go"
	goredis "github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/amqp1"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/publish/pubsub"
	"github.com/outbox-suite/outbox/publish/rabbitmq"
	"github.com/outbox-suite/outbox/publish/redis"
	"github.com/outbox-suite/outbox/publish/sns"
	"github.com/outbox-suite/outbox/publish/sqs"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/awstest"
)

// A hook fails with its error.
type hook struct{ err error }

func (h hook) Dial(string, string) (net.Conn, error)                         { return nil, h.err }
func (h hook) DialContext(context.Context, string, string) (net.Conn, error) { return nil, h.err }
func (h hook) RoundTrip(*http.Request) (*http.Response, error)               { return nil, h.err }
func (h hook) Retrieve(context.Context) (aws.Credentials, error)             { return aws.Credentials{}, h.err }

type publisher interface {
	relay.Publisher
	relay.Prober
	io.Closer
}

// open returns a broker's publisher that must call h before it sends anything.
func open(t *testing.T, broker string, h hook) (p publisher) {
	t.Helper()
	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	address := server.Listener.Addr().String()
	amazon := awstest.Config(address)
	amazon.Credentials = h
	var err error
	switch broker {
	case "amqp1":
		p, err = amqp1.Connect("amqp://"+address, amqp1.Config{}, amqp.ConnOptions{SASLType: func(*amqp.Conn) error { return h.err }})
	case "kafka":
		p, err = kafka.Connect(address, kafka.Config{}, kgo.Dialer(h.DialContext))
	case "nats":
		p, err = nats.Connect("nats://"+address, nats.Config{}, gonats.SetCustomDialer(h))
	case "pubsub":
		p, err = pubsub.New(&http.Client{Transport: h}, server.URL, "my-shop", pubsub.Config{})
	case "rabbitmq":
		p, err = rabbitmq.Connect("amqp://"+address, rabbitmq.Config{}, amqp091.Config{Dial: h.Dial})
	case "redis":
		p, err = redis.Connect(&goredis.Options{Addr: address, Dialer: h.DialContext}, redis.Config{})
	case "sns":
		p, err = sns.New(amazon, sns.Config{Account: awstest.Account})
	case "sqs":
		p, err = sqs.New(amazon, sqs.Config{Account: awstest.Account})
	case "webhook":
		p, err = webhook.New(server.URL, webhook.Config{
			Allow:       []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")},
			Credentials: func(context.Context) (webhook.Credentials, error) { return webhook.Credentials{}, h.err },
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func TestMarksReachTheRelay(t *testing.T) {
	for _, broker := range []string{"amqp1", "kafka", "nats", "pubsub", "rabbitmq", "redis", "sns", "sqs", "webhook"} {
		t.Run(broker, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
			defer cancel()
			failure := errors.New("the vault is sealed")
			for _, want := range []error{relay.Permanent(failure), relay.RetryAfter(relay.Unavailable(failure), time.Minute)} {
				got := open(t, broker, hook{want}).Publish(ctx, []relay.Message{suite.Message("orders", "42")})[0]
				if relay.ErrorKind(got) != relay.ErrorKind(want) || relay.AskedDelay(got) != relay.AskedDelay(want) {
					t.Errorf("got %s after %v (%v), want %s after %v", relay.ErrorKind(got), relay.AskedDelay(got), got, relay.ErrorKind(want), relay.AskedDelay(want))
				}
			}
		})
	}
}

func TestProbeReportsAnUnreachableBroker(t *testing.T) {
	for _, broker := range []string{"amqp1", "kafka", "nats", "rabbitmq", "redis"} {
		t.Run(broker, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
			defer cancel()
			p := open(t, broker, hook{&net.OpError{Op: "dial", Err: errors.New("connection refused")}})
			if _, err := p.Probe(ctx); !passthrough.IsUnreachable(p, err) {
				t.Errorf("got %v, want an unreachable broker", err)
			}
		})
	}
}
