package outboxtest

import (
	"fmt"
	"sync"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

// maxFailedPolls is the number of failed polls in a row that shows a broken database.
const maxFailedPolls = 100

// A tally records what a drainer's relays do. It keeps the errors, since the tables have only their text.
type tally struct {
	mu          sync.Mutex
	messages    map[uuid.UUID]tries
	progressed  bool  // a message was published, or has spent an attempt
	last        error // of the database or the publisher
	failedPolls int
}

// tries is what the calls of the publisher have done with one message.
type tries struct {
	count int
	last  error
}

func newTally() *tally { return &tally{messages: make(map[uuid.UUID]tries)} }

func (t *tally) observe(e relay.Event) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch e := e.(type) {
	case relay.Attempted:
		for i, m := range e.Messages {
			t.messages[m.ID] = tries{count: t.messages[m.ID].count + 1, last: e.Errors[i]}
			if e.Errors[i] != nil {
				t.last = fmt.Errorf("publish: %w", e.Errors[i])
			}
		}
	case relay.Failed:
		t.progressed = t.progressed || e.Counted
	case relay.Settled:
		t.progressed = t.progressed || e.Published+e.Died > 0
	case relay.Polled:
		t.failedPolls = 0
	case relay.Erred:
		t.last = fmt.Errorf("%s: %w", e.Op, e.Err)
		if e.Op == "poll" {
			t.failedPolls++
		}
	}
}

// takeProgress reports whether there was progress since its last call.
func (t *tally) takeProgress() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	progressed := t.progressed
	t.progressed = false
	return progressed
}

func (t *tally) triesOf(id uuid.UUID) tries {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.messages[id]
}

// distinct returns the number of messages that were tried.
func (t *tally) distinct() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return int64(len(t.messages))
}

// databaseFails reports whether polls keep failing in a way that waiting does not fix, as in an aborted transaction.
func (t *tally) databaseFails(d dialect.Dialect) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failedPolls < maxFailedPolls {
		return false
	}
	class := d.Classify(t.last)
	return class == dialect.Other || class == dialect.Missing
}

// withLastError adds the last error of the database or the publisher to err. A nil err stays nil.
func (t *tally) withLastError(err error) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil || t.last == nil {
		return err
	}
	return fmt.Errorf("%w (last error of the relay: %w)", err, t.last)
}

// explain returns an error for messages that are dead or wait for a retry, or nil if there are none.
func (t *tally) explain(failed []outbox.Parked) error {
	if len(failed) == 0 {
		return nil
	}
	err := &parkedError{first: failed[0]}
	for _, p := range failed {
		if cause := t.triesOf(p.ID).last; cause != nil {
			err.causes = append(err.causes, cause)
		}
	}
	return err
}

// A parkedError describes the first of some failed messages, and wraps the errors of all.
type parkedError struct {
	first  outbox.Parked
	causes []error
}

func (e *parkedError) Error() string {
	state := "still waits for a retry"
	if e.first.State == outbox.Dead {
		state = "is dead"
	}
	return fmt.Sprintf("message %s of type %q %s: %s", uuid.UUID(e.first.ID), e.first.Type, state, e.first.Reason)
}

func (e *parkedError) Unwrap() []error { return e.causes }
