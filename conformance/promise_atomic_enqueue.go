package conformance

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
)

var rollbackLeavesNothing = Scenario{
	Name:    "Enqueue/RollbackLeavesNothing",
	Promise: "a message whose transaction rolled back does not exist, and nothing of it is published",
	run: func(t *trial) {
		// A row in the inbox stands in for the business change, since that table exists anyway.
		w := t.beginOn(t.box) // a producer's role may not write to the inbox
		w.enqueue(t.message("a"), t.message("b"), t.message(""))
		w.enqueue(t.delayed("c", 1))
		_, err := t.store().Record(t.ctx, w.tx, "business", "order-1")
		t.must(err, "write the business row")
		w.rollBack()

		if found, err := t.store().Recorded(t.ctx, t.db, "business", "order-1"); err != nil || found {
			t.fail("after the rollback, Recorded of the business row returned %v, %v; want false", found, err)
		}
		if s := t.stats(); s.Ready+s.Scheduled+s.Retry+s.Held+s.Dead != 0 {
			t.fail("after the rollback %d messages are ready and %d scheduled", s.Ready, s.Scheduled)
		}
		// With commits and rollbacks mixed, only the committed messages are published.
		t.start()
		t.revision = make(map[string]int64)
		t.produce(load{messages: 200, keys: 20, perTx: 5, unkeyed: 10, rollBack: 0.3})
		t.finish()
	},
}

var commitIsFound = Scenario{
	Name:    "Enqueue/CommitIsFound",
	Promise: "a message is delivered if its producer dies just after the commit, and does not exist if it dies before",
	Needs:   []Need{Children},
	run: func(t *trial) {
		t.startMany(2)
		for i := range t.size(5, 2) {
			key := fmt.Sprintf("key-%d", i)
			t.spawnProducer(true, t.message(key), t.message(key), t.message(""))
			t.spawnProducer(false, t.message(""), t.message(""))
		}
		t.finishWithoutDuplicates()
	},
}

// spawnProducer starts a child that enqueues the messages and dies by SIGKILL just
// before or after the commit.
func (t *trial) spawnProducer(commit bool, messages ...outbox.Message) {
	c := t.spawn(childWith{produce: &production{Messages: messages, Commit: commit}})
	select {
	case <-c.gone:
	case <-t.ctx.Done():
		t.fail("the producer did not end")
	}
	if c.ExitCode() >= 0 { // a signal leaves no exit code
		t.fail("the producer did not finish: %s", c.failure())
	}
	c.kill() // marks its death as intended
	if commit {
		t.record(committed, messages...)
	} else {
		t.record(rolledBack, messages...)
	}
}

var duplicateID = Scenario{
	Name:    "Enqueue/DuplicateID",
	Promise: "enqueuing a pending id returns ErrDuplicateID; the transaction can roll back and its connection stays usable",
	run: func(t *trial) {
		// Use a single connection, to expose any session state that a rejected enqueue leaves behind.
		db := t.open()
		db.SetMaxOpenConns(1)
		box := t.newBox(db, t.target.Dialect)

		refuses := func(what string, w *write, messages ...outbox.Message) {
			_, err := box.Enqueue(t.ctx, w.tx, messages...)
			var typed *outbox.Error
			switch {
			case err == nil:
				t.error("Enqueue accepted %s, want ErrDuplicateID", what)
			case !errors.Is(err, outbox.ErrDuplicateID), !errors.As(err, &typed):
				t.error("Enqueue of %s returned %v, want ErrDuplicateID", what, err)
			}
			w.rollBack()
			t.enqueueOn(box, t.message("after"))
		}
		var delayed []uuid.UUID
		for _, delay := range []time.Duration{0, time.Hour} {
			waits := t.delayed("waits", delay)
			t.enqueueAll(waits)
			if delay > 0 {
				delayed = append(delayed, waits.ID)
			}

			w := t.beginOn(box)
			w.enqueue(t.message("other"))
			refuses(fmt.Sprintf("a pending id (delay %v)", delay), w, waits)

			many := []outbox.Message{t.message("other"), waits, t.message("other")}
			refuses(fmt.Sprintf("a pending id (delay %v), among others", delay), t.beginOn(box), many...)

			twice := t.delayed("twice", delay)
			refuses(fmt.Sprintf("an id twice in a call (delay %v)", delay), t.beginOn(box), twice, twice)

			w = t.beginOn(box)
			w.enqueue(twice)
			refuses(fmt.Sprintf("an id twice in a transaction (delay %v)", delay), w, twice)
		}
		t.atTheSameMoment()

		t.start()
		t.expect("delayed messages requeued", t.requeue(withIDs(delayed...)), len(delayed))
		t.finish()
	},
}

// atTheSameMoment enqueues one id in two open transactions. The second enqueue's result depends on
// whether the first transaction commits.
func (t *trial) atTheSameMoment() {
	for _, commits := range []bool{true, false} {
		m := t.message("moment")
		first := t.begin()
		if commits {
			first.enqueue(m)
		} else { // keep it out of the history, because the second transaction commits it
			_, err := t.box.Enqueue(t.ctx, first.tx, m)
			t.must(err, "enqueue")
		}
		var second error
		var running sync.WaitGroup
		entered := make(chan struct{})
		running.Go(func() {
			close(entered)
			tx, err := t.db.BeginTx(t.ctx, nil)
			if err != nil {
				second = err
				return
			}
			defer tx.Rollback()
			_, second = t.box.Enqueue(t.ctx, tx, m)
			if second == nil {
				second = tx.Commit()
			}
		})
		<-entered
		if commits {
			first.commit()
		} else {
			first.rollBack()
		}
		running.Wait()
		switch {
		case commits && !errors.Is(second, outbox.ErrDuplicateID):
			t.error("the same id in two transactions, where the first commits: the second got %v instead of ErrDuplicateID", second)
		case !commits && second != nil:
			t.error("the same id in two transactions, where the first rolls back: the second got %v", second)
		case !commits:
			t.record(committed, m)
		}
	}
}

var refusedIsNotWritten = Scenario{
	Name:    "Enqueue/RefusedIsNotWritten",
	Promise: "a call with a message that breaks a limit writes nothing, names message and field, and leaves the transaction usable",
	run: func(t *trial) {
		long := strings.Repeat("x", 600)
		w := t.begin()
		refused := 0
		for _, bad := range []struct {
			field string
			spoil func(m *outbox.Message)
		}{
			{"topic", func(m *outbox.Message) { m.Topic = "" }},
			{"topic", func(m *outbox.Message) { m.Topic = long }},
			{"topic", func(m *outbox.Message) { m.Topic = "\xff" }},
			{"type", func(m *outbox.Message) { m.Type = "" }},
			{"type", func(m *outbox.Message) { m.Type = long }},
			{"content type", func(m *outbox.Message) { m.ContentType = long }},
			{"key", func(m *outbox.Message) { m.Key = long }},
			{"key", func(m *outbox.Message) { m.Key = "a\x00b" }},
			{"key", func(m *outbox.Message) { m.Key = "\xc3\x28" }},
			{"key", func(m *outbox.Message) { m.EmptyKey = true }},
			{"payload", func(m *outbox.Message) { m.Payload = make([]byte, 1<<20+1) }},
			{"revision", func(m *outbox.Message) { m.Revision = -1 }},
			{"delay", func(m *outbox.Message) { m.Delay = -time.Second }},
			{"headers", func(m *outbox.Message) { m.Headers = map[string]string{"a": "\x00"} }},
			{"headers", func(m *outbox.Message) { m.Headers = map[string]string{"a": "b\r\nc: d"} }},
			{"headers", func(m *outbox.Message) { m.Headers = map[string]string{"a": "\xff"} }},
			{"headers", func(m *outbox.Message) { m.Headers = map[string]string{"": "a"} }},
			{"headers", func(m *outbox.Message) { m.Headers = map[string]string{"ä": "a"} }},
			{"headers", func(m *outbox.Message) { m.Headers = map[string]string{"a": strings.Repeat("x", 17<<10)} }},
		} {
			good, spoilt := t.message("refused"), t.message("refused")
			bad.spoil(&spoilt)
			_, err := t.box.Enqueue(t.ctx, w.tx, good, spoilt)
			t.isInvalid(err, 1, bad.field)
			t.record(rolledBack, good, spoilt)
			refused++
		}
		w.enqueue(t.message("kept"), t.message(""))
		w.commit()
		if s := t.stats(); s.Ready != 2 || s.Scheduled != 0 {
			t.error("after %d refused calls %d messages are ready instead of 2", refused, s.Ready)
		}
		t.start()
		t.finish()
	},
}

// isInvalid checks that err rejects the given field of the message at index.
func (t *trial) isInvalid(err error, index int, field string) {
	var invalid *outbox.InvalidError
	switch {
	case err == nil:
		t.error("Enqueue accepted a message with a bad %s", field)
	case !errors.Is(err, outbox.ErrInvalid), !errors.As(err, &invalid):
		t.error("Enqueue of a message with a bad %s returned %v, want an InvalidError", field, err)
	case invalid.Index != index || invalid.Field != field:
		t.error("a bad %s of message %d was reported as %q of message %d", field, index, invalid.Field, invalid.Index)
	}
}

var relaysFailNoCommit = Scenario{
	Name:    "Enqueue/RelaysFailNoCommit",
	Promise: "relays never make a producer's transaction fail, whatever the server's default isolation level",
	run: func(t *trial) {
		t.start()
		t.start()
		var producers sync.WaitGroup
		for p := range 3 {
			messages := t.spread(t.size(1000, 100), func(i int) string { return fmt.Sprint(p, "-", i%10) })
			producers.Go(func() {
				for _, m := range messages {
					if err := t.tryEnqueue(t.producer, m); err != nil {
						t.error("a producer's transaction failed while relays ran: %v", err)
						return
					}
				}
			})
		}
		producers.Wait()
		t.finish()
	},
}

var enqueueCut = Scenario{
	Name: "Enqueue/CutAtEveryStep",
	Promise: "a producer that loses its connection at any step learns whether to retry, and retrying with the same id " +
		"reveals the outcome",
	lanes: 1,
	run: func(t *trial) {
		var ready, delayed outbox.Message
		t.cutAtEveryStep(operation{
			name: "an enqueue",
			prepare: func() {
				ready, delayed = t.message("a"), t.message("a")
				delayed.Delay = time.Hour
			},
			do: func(ctx context.Context, box *outbox.Outbox) error {
				err := commitTo(ctx, box, ready, delayed)
				if errors.Is(err, outbox.ErrDuplicateID) {
					return nil // the first try has committed
				}
				return err
			},
		})
	},
}
