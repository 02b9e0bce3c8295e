package kafka_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/outbox-suite/outbox/internal/testing/sinktest"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/kafka"
)

// Brokers that neither answer nor refuse must not hide the one that works.
func TestSilentSeeds(t *testing.T) {
	eachWay(t, func(t *testing.T, c kafka.Config, options ...kfake.Opt) {
		_, r := newCluster(t, options...)
		name := topic(t, r, 1, nil)
		r.addr = "silent1:9092,silent2:9092," + r.addr + ",silent3:9092"
		r.options = []kgo.Opt{dialing("silent", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })}
		in, p := (&sinktest.Sink{Name: "billing"}).Start(t, r.source(t, name)), connect(t, r, c, r.options...)
		must(t, suite.Publish(t, p, suite.Message(name, "a"))[0])
		in.Holds(t)
		_, err := p.Probe(t.Context())
		must(t, err)
	})
}

// The seeds are asked in random order, so the test probes several times.
func TestDownSeedHidesNoWrongPassword(t *testing.T) {
	t.Parallel()
	_, r := newCluster(t, kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", user, password))
	r.addr += ",down:9092"
	p := connect(t, r, kafka.Config{}, kgo.SASL(plain.Auth{User: user, Pass: "sesame"}.AsMechanism()),
		dialing("down", func(context.Context) error { return syscall.ECONNREFUSED }))
	for range 20 {
		if _, err := p.Probe(t.Context()); !strings.Contains(fmt.Sprint(err), "another user or password") {
			t.Fatalf("Probe = %v, want an error about the login", err)
		}
	}
}

// dialing makes a client call fail instead of dialing an address with the prefix.
func dialing(prefix string, fail func(context.Context) error) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		if strings.HasPrefix(address, prefix) {
			return nil, fail(ctx)
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	})
}
