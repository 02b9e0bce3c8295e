package endtoend

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
)

// Producers, relays and consumers run as child processes so they can be killed.
// Each is this test binary, with its role in the environment.

const envChild = "OUTBOX_ENDTOEND_CHILD"

// spec configures a child process.
type spec struct {
	Role   string // producer, relay, consumer or service
	Name   string
	Slot   int // which of its role's instances it is
	Engine string
	Broker string
	DSN    string // the DSN of the child's database
	URL    string // the broker's URL
	Topic  string // where all messages go
	Batch  int    // the size of a relay's batches
	// Broken names the defect that a self-test injects, if any.
	Broken string
}

// outbox opens the child's database, and returns its outbox with that prefix.
func (s spec) outbox(prefix string) (*outbox.Outbox, error) {
	e := engineNamed(s.Engine)
	db, err := e.open(s.DSN)
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(8) // many children share a server
	db.SetMaxIdleConns(8)
	return outbox.New(db, e.dialect(), outbox.Config{Prefix: prefix})
}

// report is a line from a child to its parent.
type report struct {
	Kind string // ready, told, wrote, settled, stored, passing, applied, duplicate, or "fault " and a description
	ID   string
	Text string
}

// These are the commands that a parent may send to its child, in addition to stop and a job.
const (
	tellDie         = "die"          // kill yourself at the next critical point
	tellDieStoring  = "die storing"  // the same, after a receiver's commit
	tellDieHandling = "die handling" // the same, before a handler's commit
	tellLive        = "live"         // forget all commands
	tellFail        = "fail"         // fail one time
)

// parent is a child process's connection to its parent.
type parent struct {
	mu   sync.Mutex
	out  *json.Encoder
	told map[string]bool
	jobs chan job
}

func (p *parent) say(kind, id, text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = p.out.Encode(report{kind, id, text}) // without a parent the process ends anyway
}

// fault reports an error that may explain a duplicate.
func (p *parent) fault(what string, err error) { p.say("fault "+what, "", fmt.Sprint(err)) }

// take reports whether the parent has sent the command word, and consumes the command.
func (p *parent) take(word string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	told := p.told[word]
	delete(p.told, word)
	return told
}

// listen returns when the parent says stop. If the parent is gone, the process exits.
func (p *parent) listen(in io.Reader) {
	words := bufio.NewScanner(in)
	for words.Scan() {
		if words.Text() == "stop" {
			return
		}
		var j job
		if json.Unmarshal(words.Bytes(), &j) == nil {
			p.jobs <- j
			continue
		}
		p.mu.Lock()
		if p.told[words.Text()] = true; words.Text() == tellLive {
			clear(p.told)
		}
		p.mu.Unlock()
		p.say("told", "", "")
	}
	os.Exit(1)
}

// dieIfTold kills the process if the parent has sent the command word.
func (p *parent) dieIfTold(word string) {
	if p.take(word) {
		die()
	}
}

// die sends SIGKILL to this process.
func die() {
	self, err := os.FindProcess(os.Getpid())
	if err == nil {
		err = self.Kill()
	}
	if err != nil {
		panic(err)
	}
	select {} // until the signal comes
}

func childMain(text string) error {
	var s spec
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return err
	}
	p := &parent{out: json.NewEncoder(os.Stdout), told: make(map[string]bool), jobs: make(chan job, 10_000)}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		p.listen(os.Stdin)
		stop()
	}()
	switch s.Role {
	case "producer":
		return runProducer(ctx, p, s)
	case "service":
		return runService(ctx, p, s)
	case "relay":
		return runRelay(ctx, p, s)
	case "consumer":
		return runConsumer(ctx, p, s)
	}
	return fmt.Errorf("there is no role %q", s.Role)
}

// child is the parent's handle on a child process.
type child struct {
	spec
	cmd  *exec.Cmd
	in   io.WriteCloser
	gone chan struct{} // closed when the process has exited and all its reports are read
	err  error         // the exit error; valid once gone is closed

	mu   sync.Mutex
	said map[string]int // counts of its reports, by kind
	why  chan struct{}  // closed when its exit is expected
}

// spawn starts a child process and returns when it is ready. heard is called for each report from the child.
func spawn(tb testing.TB, s spec, heard func(c *child, r report)) (*child, error) {
	tb.Helper()
	text, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	c := &child{spec: s, gone: make(chan struct{}), said: make(map[string]int), why: make(chan struct{})}
	c.cmd = exec.CommandContext(context.Background(), os.Args[0]) // it is ended by kill or stop
	c.cmd.Env = append(os.Environ(), envChild+"="+string(text))
	c.cmd.Stderr = os.Stderr
	if c.in, err = c.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := c.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := c.cmd.Start(); err != nil {
		return nil, err
	}
	ready := make(chan struct{})
	go func() {
		lines := json.NewDecoder(bufio.NewReader(out))
		for {
			var r report
			if err := lines.Decode(&r); err != nil {
				break // the child exited, perhaps in the middle of a line
			}
			c.mu.Lock()
			c.said[r.Kind]++
			c.mu.Unlock()
			if r.Kind == "ready" {
				close(ready)
			} else if r.Kind != "told" {
				heard(c, r)
			}
		}
		c.err = c.cmd.Wait()
		close(c.gone)
	}()
	select {
	case <-ready:
		return c, nil
	case <-c.gone:
		return nil, fmt.Errorf("%s %s ended at its start: %w", s.Role, s.Name, c.err)
	}
}

func (c *child) count(kind string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.said[kind]
}

func (c *child) tell(word string) { _, _ = fmt.Fprintln(c.in, word) }

// order tells the child a word, and waits until it has read it or has ended.
func (c *child) order(word string) {
	n := c.count("told")
	for c.tell(word); c.count("told") == n && !ended(c); {
		time.Sleep(time.Millisecond)
	}
}

// killed reports whether a signal ended the child, which must be gone.
func (c *child) killed() bool { return !c.cmd.ProcessState.Exited() }

// alive reports whether the child is running. It returns an error if the child has exited unexpectedly.
func (c *child) alive() (bool, error) {
	select {
	case <-c.gone:
	default:
		return true, nil
	}
	select {
	case <-c.why:
		return false, nil
	default:
		return false, fmt.Errorf("%s %s ended by itself: %w", c.Role, c.Name, c.err)
	}
}

// expectEnd marks the child's exit as expected.
func (c *child) expectEnd() {
	select {
	case <-c.why:
	default:
		close(c.why)
	}
}

// kill sends SIGKILL and waits for the process to exit.
func (c *child) kill() {
	c.expectEnd()
	_ = c.cmd.Process.Kill() // it may have ended
	<-c.gone
	_ = c.in.Close()
}

// stop ends the child gracefully.
func (c *child) stop() error {
	c.expectEnd()
	c.tell("stop")
	<-c.gone
	return c.err
}
