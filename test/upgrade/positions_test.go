//go:build unix

// Package upgrade tests the positions that each release has stored, and a consumer's rollback to the last release,
// on each broker that has positions.
package upgrade

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
	"github.com/outbox-suite/outbox/internal/testing/releases"
	"github.com/outbox-suite/outbox/sqlite"
	"github.com/outbox-suite/outbox/test/internal/kafkatest"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

func TestMain(m *testing.M) {
	natstest.Serve()
	m.Run()
}

// TestPositions lets each release store positions and a skip, and checks that the current program obeys them.
func TestPositions(t *testing.T) {
	level.Gate(t, "builds released programs")
	current := releases.Build(t, releases.WorkingTree(t), "./cmd/outbox")
	for _, release := range releases.All() {
		if !release.AtLeast("0.5.0") {
			continue
		}
		t.Run(release.Version, func(t *testing.T) {
			if release != releases.Last() {
				level.Long(t, "builds another release")
			}
			released := releases.Build(t, release.Checkout(t), "./cmd/outbox")
			if release.AtLeast("0.6.0") {
				testDecisions(t, released, current)
			}
			for name, start := range map[string]func(*testing.T) broker{"Kafka": startKafka, "NATS": startNATS, "Redis": startRedis} {
				t.Run(name+"/upgrade", func(t *testing.T) {
					t.Parallel()
					c := newConsumer(t, start(t), released)
					c.receive(current, "first", "upgraded")
					if release == releases.Last() {
						c.receive(released, "first", "upgraded", "back")
					}
				})
				t.Run(name+"/restore", func(t *testing.T) {
					t.Parallel()
					c := newConsumer(t, start(t), released)
					c.lose(released)
					c.receive(current, "first", "lost", "upgraded")
				})
				t.Run(name+"/pending skip", func(t *testing.T) {
					t.Parallel()
					c := newConsumer(t, start(t), released)
					c.lose(released)
					c.run(released, "", "skip", "--all")
					c.receive(current, "first", "upgraded")
				})
			}
		})
	}
}

// A broker has the topic orders. It holds the values of --publish and --from.
type broker struct {
	publish, from string
	// acknowledged reports whether the group billing has acknowledged all n messages.
	acknowledged func(n int) bool
}

func startKafka(t *testing.T) broker {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	must(t, err)
	t.Cleanup(cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	must(t, err)
	t.Cleanup(client.Close)
	url := "kafka://" + cluster.ListenAddrs()[0]
	return broker{url, url + "?topics=orders", func(n int) bool {
		offsets, err := kafkatest.Offsets(t.Context(), client, "billing", "orders")
		return err == nil && offsets[0].At == int64(n)
	}}
}

func startNATS(t *testing.T) broker {
	url := natstest.New(t, natstest.Config{}).URL()
	stream, err := natstest.Connect(t, url).CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}})
	must(t, err)
	return broker{url, url + "?stream=ORDERS", func(n int) bool {
		durable, err := stream.Consumer(t.Context(), "billing")
		return err == nil && durable.CachedInfo().AckFloor.Stream == uint64(n)
	}}
}

func startRedis(t *testing.T) broker {
	port := freeport.For(t)
	client := redis.NewClient(&redis.Options{Addr: freeport.Address(port)})
	t.Cleanup(func() { _ = client.Close() })
	server := &proctest.Process{
		Args:  []string{need.Program(t, "redis-server"), "--bind", "127.0.0.1", "--port", strconv.Itoa(port), "--dir", t.TempDir(), "--save", "", "--appendonly", "yes"},
		Ready: func(ctx context.Context) error { return client.Ping(ctx).Err() },
	}
	server.Launch(t)
	url := "redis://" + freeport.Address(port) + "/0"
	return broker{url, url + "?streams=orders", func(int) bool {
		pending, err := client.XPending(t.Context(), "orders", "billing").Result()
		return err == nil && pending.Count == 0
	}}
}

// A consumer stores a producer's messages. Their types tell them apart.
type consumer struct {
	broker
	t        *testing.T
	dir      string // holds its database
	producer string // a DSN
	sent     int
}

// newConsumer returns a consumer with the stored message "first".
func newConsumer(t *testing.T, b broker, program string) *consumer {
	c := &consumer{broker: b, t: t, dir: t.TempDir(), producer: "sqlite:" + filepath.Join(t.TempDir(), "orders.db")}
	c.run(program, "", "migrate")
	c.run(program, "", "migrate", "--dsn", c.producer, "--prefix", "outbox")
	c.receive(program, "first")
	return c
}

func (c *consumer) file() string { return filepath.Join(c.dir, "billing.db") }

func (c *consumer) command(program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(c.t.Context(), program, args...)
	cmd.Env = []string{"OUTBOX_DSN=sqlite:" + c.file(), "OUTBOX_PREFIX=billing", "USER=operator"}
	cmd.Stdout, cmd.Stderr = c.t.Output(), c.t.Output()
	return cmd
}

func (c *consumer) run(program, input string, args ...string) {
	c.t.Helper()
	cmd := c.command(program, args...)
	cmd.Stdin = strings.NewReader(input)
	must(c.t, cmd.Run())
}

// lose lets the program receive the message "lost", and restores a backup from before it.
func (c *consumer) lose(program string) {
	c.t.Helper()
	backup := c.t.TempDir()
	must(c.t, os.CopyFS(backup, os.DirFS(c.dir)))
	c.receive(program, "first", "lost")
	must(c.t, os.RemoveAll(c.dir))
	must(c.t, os.CopyFS(c.dir, os.DirFS(backup)))
}

// receive publishes the last message of want, and runs the program's receiver until it has acknowledged that.
// The consumer must then have exactly these messages, and so no notice of a loss.
func (c *consumer) receive(program string, want ...string) {
	c.t.Helper()
	last := want[len(want)-1]
	c.send(program, last)
	c.receiveUntil(program, "the message "+last, func() bool { return slices.Contains(c.stored(), last) && c.acknowledged(c.sent) })
	if got := c.stored(); !slices.Equal(got, want) {
		c.t.Fatalf("the consumer has the messages %q, want %q", got, want)
	}
}

// send publishes a message with the program.
func (c *consumer) send(program, messageType string) {
	c.t.Helper()
	c.run(program, fmt.Sprintf(`{"topic":"orders","key":"k","type":%q}`, messageType), "enqueue", "--dsn", c.producer, "--prefix", "outbox")
	c.run(program, "", "relay", "--dsn", c.producer, "--prefix", "outbox", "--until-empty", "--lease", "1h", "--publish-timeout", "1h", "--publish", c.publish)
	c.sent++
}

// receiveUntil runs the program's receiver until done reports true.
func (c *consumer) receiveUntil(program, what string, done func() bool) {
	c.t.Helper()
	receiver := c.command(program, "receive", "--from", c.from)
	must(c.t, receiver.Start())
	c.t.Cleanup(func() { _ = receiver.Wait() }) // after a failure
	await.True(c.t, what, done)
	must(c.t, receiver.Process.Signal(os.Interrupt))
	must(c.t, receiver.Wait())
}

// stored returns the types of the consumer's messages, in order.
func (c *consumer) stored() []string {
	c.t.Helper()
	db, err := sqlite.Open(c.file() + "?_busy_timeout=300000")
	must(c.t, err)
	defer db.Close()
	var types string
	must(c.t, db.QueryRowContext(c.t.Context(), `SELECT coalesce(group_concat(type, ' ' ORDER BY seq), '')
		FROM (SELECT type, seq FROM billing UNION ALL SELECT type, seq FROM billing_parked)`).Scan(&types))
	return strings.Fields(types)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
