package redis_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	goredis "github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/internal/freeport"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
	"github.com/outbox-suite/outbox/publish/publishtest"
	"github.com/outbox-suite/outbox/publish/redis"
)

const password = "hunter2"

// broker is a redis-server that can be killed and started.
type broker struct {
	binary string
	port   int
	args   []string
	cmd    *exec.Cmd
	log    strings.Builder
}

// installed returns the machine's redis-server.
func installed(tb testing.TB) string {
	tb.Helper()
	return lookUp(tb, "redis-server", "redis-server", "redis-server is not installed")
}

// recent returns a redis-server that knows IDMP.
func recent(tb testing.TB) string {
	tb.Helper()
	return lookUp(tb, "redis-8", os.Getenv("OUTBOX_TEST_REDIS_8"), "OUTBOX_TEST_REDIS_8 names no redis-server 8.6 or later")
}

func lookUp(tb testing.TB, requirement, program, absent string) string {
	tb.Helper()
	binary, err := exec.LookPath(program)
	if err != nil {
		if slices.Contains(strings.Split(os.Getenv("OUTBOX_REQUIRE"), ","), requirement) {
			tb.Fatalf("OUTBOX_REQUIRE asks for %s, but %s", requirement, absent)
		}
		tb.Skipf("not run against Redis: %s", absent)
	}
	return binary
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
	b := &broker{binary: binary, port: freeport.For(tb)}
	b.args = append([]string{
		file, "--bind", "127.0.0.1", "--port", strconv.Itoa(b.port), "--dir", tb.TempDir(), "--requirepass", password, "--masterauth", password,
		"--appendonly", "yes", "--appendfsync", "always", "--save", "", "--repl-diskless-sync-delay", "0",
	}, args...)
	if err := b.start(tb.Context()); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = b.kill(context.Background()) })
	return b
}

// start returns when the server answers.
func (b *broker) start(ctx context.Context) error {
	b.cmd = exec.CommandContext(context.Background(), b.binary, b.args...) // the broker outlives a scenario
	b.log.Reset()
	b.cmd.Stdout, b.cmd.Stderr = &b.log, &b.log
	if err := b.cmd.Start(); err != nil {
		return err
	}
	c := b.client()
	defer c.Close()
	deadline := time.Now().Add(time.Minute)
	for {
		err := c.Ping(ctx).Err()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			_ = b.kill(ctx)
			return fmt.Errorf("redis-server does not answer: %w: %s", err, b.log.String())
		}
		time.Sleep(10 * time.Millisecond)
	}
}

// kill is kill -9.
func (b *broker) kill(context.Context) error {
	if b.cmd == nil {
		return nil
	}
	_ = b.cmd.Process.Kill()
	_ = b.cmd.Wait() // it was killed
	b.cmd = nil
	return nil
}

func (b *broker) address() string { return fmt.Sprintf("127.0.0.1:%d", b.port) }

// client returns the test's own client.
func (b *broker) client() *goredis.Client {
	return goredis.NewClient(&goredis.Options{Addr: b.address(), Password: password, DisableIdentity: true, Protocol: 2, ReadTimeout: time.Minute})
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

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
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

func (b *broker) pause(context.Context) error  { return proctest.Pause(b.cmd.Process) }
func (b *broker) resume(context.Context) error { return proctest.Resume(b.cmd.Process) }
