package codecs

import (
	"bytes"
	"context"
	"net/http"
	"os/exec"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
)

// A registry is franz-go's stand-in for Confluent's.
type registry struct {
	*srfake.Registry
	client   *sr.Client
	failures atomic.Int64 // the requests that failWith has answered
}

func startRegistry(t *testing.T) *registry {
	t.Helper()
	server := srfake.New()
	t.Cleanup(server.Close)
	client, err := sr.NewClient(sr.URLs(server.URL()))
	check(t, err)
	return &registry{Registry: server, client: client}
}

// failWith answers all requests with a status, until ClearInterceptors.
func (r *registry) failWith(status int) {
	r.ClearInterceptors()
	r.Intercept(func(w http.ResponseWriter, _ *http.Request) bool {
		r.failures.Add(1)
		w.WriteHeader(status)
		return true
	})
}

// A broker is a running Apache Kafka.
type broker struct {
	address string
	admin   *kadm.Client
}

func startKafka(t *testing.T) broker {
	t.Helper()
	level.Long(t, "starts Kafka")
	for _, name := range []string{"java", "mvn"} {
		if _, err := exec.LookPath(name); err != nil {
			need.Missing(t, "java", err)
		}
	}
	address := freeport.Address(freeport.For(t))
	controller := freeport.Address(freeport.For(t))
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	check(t, err)
	t.Cleanup(client.Close)
	server := proctest.Process{Quiet: true, Ready: client.Ping, Args: []string{
		"../../.ci/kafka/kafka", "serve", t.TempDir(),
		"listeners=PLAINTEXT://" + address + ",CONTROLLER://" + controller,
		"controller.quorum.voters=1@" + controller,
	}}
	server.Launch(t)
	return broker{address, kadm.NewClient(client)}
}

// create makes a topic with one partition.
func (b broker) create(t *testing.T, topic string) {
	t.Helper()
	await.NoError(t, "a new topic", func(ctx context.Context) error {
		_, err := b.admin.CreateTopic(ctx, 1, 1, nil, topic)
		return err
	})
}

// confluent runs Confluent's client, and returns its output.
func confluent(t *testing.T, input []byte, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	python := exec.CommandContext(ctx, "python3", "-c", "import pip, sys; assert sys.version_info >= (3, 15)")
	if err := python.Run(); err != nil {
		need.Missing(t, "python", err)
	}
	cmd := exec.CommandContext(ctx, "../../.ci/confluent/confluent", args...)
	cmd.Stdin = bytes.NewReader(input)
	cmd.Stderr = t.Output()
	output, err := cmd.Output()
	check(t, err)
	return string(output)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
