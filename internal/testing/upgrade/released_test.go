//go:build unix

package upgrade

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
)

// program is a built program on one database.
type program struct{ path, dsn string }

func (p program) command(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), p.path, args...)
	cmd.Env = append(os.Environ(), "OUTBOX_DSN="+p.dsn)
	return cmd
}

// run runs a command that must succeed, and returns its output.
func (p program) run(t *testing.T, input string, args ...string) string {
	t.Helper()
	cmd := p.command(t, args...)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v\n%s", args, err, out)
	}
	return string(out)
}

// refuses runs a command that must fail and say why.
func (p program) refuses(t *testing.T, input, why string, args ...string) {
	t.Helper()
	cmd := p.command(t, args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), why) {
		t.Errorf("%s: %v, want %q\n%s", args, err, why, out)
	}
}

// relay starts a relay that publishes to url until stop.
func (p program) relay(t *testing.T, url string, flags ...string) (stop func()) {
	t.Helper()
	return p.start(t, append([]string{"relay", "--breaker-max", "1s", "--publish", url + "#allow=127.0.0.1"}, flags...)...)
}

// start starts a command that runs until stop.
func (p program) start(t *testing.T, args ...string) (stop func()) {
	t.Helper()
	var log bytes.Buffer
	cmd := p.command(t, args...)
	cmd.Stderr = &log
	must(t, cmd.Start())
	var running sync.WaitGroup
	running.Go(func() {
		if err := cmd.Wait(); err != nil {
			t.Errorf("%s: %v\n%s", args[0], err, &log)
		}
	})
	stop = func() {
		_ = cmd.Process.Signal(os.Interrupt)
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}
