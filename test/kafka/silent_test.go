package kafka_test

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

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
		r.options = []kgo.Opt{kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			if strings.HasPrefix(address, "silent") {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		})}
		in, p := (&sinktest.Sink{Name: "billing"}).Start(t, r.source(t, name)), connect(t, r, c, r.options...)
		must(t, suite.Publish(t, p, suite.Message(name, "a"))[0])
		in.Holds(t)
		_, err := p.Probe(t.Context())
		must(t, err)
	})
}
