// Package proctest runs a broker as a child process, so that a test can kill or pause it.
package proctest

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/await"
)

// A Process is a server that keeps its address and data across restarts.
type Process struct {
	// Args is the program and its arguments.
	Args []string
	// Ready succeeds once the server answers. If it is nil, the server must print "ready".
	Ready func(context.Context) error

	cmd *exec.Cmd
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
	cmd.Stderr = os.Stderr
	if _, err := cmd.StdinPipe(); err != nil { // it stays open until the test's process ends
		return err
	}
	var log bytes.Buffer
	var out io.Reader
	var err error
	if p.Ready != nil {
		cmd.Stdout = &log
	} else if out, err = cmd.StdoutPipe(); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	p.cmd = cmd
	if p.Ready != nil {
		ctx, cancel := context.WithTimeout(ctx, await.Patience)
		defer cancel()
		err = await.Poll(ctx, p.Ready)
	} else if line, _ := bufio.NewReader(out).ReadString('\n'); line != "ready\n" {
		err = fmt.Errorf("it printed %q", line)
	}
	if err != nil {
		_ = p.Kill(ctx)
		return fmt.Errorf("%s did not get ready: %w\n%s", p.Args[0], err, log.Bytes())
	}
	return nil
}

// Kill sends SIGKILL and waits for the process to end. It does nothing if the server is down.
func (p *Process) Kill(context.Context) error {
	if p.cmd != nil {
		_ = p.cmd.Process.Kill() // it may have ended
		_ = p.cmd.Wait()
		p.cmd = nil
	}
	return nil
}

// Stop sends SIGTERM and waits for the process to end. It does nothing if the server is down.
func (p *Process) Stop(context.Context) error {
	if p.cmd != nil {
		if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
			return err
		}
		_ = p.cmd.Wait() // the exit code may tell of the signal
		p.cmd = nil
	}
	return nil
}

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
