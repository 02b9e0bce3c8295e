package demo_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/harness/demo"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/test/internal/natstest"
)

func TestMain(m *testing.M) {
	natstest.Serve()
	var err error
	if programs, err = os.MkdirTemp("", "outbox-program-"); err != nil {
		panic(err)
	}
	status := optin.Main(m)
	if err := os.RemoveAll(programs); err != nil {
		panic(err)
	}
	os.Exit(status)
}

var programs string // the folder for the programs that the tests build

// build builds the outbox command once.
var build = sync.OnceValue(func() error { return cmdtest.Build(programs) })

// command returns `outbox demo` with its temporary files in a folder of the test.
func command(t *testing.T, env []string, args ...string) (cmd *exec.Cmd, folder string) {
	t.Helper()
	if err := build(); err != nil {
		t.Fatal(err)
	}
	folder = t.TempDir()
	cmd = exec.CommandContext(t.Context(), cmdtest.Executable, append([]string{"demo"}, args...)...)
	cmd.Env = append(os.Environ(), append(env, "TMPDIR="+folder, "TMP="+folder)...)
	return cmd, folder
}

// run runs the demo to its end and checks the report.
func run(t *testing.T, env []string, args ...string) (r demo.Report, folder string) {
	t.Helper()
	cmd, folder := command(t, env, append(args, "--json", "--seed", "42")...)
	var out, noise bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &noise
	if err := cmd.Run(); err != nil {
		t.Fatalf("%v\n%s%s", err, out.Bytes(), noise.Bytes())
	}
	if noise.Len() > 0 {
		t.Errorf("the demo wrote to a piped stderr: %s", noise.Bytes())
	}
	if err := json.Unmarshal(out.Bytes(), &r); err != nil {
		t.Fatalf("%v: %s", err, out.Bytes())
	}
	t.Logf("%d duplicates, %.1fs", r.Duplicates, r.Seconds)
	switch {
	case !r.OK || len(r.Broken) > 0:
		t.Errorf("broken promises: %q", r.Broken)
	case r.RelaysKilled != 1 || r.Seed != 42 || r.RolledBack == 0:
		t.Errorf("got %+v, want one killed relay, seed 42 and a rollback", r)
	case r.Published != r.Committed || r.Effects != r.Committed || r.Committed != 5*r.Orders+1:
		t.Errorf("got %+v, want every change committed, published and applied", r)
	}
	return r, folder
}

func empty(t *testing.T, folder string) {
	t.Helper()
	left, err := filepath.Glob(filepath.Join(folder, "*"))
	if err != nil || len(left) > 0 {
		t.Errorf("the demo left the files %q (%v), want none", left, err)
	}
}

func TestEmbedded(t *testing.T) {
	t.Parallel()
	_, folder := run(t, nil, "--orders", "60")
	empty(t, folder)
}

func TestKeep(t *testing.T) {
	t.Parallel()
	r, folder := run(t, nil, "--orders", "12", "--writers", "2", "--keep")
	if filepath.Dir(r.Folder) != folder || r.Prefix != "outbox" {
		t.Errorf("the demo kept folder %s and prefix %s, want a folder in %s and prefix outbox", r.Folder, r.Prefix, folder)
	}
	for _, name := range []string{"shop.db", "billing.db", "messages.ndjson"} {
		if _, err := os.Stat(filepath.Join(r.Folder, name)); err != nil {
			t.Error(err)
		}
	}
}

func TestServer(t *testing.T) {
	for _, server := range optin.Servers(t, "postgres") {
		t.Run(server.Version, func(t *testing.T) {
			db, err := postgres.Open(server.DSN)
			if err != nil {
				t.Fatal(err)
			}
			defer db.Close()
			// Use a separate schema: dropping it fails if the demo leaves any table behind.
			schema := "demo_" + strings.ToLower(rand.Text()[:10])
			if _, err := db.ExecContext(t.Context(), "CREATE SCHEMA "+schema); err != nil {
				t.Fatal(err)
			}
			defer func() {
				if _, err := db.ExecContext(context.Background(), "DROP SCHEMA "+schema); err != nil {
					t.Errorf("cannot drop the schema, so the demo left something in it: %v", err)
				}
			}()
			u, err := url.Parse(server.DSN)
			if err != nil {
				t.Fatal(err)
			}
			q := u.Query()
			q.Set("search_path", schema)
			u.RawQuery = q.Encode()
			r, folder := run(t, []string{"OUTBOX_DSN=" + u.String()}, "--dsn", "env", "--orders", "40")
			if r.Engine != "postgres" {
				t.Errorf("the demo ran on %s, want postgres", r.Engine)
			}
			empty(t, folder)
		})
	}
}

func streams(t *testing.T, js jetstream.JetStream) (names []string) {
	t.Helper()
	for name := range js.StreamNames(t.Context()).Name() {
		names = append(names, name)
	}
	return names
}

func TestNATS(t *testing.T) {
	server := natstest.New(t, natstest.Config{})
	js := natstest.Connect(t, server.Address)
	env := []string{"OUTBOX_PUBLISH=nats://" + server.Address, "OUTBOX_NATS_USER=app", "OUTBOX_NATS_PASSWORD=hunter2"}
	_, folder := run(t, env, "--orders", "60", "--publish", "env")
	empty(t, folder)
	if left := streams(t, js); len(left) > 0 {
		t.Errorf("the demo left the streams %q, want none", left)
	}
	r, _ := run(t, nil, "--orders", "12", "--writers", "2", "--keep", "--publish", server.URL())
	if left := streams(t, js); len(left) != 1 || left[0] != r.Topic {
		t.Fatalf("the demo kept topic %q, but the streams are %q", r.Topic, left)
	}
	stream, err := js.Stream(t.Context(), r.Topic)
	if err != nil {
		t.Fatal(err)
	}
	if n := stream.CachedInfo().State.Msgs; n != uint64(r.Published+r.Duplicates) {
		t.Errorf("the stream has %d messages, want %d published plus %d duplicates", n, r.Published, r.Duplicates)
	}
}

// The error for a refused connection shows no URL and no password.
func TestNATSRefusals(t *testing.T) {
	for publish, want := range map[string]string{
		"nats://app:sesame@" + natstest.New(t, natstest.Config{}).Address: "connect to the NATS server: nats: Authorization Violation",
		"nats://app:sesame@127.0.0.1:1":                                   "connect to the NATS server: nats: no servers available",
	} {
		cmd, folder := command(t, nil, "--publish", publish)
		out, err := cmd.CombinedOutput()
		var exit *exec.ExitError
		if !errors.As(err, &exit) || exit.ExitCode() != 1 || !strings.Contains(string(out), want) || strings.Contains(string(out), "sesame") {
			t.Errorf("got %v, want exit code 1, %q and no password in: %s", err, want, out)
		}
		empty(t, folder)
	}
}

// TestInterrupted stops the demo in the middle, as Ctrl-C does.
func TestInterrupted(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("a process cannot be sent an interrupt here")
	}
	cmd, folder := command(t, nil, "--orders", "5000") // more than it can finish
	var noise bytes.Buffer
	cmd.Stderr = &noise
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	await.True(t, "a relay to publish", func() bool {
		found, _ := filepath.Glob(filepath.Join(folder, "outbox-demo-*", "messages.ndjson"))
		if len(found) != 1 {
			return false
		}
		info, err := os.Stat(found[0])
		return err == nil && info.Size() > 0
	})
	running := 0
	for _, line := range commandLines(t) {
		if strings.Contains(line, folder) {
			running++
		}
	}
	if running < 2 && runtime.GOOS == "linux" {
		t.Errorf("%d relays run, want at least 2", running) // otherwise the check for leftover relays below proves nothing
	}
	if err := cmd.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	var exit *exec.ExitError
	err := cmd.Wait()
	if !errors.As(err, &exit) || exit.ExitCode() != 130 || !strings.HasSuffix(noise.String(), ": stopped before its end\n") {
		t.Errorf("got %v, want exit code 130 and a last line that reports the stop: %s", err, noise.Bytes())
	}
	empty(t, folder)
	for _, line := range commandLines(t) {
		if strings.Contains(line, folder) {
			t.Errorf("a process of the demo is still running: %s", line)
		}
	}
}

// commandLines returns the command lines of all processes, if the system has /proc.
func commandLines(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, f := range files {
		if text, err := os.ReadFile(f); err == nil { // an error means that the process has just ended
			lines = append(lines, strings.ReplaceAll(string(text), "\x00", " "))
		}
	}
	return lines
}

func TestRefusals(t *testing.T) {
	for _, c := range []struct {
		env, args []string
		want      string
	}{
		{nil, []string{"--orders", "0"}, "orders: give a number from 1"},
		{nil, []string{"--writers", "x"}, "writers: give a number from 1"},
		{nil, []string{"--dsn", "nothing"}, "dsn has no scheme"},
		{[]string{"OUTBOX_DSN="}, []string{"--dsn", "env"}, "OUTBOX_DSN is not set"},
		{[]string{"OUTBOX_PUBLISH="}, []string{"--publish", "env"}, "OUTBOX_PUBLISH is not set"},
		{nil, []string{"--subscribers", "--shop"}, "give one of them"},
		{nil, []string{"--subscribers", "--publish", "env"}, "leave out --publish"},
		{nil, strings.Fields("--subscribers" + strings.Repeat(" --dsn env", 5)), "--dsn is given 5 times"},
		{nil, []string{"--publish", "file:x"}, "knows how for nats://"},
		{nil, []string{"--publish", "nats://h/?prefix=x"}, `option "prefix" is unknown`},
	} {
		cmd, folder := command(t, c.env, c.args...)
		out, err := cmd.CombinedOutput()
		var exit *exec.ExitError
		if !errors.As(err, &exit) || exit.ExitCode() != 2 || !strings.Contains(string(out), c.want) {
			t.Errorf("%q: got %v, want exit code 2 and %q in: %s", c.args, err, c.want, out)
		}
		empty(t, folder)
	}
}
