package conformance

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/child"
	"github.com/outbox-suite/outbox/relay"
)

// childProcess is a relay in its own process. It publishes to the scenario's broker through a
// pipe.
type childProcess struct {
	*child.Process
	t     *trial
	name  string
	ctx   context.Context //nolint:containedctx // ends the child's publishes when it exits
	calls sync.WaitGroup  // its publishes
	gone  chan struct{}   // closed when it has exited and the broker knows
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
}

// childWith configures a child process.
type childWith struct {
	// stopAt is where the child stops and waits.
	stopAt point
	// source replaces Target.Source for a child that connects through a proxy.
	source string
	// slowSettles delays some settles, by up to that long.
	slowSettles time.Duration
	// If move, catchUp or member is set, the child runs that instead of a relay. If produce is set, it is a producer.
	member  *membership
	move    *moveAttempt
	catchUp *catchUpAttempt
	produce *production
	config  func(c *relay.Config)
}

// spawn starts a relay in a child process.
func (t *trial) spawn(with childWith) *childProcess {
	if !childReady.Load() {
		t.fail("the program offers child processes (Target.Source) but does not call conformance.Child at its start")
	}
	name := t.nextName()
	spec := childSpec{
		Source: cmp.Or(with.source, t.target.Source), Tables: t.tables, Config: quick(name),
		StopAt: with.stopAt, Produce: with.produce, Move: with.move, CatchUp: with.catchUp, Member: with.member, SlowSettles: with.slowSettles,
	}
	if with.config != nil {
		with.config(&spec.Config)
	}
	self, err := os.Executable()
	t.must(err, "find the program's own file")
	cmd := exec.CommandContext(t.ctx, self)
	cmd.Env = append(os.Environ(), envChild+"=1")
	ctx, end := context.WithCancel(context.WithoutCancel(t.ctx))
	c := &childProcess{
		t: t, name: name, ctx: ctx, gone: make(chan struct{}), events: make(map[string]int),
		expires: with.produce == nil && with.move == nil && with.catchUp == nil && with.member == nil && spec.Config.Lease > leaseTime,
		proxied: with.source != "",
	}
	t.onStop(end)
	c.Process, err = child.Talk("child process "+name, cmd, c.hear)
	t.must(err, "start a child process")
	go c.awaitExit(end)
	t.mu.Lock()
	t.relays = append(t.relays, c)
	t.mu.Unlock()
	c.Send(spec)
	t.await("the child process to come up", func() bool {
		if closed(c.gone) && !c.up.Load() {
			t.fail("at its start, %s", c.failure())
		}
		return c.up.Load()
	})
	return c
}

// hear handles a line from the child.
func (c *childProcess) hear(line fromChild) {
	switch {
	case line.Up:
		c.up.Store(true)
	case line.GaveUp:
		c.t.broker.gaveUp(c.name, line.Messages)
	case line.Call > 0:
		c.calls.Go(func() { c.publish(line) })
	case line.Stopped != nowhere:
		c.mu.Lock()
		c.stopped = line.Stopped
		c.mu.Unlock()
	case line.Settled != nil:
		c.t.broker.settled(c.name, line.Lane, line.Settled, line.Accepted)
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

// awaitExit waits for the process, ends its publishes and tells the broker if it has died.
func (c *childProcess) awaitExit(endPublishes func()) {
	defer close(c.gone)
	err := c.Wait()
	endPublishes()
	c.calls.Wait()
	if err != nil && c.ExitCode() == exitUnserved {
		c.t.giveUp("%s", c.Log())
	}
	if c.ExitCode() != 0 {
		c.t.broker.died(c.name)
	}
}

// failure says how the child has ended by itself. It returns text, so that nobody takes the words of the
// child's log for an error of the server.
func (c *childProcess) failure() string { return fmt.Sprint(c.Unexpected()) }

func (c *childProcess) publish(line fromChild) {
	errs := c.t.broker.publish(c.ctx, c.name, line.Messages)
	answer := toChild{Call: line.Call, Errors: make([]childError, len(line.Messages)), Accepted: c.t.broker.count()}
	for i, err := range errs {
		if err != nil {
			answer.Errors[i] = childError{Text: err.Error(), Permanent: relay.IsPermanent(err), Unavailable: relay.IsUnavailable(err)}
		}
	}
	c.Send(answer)
}

// awaitStop waits until the child has reached its stop point.
func (c *childProcess) awaitStop() {
	c.t.await("the child process to stop at its point", func() bool {
		if closed(c.gone) {
			c.t.fail("before it reached its point, %s", c.failure())
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.stopped != nowhere
	})
}

// resume lets the child continue from its stop point. See proceed for the end of a pause.
func (c *childProcess) resume() { c.Send(toChild{Resume: true}) }

// kill sends SIGKILL and waits for the process to exit.
func (c *childProcess) kill() {
	c.Kill()
	<-c.gone
	c.expire()
}

// expire keeps forcing the child's long leases to expire until stop is called.
func (c *childProcess) expire() (stop func()) {
	if !c.expires {
		return func() {}
	}
	return c.t.expire(c.t.box, c.name)
}

// freeze stops the process with SIGSTOP until proceed is called.
func (c *childProcess) freeze() {
	c.t.must(c.Pause(), "pause a child process")
	c.stopExpiry = c.expire()
}

// proceed resumes a frozen process.
func (c *childProcess) proceed() {
	c.t.must(c.Resume(), "let a child process go on")
	c.stopExpiry()
}

// stop stops the relay gracefully and waits for it. It kills a process that does not end in time.
func (c *childProcess) stop() {
	c.Stop(syscall.SIGTERM)
	c.resume()
	err := c.WaitFor(5 * time.Minute) // well past the grace period
	<-c.gone
	if err != nil {
		c.t.error("%s", err.Error())
	}
}

// saw counts the child's events of the named type.
func (c *childProcess) saw(event string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.events[event]
}
