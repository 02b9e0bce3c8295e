// Package child runs a program as a child process, which its parent can stop, kill or pause.
package child

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// A Process is a program that was started. It is safe for concurrent use.
type Process struct {
	Name string // stands for the process in errors

	cmd *exec.Cmd
	log excerpt

	sending sync.Mutex
	in      *json.Encoder

	expected, killed, paused atomic.Bool

	done     chan struct{}
	err      error // valid once done is closed
	byItself bool  // likewise
}

// Start starts cmd. The process's log gets a copy of its standard error. It also gets its standard
// output, unless cmd.Stdout is set.
func Start(name string, cmd *exec.Cmd) (*Process, error) {
	p := &Process{Name: name, cmd: cmd}
	return p.start(func() {})
}

// Talk is like [Start] for a program that reads and writes lines of JSON. It calls hear for one line at
// a time, and for all of them before the process counts as ended. See also [Process.Send].
func Talk[Line any](name string, cmd *exec.Cmd, hear func(Line)) (*Process, error) {
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	p := &Process{Name: name, cmd: cmd, in: json.NewEncoder(in)}
	return p.start(func() {
		for lines := json.NewDecoder(out); ; {
			var line Line
			if err := lines.Decode(&line); err != nil {
				return // the process has ended, perhaps in the middle of a line
			}
			hear(line)
		}
	})
}

// start starts the process. In the background, it calls read and then waits for the process.
func (p *Process) start(read func()) (*Process, error) {
	if p.cmd.Stdout == nil {
		p.cmd.Stdout = &p.log
	}
	if p.cmd.Stderr == nil {
		p.cmd.Stderr = &p.log
	} else {
		p.cmd.Stderr = io.MultiWriter(&p.log, p.cmd.Stderr)
	}
	if err := p.cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", p.Name, err)
	}
	p.done = make(chan struct{})
	go func() {
		defer close(p.done)
		read()
		p.err = p.cmd.Wait()
		p.byItself = !p.expected.Load()
	}()
	return p, nil
}

// Send writes a line to a process that [Talk] has started. It does nothing if the process has ended.
func (p *Process) Send(line any) {
	p.sending.Lock()
	defer p.sending.Unlock()
	_ = p.in.Encode(line)
}

// Log returns what the process has printed so far. It leaves out the middle of a long text.
func (p *Process) Log() string { return p.log.String() }

// Done returns a channel that is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Ended reports whether the process has ended.
func (p *Process) Ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// During returns a context that ends with the process. The cause then has the exit status and the log.
func (p *Process) During(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-p.done:
			cancel(p.failure("ended"))
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// Wait waits for the process to end. Unless it has succeeded or Kill was called, Wait returns an error
// with the exit status and the log.
func (p *Process) Wait() error {
	<-p.done
	if p.err == nil || p.killed.Load() {
		return nil
	}
	return p.failure("failed")
}

// WaitFor is like Wait. If the process does not end in time, WaitFor kills it and returns an error.
func (p *Process) WaitFor(patience time.Duration) error {
	select {
	case <-p.done:
		return p.Wait()
	case <-time.After(patience):
		p.Kill()
		return p.failure(fmt.Sprint("did not stop within ", patience))
	}
}

// ExitCode waits for the process to end and returns its exit code, or -1 if a signal has ended it.
func (p *Process) ExitCode() int {
	<-p.done
	return p.cmd.ProcessState.ExitCode()
}

// Expect declares that the process may end from now on. Stop and Kill imply it.
func (p *Process) Expect() { p.expected.Store(true) }

// Unexpected returns an error if the process has ended before that was expected, even with success.
func (p *Process) Unexpected() error {
	if p.Ended() && p.byItself {
		return p.failure("ended by itself")
	}
	return nil
}

// failure describes a process that has ended.
func (p *Process) failure(what string) error {
	err := p.err
	if err == nil {
		err = errors.New("exit status 0")
	}
	if log := p.Log(); log != "" {
		return fmt.Errorf("%s %s: %w: %s", p.Name, what, err, log)
	}
	return fmt.Errorf("%s %s: %w", p.Name, what, err)
}

// Stop asks the process to end, even if it is paused. Stop does not wait. On Windows, which cannot
// send the signal, it kills the process.
func (p *Process) Stop(signal os.Signal) {
	if runtime.GOOS == "windows" {
		p.Kill()
		return
	}
	p.Expect()
	_ = p.cmd.Process.Signal(signal) // it may have ended
	_ = p.Resume()
}

// Kill sends SIGKILL and waits for the process to end. It may have ended before.
func (p *Process) Kill() {
	p.Expect()
	p.killed.Store(true)
	_ = p.cmd.Process.Kill()
	<-p.done
}
