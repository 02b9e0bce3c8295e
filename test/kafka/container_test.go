package kafka_test

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/testcontainers/testcontainers-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/internal/testing/dockertest"
	"github.com/outbox-suite/outbox/internal/testing/long"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/publish/publishtest"
	"github.com/outbox-suite/outbox/publish/sourcetest"
	"github.com/outbox-suite/outbox/relay"
)

// TestServers runs the suite against the container images that the environment names. Each is a
// single broker, whose advertised address is ignored.
func TestServers(t *testing.T) {
	for _, s := range []struct {
		name, env, image string
		cmd              []string
	}{
		{"kafka", "OUTBOX_IMAGE_KAFKA", "apache/kafka", nil},
		{"redpanda", "OUTBOX_IMAGE_REDPANDA", "redpandadata/redpanda", []string{"redpanda", "start", "--mode=dev-container", "--smp=1"}},
	} {
		t.Run(s.name, func(t *testing.T) {
			image := os.Getenv(s.env)
			if image == "" {
				long.Missing(t, s.name, s.env+" names no image; "+s.image+" would do")
			}
			b := dockertest.Launch(t, image, "9092/tcp", func(ctx context.Context, address string) error {
				_, err := reader{"broker:9092", []kgo.Opt{via(address)}}.newTopic(ctx, 1, nil)
				return err
			}, testcontainers.WithCmd(s.cmd...))
			b.RemoveAfter(t)
			r := reader{"broker:9092", []kgo.Opt{via(b.Address)}}
			for name, c := range map[string]kafka.Config{"plain": {}, "transactions": {TransactionalID: "shop"}} {
				t.Run(name, func(t *testing.T) {
					publishtest.Run(t, containerTarget(b, r, c))
				})
			}
			t.Run("source", func(t *testing.T) {
				target := sourceTarget(b.Address)
				target.Kill, target.Start = b.Kill, b.Start
				sourcetest.Run(t, target)
			})
		})
	}
}

// containerTarget returns the suite's target for a configuration.
func containerTarget(b *dockertest.Container, r reader, c kafka.Config) publishtest.Target {
	c.MissingGrace = 4 * time.Second
	return publishtest.Target{
		New: func(context.Context) (relay.Publisher, error) {
			return kafka.Connect("broker:9092", c, via(b.Address))
		},
		Topic:   func(ctx context.Context) (string, error) { return r.newTopic(ctx, 2, nil) },
		Consume: r.consume, Later: r.later,
		Kill: b.Kill, Start: b.Start,
		Pause: b.Pause, Resume: b.Resume,
		Network: &publishtest.Network{
			Address: b.Address,
			New: func(_ context.Context, addr string) (relay.Publisher, error) {
				return kafka.Connect(addr, c, via(addr))
			},
		},
		TooLarge: 1 << 20,
		Unknown:  "topic.nowhere", Remedy: "--create --topic topic.nowhere", Unroutable: "no/topic",
		KeepsNil: true,
		Patience: time.Minute, // a JVM starts slowly
	}
}
