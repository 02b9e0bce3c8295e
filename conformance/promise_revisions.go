package conformance

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/scenario"
)

var gapFree = Scenario{
	Name: "Revision/GapFree",
	Promise: "with concurrent producers and rollbacks, each key's committed messages have consecutive revisions and " +
		"are published in that order",
	Needs: []Need{Revisions},
	run: func(t *trial) {
		box := t.revising(t.producer)
		const producers, keys = 6, 4
		var mu sync.Mutex
		var wrote []outbox.Message
		var conflicts, undone atomic.Int64
		errNo := errors.New("rolled back on purpose")
		t.startMany(2)
		t.do("had %d producers enqueue", producers)
		together(producers, func(n int) {
			from := scenario.Rand(t.target.Seed, fmt.Sprint(t.name, n))
			for done := 0; done < t.size(60, 12) && t.ctx.Err() == nil; {
				var batch []outbox.Message
				for range 1 + from.IntN(4) {
					batch = append(batch, t.numbered(fmt.Sprint("key-", from.IntN(keys))))
				}
				if from.IntN(3) == 0 {
					batch = append(batch, t.numbered(""))
				}
				keep := from.IntN(3) > 0
				err := box.InTx(t.ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
					_, err := box.Enqueue(ctx, tx, batch...)
					if err == nil && !keep {
						err = errNo
					}
					return err
				})
				switch {
				case err == nil:
					mu.Lock()
					wrote = append(wrote, batch...)
					mu.Unlock()
					done++
				case errors.Is(err, errNo):
					undone.Add(1)
				case t.target.Dialect.Classify(err) == dialect.Conflict:
					conflicts.Add(1) // rolled back by the server; retry
				default:
					t.error("a producer: %v", err)
					return
				}
			}
		})
		t.note("%d messages over %d keys, %d transactions rolled back, %d conflicts", len(wrote), keys, undone.Load(), conflicts.Load())
		t.finishWithoutGaps(wrote)
	},
}

// finishWithoutGaps is finish for committed messages whose revisions the outbox has assigned. It checks
// that each key's revisions are published as 1, 2, 3.
func (t *trial) finishWithoutGaps(wrote []outbox.Message) {
	t.await("all messages to be published", func() bool { return t.broker.distinct() >= len(wrote) })
	took, _ := t.broker.history()
	got := make(map[uuid.UUID]int64)
	last := make(map[string]int64)
	for i := range took {
		a := &took[i]
		if _, again := got[a.id]; again {
			continue
		}
		got[a.id] = a.revision
		if !a.keyed {
			if a.revision != 0 {
				t.error("a message without a key has revision %d", a.revision)
			}
			continue
		}
		if a.revision != last[a.key]+1 {
			t.error("key %q: revision %d was published after %d, want no gap", a.key, a.revision, last[a.key])
		}
		last[a.key] = a.revision
	}
	for i := range wrote {
		wrote[i].Revision = got[wrote[i].ID]
	}
	t.record(committed, wrote...)
	t.finish()
}

var producersTakeTurns = Scenario{
	Name: "Revision/ProducersTakeTurns",
	Promise: "a producer waits for another's open transaction on the same key; its messages follow the other's, or " +
		"take their revisions after a rollback",
	Needs: []Need{Revisions},
	lanes: 1,
	run: func(t *trial) {
		box := t.revising(t.producer)
		for _, commits := range []bool{true, false} {
			key := fmt.Sprint("key-", commits)
			before := t.numbered(key)
			t.must(commitTo(t.ctx, box, before), "enqueue")
			mine := []outbox.Message{t.numbered(key), t.numbered(key), t.numbered(key)}
			tx := t.beginTx(box.DB())
			_, err := box.Enqueue(t.ctx, tx, mine[0])
			t.must(err, "enqueue")
			manyWriters := t.othersMayWrite()

			theirs := []outbox.Message{t.numbered(key), t.numbered(key)}
			var through atomic.Bool
			var second sync.WaitGroup
			second.Go(func() {
				enqueue := func(ctx context.Context, tx *sql.Tx) error {
					_, err := box.Enqueue(ctx, tx, theirs...)
					through.Store(err == nil)
					return err
				}
				err := box.InTx(t.ctx, nil, enqueue)
				for err != nil && t.target.Dialect.Classify(err) == dialect.Conflict && t.ctx.Err() == nil {
					// The wait ends in a conflict under snapshot isolation, and after a lock timeout.
					err = box.InTx(t.ctx, nil, enqueue)
				}
				if err != nil {
					t.error("the second producer: %v", err)
				}
			})
			if manyWriters { // a producer of another key must not be blocked
				other := t.numbered(key + "-other")
				err := commitTo(t.ctx, box, other)
				t.must(err, "enqueue for another key beside an open transaction")
				t.hasRevisions("beside an open transaction", other.Key, other)
			}
			// We cannot observe the second producer waiting, so give it a moment. Too short a pause cannot cause
			// a failure.
			t.pass(50 * time.Millisecond)
			if through.Load() {
				t.error("a second producer of the key has not waited for the first")
			}
			_, err = box.Enqueue(t.ctx, tx, mine[1:]...)
			t.must(err, "enqueue once more")
			want := slices.Concat([]outbox.Message{before}, mine, theirs)
			if commits {
				t.must(tx.Commit(), "commit")
			} else {
				t.must(tx.Rollback(), "roll back")
				want = slices.Concat([]outbox.Message{before}, theirs)
			}
			second.Wait()
			t.hasRevisions(fmt.Sprintf("after a transaction that commits (%v)", commits), key, want...)
		}
	},
}

var rollbackLeavesNoGap = Scenario{
	Name:    "Revision/RollbackLeavesNoGap",
	Promise: "a transaction that is rolled back, for whatever reason, uses up no revision",
	Needs:   []Need{Revisions},
	lanes:   1,
	run: func(t *trial) {
		box := t.revising(t.producer)
		const key = "key"
		undo := func(what string, messages ...outbox.Message) {
			tx := t.beginTx(box.DB())
			_, err := box.Enqueue(t.ctx, tx, messages...)
			t.must(err, "enqueue %s", what)
			t.must(tx.Rollback(), "roll back")
		}
		var kept []outbox.Message
		keep := func(messages ...outbox.Message) {
			t.must(commitTo(t.ctx, box, messages...), "enqueue")
			kept = append(kept, messages...)
			t.hasRevisions("after a rollback", key, kept...)
		}
		undo("a key's first", t.numbered(key))
		undo("a key's first, given", t.given(key, 1), t.given(key, 2))
		keep(t.numbered(key))
		undo("several", t.numbered(key), t.numbered(key), t.numbered("other"))
		keep(t.given(key, 2), t.numbered(key))
		undo("one given", t.given(key, 4))
		keep(t.given(key, 4))
		// A duplicate id ends the transaction.
		tx := t.beginTx(box.DB())
		if _, err := box.Enqueue(t.ctx, tx, t.numbered(key), kept[0]); !errors.Is(err, outbox.ErrRevision) && !errors.Is(err, outbox.ErrDuplicateID) {
			t.error("Enqueue of a pending id returned %v, want ErrDuplicateID", err)
		}
		t.must(tx.Rollback(), "roll back")
		tx = t.beginTx(box.DB())
		again := t.numbered(key)
		again.ID = kept[0].ID
		if _, err := box.Enqueue(t.ctx, tx, t.numbered(key), again); !errors.Is(err, outbox.ErrDuplicateID) {
			t.error("Enqueue of a pending id returned %v, want ErrDuplicateID", err)
		}
		t.must(tx.Rollback(), "roll back")
		keep(t.numbered(key), t.numbered(key))
	},
}

var callersIsChecked = Scenario{
	Name: "Revision/CallersIsChecked",
	Promise: "a revision that is not the key's next is rejected with the expected one; nothing is written and the " +
		"transaction stays usable",
	Needs: []Need{Revisions},
	lanes: 1,
	run: func(t *trial) {
		box := t.revising(t.producer)
		var kept []outbox.Message
		const key = "key"
		tx := t.beginTx(box.DB())
		keep := func(messages ...outbox.Message) {
			_, err := box.Enqueue(t.ctx, tx, messages...)
			t.must(err, "enqueue what is next")
			for _, m := range messages {
				if m.Key == key {
					kept = append(kept, m)
				}
			}
		}
		refused := func(what string, index int, expected int64, messages ...outbox.Message) {
			_, err := box.Enqueue(t.ctx, tx, messages...)
			var wrong *outbox.RevisionError
			if !errors.As(err, &wrong) || !errors.Is(err, outbox.ErrRevision) {
				t.error("%s: Enqueue returned %v, want a RevisionError", what, err)
				return
			}
			want := outbox.RevisionError{Index: index, Key: key, Expected: expected, Given: messages[index].Revision}
			if *wrong != want {
				t.error("%s: Enqueue returned %+v, want %+v", what, *wrong, want)
			}
		}
		refused("a new key's second", 0, 1, t.given(key, 2))
		keep(t.given(key, 1))
		refused("a repeat", 0, 2, t.given(key, 1))
		refused("a gap", 0, 2, t.given(key, 3))
		refused("a gap among others", 2, 2, t.numbered(""), t.given("other", 1), t.given(key, 3))
		refused("a gap after one", 1, 4, t.given(key, 3), t.given(key, 5))
		refused("a gap after others", 3, 3, t.given("one", 1), t.given("two", 1), t.numbered(key), t.given(key, 7), t.numbered("one"))
		keep(t.given(key, 2), t.given("other", 1), t.numbered("one"), t.numbered(key), t.given(key, 4), t.numbered(""))
		t.must(tx.Commit(), "commit after refusals")
		tx = t.beginTx(box.DB())
		refused("a repeat of what is committed", 0, 5, t.given(key, 4))
		refused("a gap after what is committed", 0, 5, t.given(key, 6))
		keep(t.given(key, 5), t.given("two", 1), t.given("one", 2))
		t.must(tx.Commit(), "commit after refusals")
		t.hasRevisions("after refusals", key, kept...)
		rows := t.ready()
		if want := len(kept) + 5; len(rows) != want {
			t.error("after the refusals %d messages are ready, not %d", len(rows), want)
		}
		// Keys are compared byte by byte.
		for _, key := range []string{"Key", "key ", "ke\u0301y", "kéy"} {
			t.must(commitTo(t.ctx, box, t.given(key, 1)), "enqueue the first of %q", key)
		}
	},
}

var lastIsTold = Scenario{
	Name:    "Revision/LastIsTold",
	Promise: "LastRevision returns the key's last revision in the transaction, or the last committed one after a rollback",
	Needs:   []Need{Revisions},
	lanes:   1,
	run: func(t *trial) {
		box := t.revising(t.producer)
		const key = "key"
		var kept []outbox.Message
		for _, commits := range []bool{false, true, false, true} {
			tx := t.beginTx(box.DB())
			last := func(key string, want int) {
				got, err := box.LastRevision(t.ctx, tx, key)
				if err != nil || got != int64(want) {
					t.error("LastRevision(%q) returned %d, want %d (error: %v)", key, got, want, err)
				}
			}
			var mine []outbox.Message
			enqueue := func(messages ...outbox.Message) {
				_, err := box.Enqueue(t.ctx, tx, messages...)
				t.must(err, "enqueue")
				for _, m := range messages {
					if m.Key == key {
						mine = append(mine, m)
					}
				}
				last(key, len(kept)+len(mine))
			}
			last(key, len(kept))
			enqueue(t.numbered(key), t.numbered("other"), t.numbered(""), t.numbered(key))
			enqueue(t.numbered(key))
			enqueue(t.numbered("other"))
			last("Key", 0)
			if _, err := box.Enqueue(t.ctx, tx, t.given(key, 99)); !errors.Is(err, outbox.ErrRevision) {
				t.error("Enqueue of a revision that leaves a gap returned %v, want ErrRevision", err)
			}
			last(key, len(kept)+len(mine))
			if !commits {
				t.must(tx.Rollback(), "roll back")
				continue
			}
			t.must(tx.Commit(), "commit")
			kept = append(kept, mine...)
			t.hasRevisions("after calls of LastRevision", key, kept...)
		}
		if _, err := t.producer.LastRevision(t.ctx, nil, key); !errors.Is(err, errors.ErrUnsupported) {
			t.error("LastRevision without Config.Revisions returned %v, want ErrUnsupported", err)
		}
	},
}

// revising returns an outbox like box, but with Config.Revisions.
func (t *trial) revising(box *outbox.Outbox) *outbox.Outbox {
	cfg := configOf(box.Tables())
	cfg.Revisions = true
	revising, err := outbox.New(box.DB(), box.Dialect(), cfg)
	t.must(err, "new outbox with revisions")
	return revising
}

// numbered returns a message without a revision, so that the outbox assigns one.
func (t *trial) numbered(key string) outbox.Message {
	return outbox.Message{ID: uuid.New(), Topic: "conformance", Key: key, Type: "tried", Payload: []byte(key)}
}

// given returns a message whose revision the caller supplies.
func (t *trial) given(key string, revision int64) outbox.Message {
	m := t.numbered(key)
	m.Revision = revision
	return m
}

// hasRevisions checks that the key's ready rows in lane 0 are these messages, in order
// and numbered from 1.
func (t *trial) hasRevisions(what, key string, messages ...outbox.Message) {
	var got []string
	var want []string
	for _, row := range t.ready() {
		if row.Key.V == key {
			got = append(got, fmt.Sprint(row.Revision, " ", uuid.UUID(row.ID)))
		}
	}
	for i := range messages {
		want = append(want, fmt.Sprint(1+i, " ", messages[i].ID))
	}
	if !slices.Equal(got, want) {
		t.error("%s: key %q has the revisions and ids %q, want %q", what, key, got, want)
	}
}
