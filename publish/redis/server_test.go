package redis_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/google/uuid"
	goredis "github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/need"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
	"github.com/outbox-suite/outbox/publish/publishtest"
	"github.com/outbox-suite/outbox/publish/redis"
)

const password = "hunter2"

// broker is a redis-server that can be killed and started.
type broker struct {
	proctest.Process
	port int
}

// installed returns the machine's redis-server.
func installed(tb testing.TB) string {
	tb.Helper()
	level.Server(tb, "Redis")
	return need.Program(tb, "redis-server")
}

// recent returns a redis-server that supports IDMP.
func recent(tb testing.TB) string {
	tb.Helper()
	return named(tb, "redis-8", "OUTBOX_TEST_REDIS_8", "8.6 or later")
}

// oldest returns the oldest redis-server that the package supports.
func oldest(tb testing.TB) string {
	tb.Helper()
	return named(tb, "redis-6", "OUTBOX_TEST_REDIS_6", "6.2")
}

// named returns the redis-server that an environment variable names.
func named(tb testing.TB, name, variable, version string) string {
	tb.Helper()
	level.Server(tb, "Redis")
	binary, err := exec.LookPath(os.Getenv(variable))
	if err != nil {
		need.Missing(tb, name, variable+" names no redis-server "+version)
	}
	return binary
}

// onAll runs a test with each version of redis-server. The oldest is [level.Long].
func onAll(t *testing.T, test func(t *testing.T, binary string)) {
	t.Parallel()
	for name, binary := range map[string]func(testing.TB) string{"oldest": oldest, "installed": installed, "recent": recent} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if name == "oldest" {
				level.Long(t, "starts a third version of Redis")
			}
			test(t, binary(t))
		})
	}
}

// newBroker starts the machine's redis-server.
func newBroker(tb testing.TB, args ...string) *broker {
	tb.Helper()
	return launch(tb, installed(tb), "", args...)
}

// launch starts a server that flushes each write. config is its configuration file's text.
func launch(tb testing.TB, binary, config string, args ...string) *broker {
	tb.Helper()
	file := filepath.Join(tb.TempDir(), "redis.conf")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		tb.Fatal(err)
	}
	b := &broker{port: freeport.For(tb)}
	b.Args = append([]string{
		binary, file, "--bind", "127.0.0.1", "--port", strconv.Itoa(b.port), "--dir", tb.TempDir(), "--requirepass", password, "--masterauth", password,
		"--appendonly", "yes", "--appendfsync", "always", "--save", "", "--repl-diskless-sync-delay", "0",
	}, args...)
	b.Ready = b.command("ping")
	b.Launch(tb)
	return b
}

func (b *broker) address() string { return fmt.Sprintf("127.0.0.1:%d", b.port) }

// client returns the test's own client.
func (b *broker) client() *goredis.Client {
	return goredis.NewClient(&goredis.Options{
		Addr: b.address(), Password: password, DisableIdentity: true, Protocol: 2,
		DialTimeout: await.Patience, ReadTimeout: await.Patience,
	})
}

func (b *broker) do(ctx context.Context, args ...any) error {
	c := b.client()
	defer c.Close()
	return c.Do(ctx, args...).Err()
}

// command returns a function that runs a command.
func (b *broker) command(args ...any) func(context.Context) error {
	return func(ctx context.Context) error { return b.do(ctx, args...) }
}

// must runs a command that must succeed, and returns the answer.
func (b *broker) must(t *testing.T, args ...any) string {
	t.Helper()
	c := b.client()
	defer c.Close()
	answer, err := c.Do(t.Context(), args...).Result()
	if err != nil {
		t.Fatal(args, err)
	}
	return fmt.Sprint(answer)
}

func newTopic() string { return "topic:" + uuid.NewString() }

// consume reads the whole stream of a topic.
func (b *broker) consume(ctx context.Context, topic string) ([]publishtest.Received, error) {
	c := b.client()
	defer c.Close()
	entries, err := c.XRange(ctx, topic, "-", "+").Result()
	if err != nil {
		return nil, err
	}
	var all []publishtest.Received
	for _, e := range entries {
		m, err := redis.Decode(e.Values)
		if err != nil {
			return nil, err
		}
		if _, has := e.Values["data"]; has == (m.Payload == nil) {
			return nil, errors.New("a nil payload has a field")
		}
		all = append(all, publishtest.Received{Message: m.Message, Replay: m.Replay})
	}
	return all, nil
}

// quiet discards the client's log of failed dials.
type quiet struct{}

func (quiet) Printf(context.Context, string, ...any) {}

func TestMain(m *testing.M) {
	goredis.SetLogger(quiet{})
	os.Exit(m.Run())
}
