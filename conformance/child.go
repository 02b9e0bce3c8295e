package conformance

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

// child is a relay in its own process. It publishes to the scenario's broker through a
// pipe.
type child struct {
	t    *trial
	name string
	cmd  *exec.Cmd
	out  *json.Encoder // to the child
	in   io.Closer
	gone chan struct{}
	ctx  context.Context //nolint:containedctx // ends the child's publishes when it exits
	end  context.CancelFunc
	// expires is set if the relay's leases are so long that the scenario must force them to expire.
	expires bool
	// proxied is set if the child connects through a proxy, so that the scenario can cut its connections.
	proxied bool
	// stopExpiry stops the forced expiry of the relay's leases that pause started.
	stopExpiry func()

	up      atomic.Bool
	mu      sync.Mutex
	stopped point
	events  map[string]int
	stderr  strings.Builder
	killed  bool
	status  error
	writing sync.Mutex
}

// childWith configures a child process.
type childWith struct {
	// stopAt is where the child stops and waits.
	stopAt point
	// source replaces Target.Source for a child that connects through a proxy.
	source string
	// If move is set, the child runs a move instead of a relay. If produce is set, it is a producer.
	move    *moveAttempt
	produce *production
	config  func(c *relay.Config)
}

// spawn starts a relay in a child process.
func (t *trial) spawn(with childWith) *child {
	if !childReady.Load() {
		t.fail("the program offers child processes (Target.Source) but does not call conformance.Child at its start")
	}
	name := t.nextName()
	spec := childSpec{
		Source: cmp.Or(with.source, t.target.Source), Tables: t.tables, Config: quick(name),
		StopAt: with.stopAt, Produce: with.produce, Move: with.move,
	}
	if with.config != nil {
		with.config(&spec.Config)
	}
	self, err := os.Executable()
	t.must(err, "find the program's own file")
	cmd := exec.CommandContext(t.ctx, self)
	cmd.Env = append(os.Environ(), envChild+"=1")
	stdin, err := cmd.StdinPipe()
	t.must(err, "pipe to a child process")
	stdout, err := cmd.StdoutPipe()
	t.must(err, "pipe from a child process")
	ctx, end := context.WithCancel(context.WithoutCancel(t.ctx))
	c := &child{
		t: t, name: name, cmd: cmd, out: json.NewEncoder(stdin), in: stdin,
		gone: make(chan struct{}), ctx: ctx, end: end, events: make(map[string]int),
		expires: with.produce == nil && with.move == nil && spec.Config.Lease > leaseTime,
		proxied: with.source != "",
	}
	t.onStop(end)
	cmd.Stderr = &lockedWriter{c: c}
	t.must(cmd.Start(), "start a child process")
	go c.serve(stdout)
	t.mu.Lock()
	t.relays = append(t.relays, c)
	t.mu.Unlock()
	c.send(spec)
	t.await("the child process to come up", func() bool {
		if closed(c.gone) && !c.up.Load() {
			t.fail("the child process ended at its start: %v: %s", c.status, c.errors())
		}
		return c.up.Load()
	})
	return c
}

// lockedWriter collects what the child writes to its standard error.
type lockedWriter struct{ c *child }

// Write implements [io.Writer].
func (w *lockedWriter) Write(p []byte) (int, error) {
	w.c.mu.Lock()
	defer w.c.mu.Unlock()
	if w.c.stderr.Len() < 16<<10 {
		w.c.stderr.Write(p)
	}
	return len(p), nil
}

func (c *child) errors() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.TrimSpace(c.stderr.String())
}

func (c *child) send(v any) {
	c.writing.Lock()
	defer c.writing.Unlock()
	_ = c.out.Encode(v) // fails only if the child has exited
}

// serve reads the child's lines and answers its publishes until it exits.
func (c *child) serve(stdout io.Reader) {
	var calls sync.WaitGroup
	lines := json.NewDecoder(bufio.NewReader(stdout))
	for {
		var line fromChild
		if err := lines.Decode(&line); err != nil {
			break // the process ended, perhaps in the middle of a line
		}
		switch {
		case line.Up:
			c.up.Store(true)
		case line.GaveUp:
			c.t.broker.gaveUp(c.name, line.Messages)
		case line.Call > 0:
			calls.Go(func() { c.publish(line) })
		case line.Stopped != nowhere:
			c.mu.Lock()
			c.stopped = line.Stopped
			c.mu.Unlock()
		case line.Settled != nil:
			c.t.broker.settled(c.name, line.Lane, line.Settled)
		case line.Event != "":
			if line.Trouble != "" && !c.proxied {
				c.t.disturb(line.Trouble)
			}
			if line.Event == "LeaseLost" {
				c.t.broker.fault(c.name, line.Lane)
			}
			c.mu.Lock()
			c.events[line.Event]++
			c.mu.Unlock()
		}
	}
	c.end()
	calls.Wait()
	err := c.cmd.Wait()
	c.mu.Lock()
	c.status = err
	killed := c.killed
	c.mu.Unlock()
	if !killed && c.cmd.ProcessState.ExitCode() == exitUnserved {
		c.t.giveUp("%s", c.errors())
	}
	if killed || err != nil {
		c.t.broker.died(c.name)
	}
	close(c.gone)
}

func (c *child) publish(line fromChild) {
	errs := c.t.broker.publish(c.ctx, c.name, line.Messages)
	answer := toChild{Call: line.Call, Errors: make([]childError, len(line.Messages))}
	for i, err := range errs {
		if err != nil {
			answer.Errors[i] = childError{Text: err.Error(), Permanent: relay.IsPermanent(err), Unavailable: relay.IsUnavailable(err)}
		}
	}
	c.send(answer)
}

// awaitStop waits until the child has reached its stop point.
func (c *child) awaitStop() {
	c.t.await("the child process to stop at its point", func() bool {
		if closed(c.gone) {
			c.t.fail("the child process ended before it reached its point: %v: %s", c.status, c.errors())
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.stopped != nowhere
	})
}

// resume lets the child continue from its stop point.
func (c *child) resume() { c.send(toChild{Resume: true}) }

// kill sends SIGKILL and waits for the process to exit.
func (c *child) kill() {
	c.mu.Lock()
	c.killed = true
	c.mu.Unlock()
	_ = c.cmd.Process.Kill()
	<-c.gone
	c.expire()
}

// expire keeps forcing the child's long leases to expire until stop is called.
func (c *child) expire() (stop func()) {
	if !c.expires {
		return func() {}
	}
	return c.t.expire(c.t.box, c.name)
}

// killedItself reports whether the exited process killed itself, as a producer does.
func (c *child) killedItself() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	var exit *exec.ExitError
	if !errors.As(c.status, &exit) || exit.Exited() {
		return false // an exit status means an error
	}
	c.killed = true // the kill was intended
	return true
}

// pause freezes the process with SIGSTOP until proceed is called.
func (c *child) pause() {
	c.t.must(c.cmd.Process.Signal(pauseSignal), "pause a child process")
	c.stopExpiry = c.expire()
}

// proceed resumes a paused process.
func (c *child) proceed() {
	c.t.must(c.cmd.Process.Signal(proceedSignal), "let a child process go on")
	c.stopExpiry()
}

// stop stops the relay gracefully and waits for it. It kills a process that does not end in time.
func (c *child) stop() {
	if !closed(c.gone) {
		_ = c.cmd.Process.Signal(proceedSignal)
		_ = c.cmd.Process.Signal(syscall.SIGTERM)
		c.resume()
		select {
		case <-c.gone:
		case <-time.After(5 * time.Minute): // well past the grace period
			c.t.error("child process %s did not stop: %s", c.name, c.errors())
			c.expires = false
			c.kill()
		}
	}
	c.mu.Lock()
	status, killed := c.status, c.killed
	c.mu.Unlock()
	if status != nil && !killed {
		c.t.error("child process %s: %v: %s", c.name, status, c.errors())
	}
	_ = c.in.Close()
}

// saw counts the child's events of the named type.
func (c *child) saw(event string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.events[event]
}
