package endtoend

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/child"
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

// command is a line from a parent to its child. It has a word or a job.
type command struct {
	Word string
	Job  *job
}

// These are the words of commands.
const (
	tellStop        = "stop"         // end gracefully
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
	for lines := json.NewDecoder(in); ; {
		var c command
		switch err := lines.Decode(&c); {
		case err != nil:
			os.Exit(1)
		case c.Word == tellStop:
			return
		case c.Job != nil:
			p.jobs <- *c.Job
			continue
		}
		p.mu.Lock()
		if p.told[c.Word] = true; c.Word == tellLive {
			clear(p.told)
		}
		p.mu.Unlock()
		p.say("told", "", "")
	}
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

// part is the parent's handle on a child process.
type part struct {
	*child.Process

	mu   sync.Mutex
	said map[string]int // counts of its reports, by kind
}

// spawn starts a child process and returns when it is ready. heard is called for each report from the child.
func spawn(s spec, heard func(from spec, r report)) (*part, error) {
	text, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(context.Background(), os.Args[0]) // it is ended by Kill or stop
	cmd.Env, cmd.Stderr = append(os.Environ(), envChild+"="+string(text)), os.Stderr
	c, ready := &part{said: make(map[string]int)}, make(chan struct{})
	c.Process, err = child.Talk(s.Name, cmd, func(r report) {
		c.mu.Lock()
		c.said[r.Kind]++
		c.mu.Unlock()
		if r.Kind == "ready" {
			close(ready)
		} else if r.Kind != "told" {
			heard(s, r)
		}
	})
	if err != nil {
		return nil, err
	}
	select {
	case <-ready:
		return c, nil
	case <-c.Done():
		return nil, fmt.Errorf("at its start, %w", c.Unexpected())
	}
}

func (c *part) count(kind string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.said[kind]
}

// order tells the child a word, and waits until it has read it or has ended.
func (c *part) order(word string) {
	n := c.count("told")
	for c.Send(command{Word: word}); c.count("told") == n && !c.Ended(); {
		time.Sleep(time.Millisecond)
	}
}

// stop ends the child gracefully.
func (c *part) stop() error {
	c.Expect()
	c.Send(command{Word: tellStop})
	return c.Wait()
}
