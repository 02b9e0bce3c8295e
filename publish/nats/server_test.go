package nats_test

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats-server/v2/server"
	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/freeport"
	"github.com/outbox-suite/outbox/internal/testing/proctest"
	"github.com/outbox-suite/outbox/publish/nats"
	"github.com/outbox-suite/outbox/publish/publishtest"
)

// The test binary runs itself as the real server in a child process, so that it can be killed.

const (
	serverEnv = "OUTBOX_TEST_NATS_SERVER"
	user      = "app"
	password  = "hunter2"
)

type serverConfig struct {
	Name   string
	Port   int
	Store  string
	Port2  int // the cluster port, or 0
	Routes []string
	// NoStreams leaves JetStream out.
	NoStreams bool
	// Users are more users of the account, and Account more of its settings, both in the
	// server's configuration language.
	Users, Account string
	// Limits are the account's JetStream limits.
	Limits string
	// Program is the server. Default: this test binary.
	Program string
}

// text returns the configuration file.
func (c *serverConfig) text() string {
	text := fmt.Sprintf("server_name: %s\nserver_tags: [%[1]s]\nlisten: \"127.0.0.1:%d\"\n", c.Name, c.Port)
	account := fmt.Sprintf("users: [{user: %s, password: %s}\n%s]\n%s\n", user, password, c.Users, c.Account)
	if !c.NoStreams {
		text += fmt.Sprintf("jetstream {store_dir: %q, max_mem: 64MB, max_file: 4GB}\n", c.Store)
		account += "jetstream {" + c.Limits + "}\n"
	}
	if c.Port2 != 0 {
		text += fmt.Sprintf("cluster {name: outbox, listen: \"127.0.0.1:%d\", routes: [%s]}\n", c.Port2, strings.Join(c.Routes, ", "))
	}
	return text + "accounts {shop {\n" + account + "}}\n"
}

func TestMain(m *testing.M) {
	if os.Getenv(serverEnv) != "" {
		if err := serve(os.Args[1]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// serve runs a server until standard input ends, so that it does not outlive
// the test.
func serve(file string) error {
	o, err := server.ProcessConfigFile(file)
	if err != nil {
		return err
	}
	o.NoSigs = true
	s, err := server.NewServer(o)
	if err != nil {
		return err
	}
	s.Start()
	if !s.ReadyForConnections(time.Minute) {
		return errors.New("the server does not get ready")
	}
	fmt.Println("ready")
	_, _ = io.Copy(io.Discard, os.Stdin)
	s.Shutdown()
	return nil
}

// broker is a server that can be killed and started.
type broker struct {
	serverConfig
	file  string // the configuration
	cmd   *exec.Cmd
	stdin io.WriteCloser
}

func newBroker(tb testing.TB, c serverConfig) *broker {
	tb.Helper()
	b := &broker{serverConfig: c, file: filepath.Join(tb.TempDir(), "nats.conf")}
	if err := b.start(tb.Context()); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = b.kill(context.Background()) })
	return b
}

func single(tb testing.TB) *broker {
	tb.Helper()
	return newBroker(tb, serverConfig{Name: "single", Port: freeport.For(tb), Store: tb.TempDir()})
}

func (b *broker) start(context.Context) error {
	err := os.WriteFile(b.file, []byte(b.text()), 0o600)
	if err != nil {
		return err
	}
	b.cmd = exec.CommandContext(context.Background(), cmp.Or(b.Program, os.Args[0]), b.file) // the broker outlives a scenario
	b.cmd.Env = append(os.Environ(), serverEnv+"=1")
	b.cmd.Stderr = os.Stderr
	if b.stdin, err = b.cmd.StdinPipe(); err != nil {
		return err
	}
	out, err := b.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := b.cmd.Start(); err != nil {
		return err
	}
	if line, err := bufio.NewReader(out).ReadString('\n'); err != nil || line != "ready\n" {
		return fmt.Errorf("the server said %q: %w", line, err)
	}
	return nil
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

func (b *broker) address() string { return fmt.Sprintf("127.0.0.1:%d", b.Port) }

// connect returns the test's own connection.
func connect(tb testing.TB, servers string) jetstream.JetStream {
	tb.Helper()
	nc, err := natsgo.Connect(servers, natsgo.UserInfo(user, password), natsgo.Timeout(time.Minute),
		natsgo.MaxReconnects(-1), natsgo.ReconnectWait(50*time.Millisecond))
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(nc.Close)
	js, err := jetstream.New(nc, jetstream.WithDefaultTimeout(time.Minute))
	if err != nil {
		tb.Fatal(err)
	}
	return js
}

func newTopic(ctx context.Context, js jetstream.JetStream, c jetstream.StreamConfig) (string, error) {
	c.Name = "S" + strings.ReplaceAll(uuid.NewString(), "-", "")
	topic := "topic." + c.Name
	c.Subjects = []string{topic}
	_, err := js.CreateStream(ctx, c)
	return topic, err
}

// consume reads the whole stream of a topic.
func consume(ctx context.Context, js jetstream.JetStream, topic string) ([]publishtest.Received, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	stream, err := js.Stream(ctx, topic[len("topic."):])
	if err != nil {
		return nil, err
	}
	n := int(stream.CachedInfo().State.Msgs)
	if n == 0 {
		return nil, nil
	}
	c, err := stream.CreateConsumer(ctx, jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy, MemoryStorage: true, Replicas: 1})
	if err != nil {
		return nil, err
	}
	defer func() { _ = stream.DeleteConsumer(ctx, c.CachedInfo().Name) }()
	batch, err := c.Fetch(n, jetstream.FetchMaxWait(20*time.Second))
	if err != nil {
		return nil, err
	}
	var all []publishtest.Received
	for m := range batch.Messages() {
		got, err := nats.Decode(m.Headers(), m.Data())
		if err != nil {
			return nil, err
		}
		all = append(all, publishtest.Received{Message: got.Message, Replay: got.Replay})
	}
	if len(all) < n {
		return nil, fmt.Errorf("%d of %d messages were read: %w", len(all), n, batch.Error())
	}
	return all, nil
}

func (b *broker) pause(context.Context) error  { return proctest.Pause(b.cmd.Process) }
func (b *broker) resume(context.Context) error { return proctest.Resume(b.cmd.Process) }
