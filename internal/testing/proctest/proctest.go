// Package proctest runs a broker as a child process, so that a test can kill or pause it.
package proctest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/child"
	"github.com/outbox-suite/outbox/internal/testing/await"
)

// A Process is a server that keeps its address and data across restarts.
type Process struct {
	// Args is the program and its arguments.
	Args []string
	// Ready succeeds once the server answers. If it is nil, the server must print the line "ready".
	Ready func(context.Context) error
	// Quiet keeps its standard error out of the test's output. A failed start still shows it.
	Quiet bool

	running *child.Process // nil while the server is down
}

// Launch starts the server and kills it when the test ends.
func (p *Process) Launch(tb testing.TB) {
	tb.Helper()
	tb.Cleanup(func() { _ = p.Kill(context.Background()) })
	if err := p.Start(tb.Context()); err != nil {
		tb.Fatal(err)
	}
}

// Start starts the server and waits until it is ready. The server outlives ctx.
func (p *Process) Start(ctx context.Context) error {
	cmd := exec.CommandContext(context.WithoutCancel(ctx), p.Args[0], p.Args[1:]...) //nolint:gosec // the test names it
	if !p.Quiet {
		cmd.Stderr = os.Stderr
	}
	if _, err := cmd.StdinPipe(); err != nil { // it stays open until the test's process ends
		return err
	}
	running, err := child.Start(p.Args[0], cmd)
	if err != nil {
		return err
	}
	p.running = running
	if err := Await(ctx, running, p.Ready); err != nil {
		return errors.Join(err, p.Kill(ctx))
	}
	return nil
}

// Await waits until a server is ready; see [Process.Ready]. It gives up when the process has ended.
func Await(ctx context.Context, p *child.Process, ready func(context.Context) error) error {
	if ready == nil {
		ready = func(context.Context) error {
			if !slices.Contains(strings.Split(p.Log(), "\n"), "ready") {
				return errors.New("it has not said so")
			}
			return nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, await.Patience)
	defer cancel()
	ctx, _ = p.During(ctx)
	if err := await.Poll(ctx, ready); err != nil {
		return cmp.Or(p.Unexpected(), fmt.Errorf("%s did not get ready: %w\n%s", p.Name, err, p.Log()))
	}
	return nil
}

// Kill sends SIGKILL and waits for the process to end. It does nothing if the server is down.
func (p *Process) Kill(context.Context) error {
	if p.running != nil {
		p.running.Kill()
		p.running = nil
	}
	return nil
}

// Stop sends SIGTERM and waits for the process to end. It does nothing if the server is down.
func (p *Process) Stop(context.Context) error {
	if p.running == nil {
		return nil
	}
	p.running.Stop(syscall.SIGTERM)
	<-p.running.Done() // the exit code may tell of the signal
	err := p.running.Unexpected()
	p.running = nil
	return err
}

// Pause freezes the server, and waits until that has taken effect.
func (p *Process) Pause(context.Context) error { return p.running.Pause() }

// Resume continues a paused server.
func (p *Process) Resume(context.Context) error { return p.running.Resume() }

// Serve turns the test binary into a server if its first argument is name. It calls start with the
// other arguments, prints "ready", and exits when standard input ends. Call it first in TestMain.
func Serve(name string, start func(args []string) error) {
	if len(os.Args) < 2 || os.Args[1] != name {
		return
	}
	if err := start(os.Args[2:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	fmt.Println("ready")
	_, _ = io.Copy(io.Discard, os.Stdin)
	os.Exit(0)
}
