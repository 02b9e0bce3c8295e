package conformance

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/harness/scenario"
)

var routineRevisions = Scenario{
	Name:    "Routine/Revisions",
	Promise: "the routine and Enqueue share each key's revisions, and neither a refusal nor a rollback uses one up",
	Needs:   []Need{Routines, Revisions},
	lanes:   oddLanes,
	run: func(t *trial) {
		box := t.revising(t.producer)
		for i, key := range []string{"key", "Key", "key ", "\u00e9", "e\u0301", "", ofBytes(512)} {
			what := fmt.Sprintf("the key %+.8q", key)
			numbered := func(revision int64) outbox.Message {
				m := t.given(key, revision)
				m.EmptyKey, m.Payload = key == "", []byte(private)
				return m
			}
			// call has the routine write the message with this revision. The caller supplies the revision if tell is set.
			call := func(w *write, revision int64, tell bool) {
				m := numbered(revision)
				c := counting(&m)
				if !tell {
					c.Revision = 0
				}
				w.call(what, m, c)
			}
			refuses := func(argument string, revision int64, delay time.Duration) {
				m := numbered(revision)
				m.Delay = delay
				t.refusesCall(fmt.Sprintf("%s with revision %d and delay %v", what, revision, delay), argument, counting(&m))
			}

			refuses("revision", 2, 0)
			w := t.beginOn(box)
			call(w, 1, false)
			w.rollBack()

			w = t.beginOn(box)
			call(w, 1, i%2 == 0)
			w.enqueue(numbered(2)) // Enqueue fails unless the revision is the next
			call(w, 3, false)
			call(w, 4, true)
			w.commit()

			refuses("revision", 4, 0)
			refuses("revision", 6, 0)
			refuses("delay", 0, time.Hour)
			t.enqueueOn(box, numbered(5))
		}

		// A message without a key is not numbered, and may be delayed.
		w := t.beginOn(box)
		for _, m := range []outbox.Message{t.text(""), t.delayed("", time.Microsecond)} {
			w.call("no key", m, counting(&m))
		}
		w.commit()
		t.start()
		t.finishWithoutDuplicates()
	},
}

var routineRevisionsAtOnce = Scenario{
	Name:    "Routine/RevisionsAtOnce",
	Promise: "if the routine and Enqueue write the same keys concurrently, revisions have no gap and follow the order of publishing",
	Needs:   []Need{Routines, Revisions},
	run: func(t *trial) {
		box, routines := t.revising(t.producer), t.routines()
		var mu sync.Mutex
		var wrote []outbox.Message
		errNo := errors.New("rolled back on purpose")
		t.startMany(2)
		t.do("had four producers enqueue")
		together(4, func(n int) {
			from := scenario.Rand(t.target.Seed, fmt.Sprint(t.name, n))
			for range t.size(100, 25) {
				m, keep := t.numbered(fmt.Sprint("key-", from.IntN(2))), from.IntN(4) > 0
				err := t.persist(box, func(ctx context.Context, tx *sql.Tx) (err error) {
					if n == 0 {
						_, err = box.Enqueue(ctx, tx, m)
					} else {
						_, err = routines.Enqueue(ctx, tx, counting(&m))
					}
					if err == nil && !keep {
						return errNo
					}
					return err
				})
				if err == nil {
					mu.Lock()
					wrote = append(wrote, m)
					mu.Unlock()
				} else if !errors.Is(err, errNo) {
					t.error("a producer: %v", err)
					return
				}
			}
		})
		t.finishWithoutGaps(wrote)
	},
}

// counting returns the call that enqueues m as an outbox with Config.Revisions does.
func counting(m *outbox.Message) optional.RoutineCall {
	c := callOf(m)
	c.Revisions = true
	return c
}
