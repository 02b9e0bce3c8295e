package kafka_test

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/testcontainers/testcontainers-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/internal/harness/scenario"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/dockertest"
	"github.com/outbox-suite/outbox/internal/testing/jobtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/suite"
	"github.com/outbox-suite/outbox/publish/kafka"
	"github.com/outbox-suite/outbox/publish/publishtest"
	"github.com/outbox-suite/outbox/publish/sourcetest"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
)

// TestKafka runs the publishers' suite on Apache Kafka.
func TestKafka(t *testing.T) {
	level.Gate(t, "tests Kafka's main promises")
	t.Parallel()
	b := kafkatest.Start(t)
	runPublishers(t, b.Address, b)
	t.Run("fences", func(t *testing.T) {
		r := reader{addr: b.Address}
		awaitTransactions(t, r)
		t.Run("StaleRelayIsFenced", func(t *testing.T) { staleRelayIsFenced(t, r) })
		t.Run("OwnerTakesTheProducerBack", func(t *testing.T) { ownerTakesTheProducerBack(t, r) })
	})
}

// TestKafkaSource has its own broker, so that it need not wait for TestKafka.
func TestKafkaSource(t *testing.T) {
	level.Gate(t, "tests Kafka's main promises")
	t.Parallel()
	b := kafkatest.Start(t)
	runSources(t, b.Address, b)
}

// awaitTransactions waits until a broker that has just started can coordinate transactions.
func awaitTransactions(t *testing.T, r reader) {
	t.Helper()
	p, name := connect(t, r, kafka.Config{TransactionalID: "first"}), topic(t, r, 1, nil)
	await.NoError(t, "a transaction", func(context.Context) error { return suite.Publish(t, p, suite.Message(name, "a"))[0] })
}

// TestServers runs the suites on the container images that the environment names.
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
				need.Missing(t, s.name, s.env+" names no image; "+s.image+" would do")
			}
			b := dockertest.Launch(t, image, "9092/tcp", func(ctx context.Context, address string) error {
				_, err := reader{"broker:9092", []kgo.Opt{via(address)}}.newTopic(ctx, 1, nil)
				return err
			}, testcontainers.WithCmd(s.cmd...))
			b.RemoveAfter(t)
			runPublishers(t, b.Address, b)
			runSources(t, b.Address, b)
		})
	}
}

// process is a broker's process or container.
type process interface {
	Kill(context.Context) error
	Start(context.Context) error
	Pause(context.Context) error
	Resume(context.Context) error
}

// runPublishers runs publishtest on a single broker, and ignores its advertised address.
func runPublishers(t *testing.T, address string, b process) {
	t.Helper()
	r := reader{address, []kgo.Opt{via(address)}}
	for name, c := range map[string]kafka.Config{"plain": {}, "transactions": {TransactionalID: "shop"}} {
		c.MissingGrace = 4 * time.Second
		through := func(_ context.Context, addr string) (relay.Publisher, error) {
			return kafka.Connect(addr, c, via(addr))
		}
		t.Run(name, func(t *testing.T) {
			suite.LongExceptMain(t, suite.Publishers)
			level.LongScenarios(t, "restarts the broker", "Accept/AckedIsDurable")
			if c.TransactionalID != "" {
				scenario.Omit(t, "does not depend on transactions",
					"Accept/KeysAreExact", "Accept/NilIsNotEmpty", "Accept/PayloadIsExact", "Header")
				scenario.Omit(t, "restarts the broker, and runs in TestTransactionalPublisher too",
					"Outage/DownAtTheStart", "Outage/DownIsUnavailable", "Outage/RecoversByItself")
			}
			publishtest.Run(t, publishtest.Target{
				New:     func(ctx context.Context) (relay.Publisher, error) { return through(ctx, address) },
				Topic:   func(ctx context.Context) (string, error) { return r.newTopic(ctx, 2, nil) },
				Consume: r.consume, Later: r.later,
				Kill: b.Kill, Start: b.Start,
				Pause: b.Pause, Resume: b.Resume,
				Network:  &publishtest.Network{Address: address, New: through},
				TooLarge: 1 << 20,
				Unknown:  "topic.nowhere", Remedy: "--create --topic topic.nowhere", Unroutable: "no/topic",
				KeepsNil: true,
				Patience: await.Patience,
			})
		})
	}
}

// runSources is like runPublishers for sourcetest and the tests of positions.
func runSources(t *testing.T, address string, b process) {
	t.Helper()
	r := reader{address, []kgo.Opt{via(address)}}
	t.Run("source", func(t *testing.T) {
		target := sourceTarget(address)
		target.Kill, target.Start = b.Kill, b.Start
		if server, ok := b.(*kafkatest.Server); ok {
			target.CutBack = server.CutBack
		}
		jobtest.RunLong(t, target)
		suite.LongExceptMain(t, suite.Sources)
		sourcetest.Run(t, target)
	})
	t.Run("markers", func(t *testing.T) { // each partition ends in a transaction's marker
		target := sourceTarget(address)
		target.Publisher = func(context.Context) (relay.Publisher, error) {
			return kafka.Connect(address, kafka.Config{TransactionalID: "job"}, via(address))
		}
		jobtest.RunLong(t, target)
	})
	t.Run("recovery", func(t *testing.T) { runRecoveries(t, r) })
	t.Run("positions", func(t *testing.T) {
		level.Long(t, "runs many sources")
		testPositions(t, r)
	})
}
