package kubernetes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/child"
	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
	"github.com/outbox-suite/outbox/internal/testing/rabbittest"
	"github.com/outbox-suite/outbox/test/internal/dbtest"
)

const maxPayload = 1 << 20

// The messages go from a producer's outbox through the relay of relay.yaml and a broker to the consumer of consumer.yaml.
func TestLargestMessagesFitInMemory(t *testing.T) {
	level.Long(t, "sends 600 MiB through each broker")
	if runtime.GOOS != "linux" {
		t.Skip("the test reads a process's peak memory from /proc")
	}
	must(t, cmdtest.Build(t.TempDir()))
	for _, c := range []struct {
		broker string
		start  func(*testing.T) (url string)
	}{
		{"kafka", startKafka},
		{"nats", startNATS},
		{"rabbitmq", startRabbitMQ},
		{"redis", startRedis},
	} {
		t.Run(c.broker, func(t *testing.T) {
			db := newDatabase(t, "postgres")
			url := c.start(t)
			enqueueLargest(t, db)
			drain(t, "relay.yaml", db, "outbox_done", cmdtest.Executable, "relay", "--wait-for-database", "--dsn", db.DSN, "--publish", url)
			drain(t, "consumer.yaml", db, "billing_done", os.Args[0], "consumer", db.DSN, url)
		})
	}
}

// enqueueLargest enqueues the backlog. It compresses very well, which is the worst case for Kafka's source.
func enqueueLargest(t *testing.T, db dbtest.Database) {
	box, err := outbox.New(db.DB, db.Dialect, outbox.Config{})
	must(t, err)
	_, err = box.Migrate(t.Context())
	must(t, err)
	tx, err := db.BeginTx(t.Context(), nil)
	must(t, err)
	defer tx.Rollback()
	text := strings.Repeat("x", maxPayload-len(`""`))
	if _, err := orderPlaced.Enqueue(t.Context(), box, tx, "larger", text+"x"); err == nil {
		t.Fatal("the default limit has grown: raise maxPayload")
	}
	for key := range backlog {
		_, err := orderPlaced.Enqueue(t.Context(), box, tx, strconv.Itoa(key), text)
		must(t, err)
	}
	must(t, tx.Commit())
}

// drain runs a program with a manifest's environment until the backlog is in the table done, and checks its peak memory.
func drain(t *testing.T, file string, db dbtest.Database, done string, args ...string) {
	c := readContainer(t, file)
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Env = []string{"GOMEMLIMIT=" + c.getenv("GOMEMLIMIT")}
	_, err := cmd.StdinPipe() // the consumer ends when it closes
	must(t, err)
	p, err := child.Start(file, cmd)
	must(t, err)
	defer p.Kill()
	for n := 0; n < backlog; {
		before := n
		await.NoError(t, "more rows in "+done, func(ctx context.Context) error {
			must(t, p.Unexpected())
			if err := db.QueryRowContext(ctx, "SELECT count(*) FROM "+done).Scan(&n); err != nil {
				return err
			}
			if n == before {
				return fmt.Errorf("it has %d, and the log is:\n%s", n, p.Log())
			}
			return nil
		})
	}
	peak := peakMiB(t, cmd.Process.Pid)
	t.Logf("%s: the peak is %d MiB", file, peak)
	if limit := c.Resources.Limits.Memory; peak > mebibytes(t, limit, "Mi") {
		t.Errorf("%s: the peak exceeds the limit of %s", file, limit)
	}
}

// peakMiB returns the most resident memory that a process has had.
func peakMiB(t *testing.T, pid int) int {
	_, rest, _ := strings.Cut(cmdtest.ReadFile(t, fmt.Sprintf("/proc/%d/status", pid)), "VmHWM:")
	var kib int
	_, err := fmt.Sscan(rest, &kib)
	must(t, err)
	return kib >> 10
}

// startKafka starts three simulated brokers, since a source buffers records for each.
func startKafka(t *testing.T) string {
	const brokers, partitions = 3, 12
	c, err := kfake.NewCluster(kfake.NumBrokers(brokers), kfake.SeedTopics(partitions, "orders"))
	must(t, err)
	t.Cleanup(c.Close)
	for p := range int32(partitions) {
		must(t, c.MoveTopicPartition("orders", p, p%brokers))
	}
	return fmt.Sprintf("kafka://%s?max_bytes=%d", c.ListenAddrs()[0], 2*maxPayload)
}

func startNATS(t *testing.T) string {
	url, _ := newStream(t, "max_payload: 2MB")
	return url
}

func startRabbitMQ(t *testing.T) string { return rabbittest.New(t, nil).URL() + "?create=true" }

func startRedis(t *testing.T) string {
	port := freeport.For(t)
	server := proctest.Process{
		Args:  []string{need.Program(t, "redis-server"), "--bind", "127.0.0.1", "--port", strconv.Itoa(port), "--dir", t.TempDir(), "--save", "", "--appendonly", "yes"},
		Ready: func(context.Context) error { return nil }, // the relay waits for it
	}
	server.Launch(t)
	return "redis://" + freeport.Address(port)
}

// A container holds a Deployment's settings for memory.
type container struct {
	Env       []struct{ Name, Value string }
	Resources struct{ Requests, Limits struct{ Memory string } }
}

func readContainer(t *testing.T, file string) container {
	type pod struct{ Containers []container }
	type deployment struct{ Template struct{ Spec pod } }
	return readSpec[deployment](t, file).Template.Spec.Containers[0]
}

func (c container) getenv(name string) string {
	for _, variable := range c.Env {
		if variable.Name == name {
			return variable.Value
		}
	}
	return ""
}

// mebibytes parses a size. Go and Kubernetes spell the unit differently.
func mebibytes(t *testing.T, size, unit string) int {
	t.Helper()
	number, ok := strings.CutSuffix(size, unit)
	n, err := strconv.Atoi(number)
	if !ok || err != nil {
		t.Fatalf("got the size %q, want a number of %s", size, unit)
	}
	return n
}
