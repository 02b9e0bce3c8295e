package conformance

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/inbox"
)

var effectOnce = Scenario{
	Name:    "Inbox/EffectOnce",
	Promise: "a message delivered twice, in sequence or concurrently, takes effect once",
	run: func(t *trial) {
		in := t.inbox(inbox.Config{})
		// Deliver the same message several times in a row.
		for n := range 3 {
			t.handle(fmt.Sprint("delivery ", n+1), in, "consumer", "sequence", n == 0)
		}
		t.expect("effects of a message that came three times", t.effects(), 1)
		// Deliver the same message to several handlers at once.
		rounds := t.size(30, 8)
		for round := range rounds {
			var handled atomic.Int64
			together(4, func(int) {
				did, err := in.Handle(t.ctx, t.consumer, "consumer", fmt.Sprint("moment-", round), t.effect)
				if err != nil {
					t.error("handle at the same moment: %v", err)
				}
				if did {
					handled.Add(1)
				}
			})
			t.expect("concurrent handlers of one message that took effect", int(handled.Load()), 1)
		}
		t.expect("effects of all messages", t.effects(), 1+rounds)
		// The second handler starts while the first one's transaction is open, and must wait
		// for its outcome.
		for _, commits := range []bool{true, false} {
			before := t.effects()
			id := fmt.Sprint("open-", commits)
			inside, second := make(chan struct{}), make(chan struct{})
			errGiveUp := errors.New("the handler gives up")
			var both sync.WaitGroup
			both.Go(func() {
				handled, err := in.Handle(t.ctx, t.consumer, "consumer", id, func(ctx context.Context, tx *sql.Tx) error {
					err := t.effect(ctx, tx)
					close(inside)
					select {
					case <-second:
					case <-ctx.Done():
					}
					if err == nil && !commits {
						return errGiveUp
					}
					return err
				})
				if handled != commits || (!commits && !errors.Is(err, errGiveUp)) {
					t.error("first of two concurrent handlers (commits: %v): Handle returned %v, %v", commits, handled, err)
				}
			})
			t.await("the first handler to run", func() bool { return closed(inside) })
			both.Go(func() {
				t.handle(fmt.Sprintf("second of two concurrent handlers (first commits: %v)", commits), in, "consumer", id, !commits)
			})
			// We cannot observe the second handler waiting, so give it a moment. Too short a pause cannot cause
			// a failure.
			t.pass(20 * time.Millisecond)
			close(second)
			both.Wait()
			t.expect(fmt.Sprintf("effects of two concurrent handlers (first commits: %v)", commits), t.effects()-before, 1)
		}
	},
}

var rollbackForgets = Scenario{
	Name:    "Inbox/RollbackForgets",
	Promise: "when a handler fails, neither its effect nor the message's id remains, and the message is handled when it comes again",
	run: func(t *trial) {
		in := t.inbox(inbox.Config{})
		fails := func(what string, f func(ctx context.Context, tx *sql.Tx) error) {
			id := "message " + what
			before := t.effects()
			func() {
				defer func() { _ = recover() }()
				handled, err := in.Handle(t.ctx, t.consumer, "consumer", id, f)
				if handled || !errors.Is(err, errHandler) {
					t.error("%s: Handle returned %v, %v; want false and the handler's error", what, handled, err)
				}
			}()
			t.expect("effects of "+what, t.effects()-before, 0)
			t.recorded("after "+what, in, id, false)
			again := "a second delivery after " + what
			t.handle(again, in, "consumer", id, true)
			t.expect("effects of "+again, t.effects()-before, 1)
			t.recorded(again, in, id, true)
		}
		fails("a handler that fails at once", func(context.Context, *sql.Tx) error { return errHandler })
		fails("a handler that fails after its effect", t.failAfterEffect)
		fails("a handler that panics after its effect", func(ctx context.Context, tx *sql.Tx) error {
			if err := t.effect(ctx, tx); err != nil {
				return err
			}
			panic("the handler's own")
		})
		// The same holds for Record in the consumer's own transaction.
		before := t.effects()
		tx := t.beginTx(t.consumer)
		fresh, err := in.Record(t.ctx, tx, "consumer", "own")
		t.must(err, "record")
		again, err := in.Record(t.ctx, tx, "consumer", "own")
		t.must(err, "record again in the same transaction")
		if !fresh || again {
			t.error("Record of one id returned %v and then %v, want true and then false", fresh, again)
		}
		t.must(t.effect(t.ctx, tx), "write the effect after a duplicate")
		t.must(tx.Rollback(), "roll back")
		t.recorded("after the rollback", in, "own", false)
		t.expect("effects after the rollback", t.effects()-before, 0)
	},
}

var perConsumer = Scenario{
	Name:    "Inbox/PerConsumer",
	Promise: "two consumers each handle the same message once; ids and consumer names are compared byte for byte",
	run: func(t *trial) {
		in := t.inbox(inbox.Config{})
		// Names that collation, padding or normalization would treat as equal.
		consumers := []string{"mail", "Mail", "mail ", "maíl", "mai\u0301l", "billing"}
		ids := []string{"id", "ID", "id ", "i\u0307d", "0", "00"}
		for _, consumer := range consumers {
			for _, id := range ids {
				t.handle("first delivery", in, consumer, id, true)
				t.handle("second delivery", in, consumer, id, false)
			}
		}
		t.expect("effects of all consumers", t.effects(), len(consumers)*len(ids))
	},
}

var forgetsNothingTooSoon = Scenario{
	Name:    "Inbox/ForgetsNothingTooSoon",
	Promise: "inbox entries are kept for the minimum retention, and while a restarted consumer may still get redeliveries",
	run: func(t *trial) {
		old := t.inbox(inbox.Config{})
		record := func(id string) { t.handle("a new message", old, "consumer", id, true) }
		known := func(when string, ids ...string) {
			for _, id := range ids {
				t.handle(when, old, "consumer", id, false)
			}
		}
		record("old")
		// A retention below the minimum is refused, even without a grace period.
		const least = time.Hour
		ready := t.inbox(inbox.Config{MinRetention: least, ResumeGrace: inbox.NoGrace})
		if _, err := ready.Purge(t.ctx, t.consumer, least-time.Nanosecond, 0); !errors.Is(err, outbox.ErrInvalid) {
			t.error("a purge below the minimum retention returned %v, want ErrInvalid", err)
		}
		if _, err := old.Purge(t.ctx, t.consumer, time.Hour, 0); !errors.Is(err, outbox.ErrInvalid) {
			t.error("a purge below the default minimum retention returned %v, want ErrInvalid", err)
		}
		known("after a purge that was refused", "old")
		// Just after the consumer starts, even old ids are kept.
		const short = 50 * time.Millisecond
		t.pass(2 * short)
		resumed := t.inbox(inbox.Config{MinRetention: short})
		if n, err := resumed.Purge(t.ctx, t.consumer, short, 0); !errors.Is(err, inbox.ErrResuming) || n != 0 {
			t.error("a purge just after the start returned %d, %v; want 0 and ErrResuming", n, err)
		}
		known("after a purge just after the start", "old")
		// Later, a purge removes only old ids, and keeps to its limit.
		purging := t.inbox(inbox.Config{MinRetention: short, ResumeGrace: inbox.NoGrace})
		for apart := 300 * time.Millisecond; ; apart *= 4 {
			record("older")
			t.pass(apart)
			end := time.Now() // the old ids were recorded at least apart before end, the new ids after it
			for n := range 3 {
				record(fmt.Sprint("new-", n))
			}
			var forgot []int
			var slowest time.Duration
			for _, limit := range []int{1, 1, 0} {
				asked := time.Now()
				n, err := purging.Purge(t.ctx, t.consumer, asked.Sub(end)+apart, limit)
				t.must(err, "purge")
				forgot, slowest = append(forgot, n), max(slowest, t.since(asked))
			}
			if slices.Equal(forgot, []int{1, 1, 0}) {
				break
			}
			if slowest < apart {
				t.fail("of 2 old and 3 new ids, purges with the limits 1, 1 and none removed %v, want [1 1 0]", forgot)
			}
			// A purge was so slow that the new ids may have been old enough to remove. Start over.
			_, err := t.store().PurgeInbox(t.ctx, t.consumer, 0, 100)
			t.must(err, "empty the inbox")
			record("old")
		}
		known("after a purge of older ones", "new-0", "new-1", "new-2")
		record("old")
		record("older")
	},
}

var duplicateEndsNothing = Scenario{
	Name:    "Inbox/DuplicateEndsNothing",
	Promise: "a consumer's own transaction stays usable after a duplicate, and its writes commit",
	run: func(t *trial) {
		in := t.inbox(inbox.Config{})
		t.handle("a new message", in, "consumer", "old", true)
		before := t.effects()
		tx := t.beginTx(t.consumer)
		for _, id := range []string{"old", "new", "old", "new", "newer"} {
			fresh, err := in.Record(t.ctx, tx, "consumer", id)
			t.must(err, "record %s", id)
			t.must(t.effect(t.ctx, tx), "write after recording %s (fresh: %v)", id, fresh)
		}
		t.must(tx.Commit(), "commit after duplicates")
		t.expect("effects of a transaction that wrote after each of five records", t.effects()-before, 5)
		t.recorded("after a duplicate", in, "new", true)
		t.recorded("after a duplicate", in, "newer", true)
	},
}

var deadlockIsRunAgain = Scenario{
	Name:    "Inbox/DeadlockIsRunAgain",
	Promise: "when handlers deadlock, the losing transaction is retried and each message takes effect once",
	run: func(t *trial) {
		in := t.inbox(inbox.Config{Tries: 20})
		rounds, runs := t.size(5, 2), atomic.Int64{}
		possible := t.canDeadlock()
		for round := range rounds {
			d := t.deadlock(fmt.Sprint("round-", round), possible)
			together(2, func(side int) {
				handled, err := in.Handle(t.ctx, t.consumer, "consumer", fmt.Sprint("message-", round, side), func(ctx context.Context, tx *sql.Tx) error {
					runs.Add(1)
					if err := t.effect(ctx, tx); err != nil {
						return err
					}
					return d.enter(ctx, tx, side)
				})
				if err != nil || !handled {
					t.error("Handle of one of two deadlocked messages returned %v, %v; want true", handled, err)
				}
			})
			t.expect("effects of handlers that waited for each other", t.effects(), 2*(round+1))
			d.confirm()
		}
		t.note("%d handlers were run %d times", 2*rounds, runs.Load())
	},
}

var tooLongIsRefused = Scenario{
	Name:    "Inbox/TooLongIsRefused",
	Promise: "an overlong consumer name or id is rejected before any write, never truncated; the longest valid ones are stored whole",
	run: func(t *trial) {
		in := t.inbox(inbox.Config{})
		longest := strings.Repeat("ü", inbox.MaxMessageID/2) + "x" // the maximum length, in bytes
		other := strings.TrimSuffix(longest, "x") + "y"            // differs in the last byte
		for _, names := range [][2]string{{longest, "id"}, {"consumer", longest}, {longest, longest}, {other, "id"}, {"consumer", other}, {other, other}} {
			t.handle("names of the maximum length, first delivery", in, names[0], names[1], true)
			t.handle("names of the maximum length, second delivery", in, names[0], names[1], false)
		}
		// Names that are too long must be refused, even if they differ only beyond the limit.
		before := t.effects()
		for _, names := range [][2]string{{longest + "a", "id"}, {"consumer", longest + "a"}, {"consumer", longest + "b"}, {longest + longest, longest}} {
			handled, err := in.Handle(t.ctx, t.consumer, names[0], names[1], t.effect)
			if handled || !errors.Is(err, outbox.ErrInvalid) {
				t.error("Handle with a name that is too long returned %v, %v; want ErrInvalid", handled, err)
			}
			tx := t.beginTx(t.consumer)
			if fresh, err := in.Record(t.ctx, tx, names[0], names[1]); fresh || !errors.Is(err, outbox.ErrInvalid) {
				t.error("Record with a name that is too long returned %v, %v; want ErrInvalid", fresh, err)
			}
			t.must(t.effect(t.ctx, tx), "write after the refusal")
			t.must(tx.Rollback(), "roll back")
		}
		t.expect("effects of names that are too long", t.effects()-before, 0)
	},
}

var inboxCut = Scenario{
	Name:    "Inbox/CutAtEveryStep",
	Promise: "a consumer that loses its connection at any step learns its transaction's outcome: the effect happens once",
	lanes:   1,
	run: func(t *trial) {
		id := 0
		t.cutAtEveryStep(operation{
			name:    "a message's handling",
			prepare: func() { id++ },
			do: func(ctx context.Context, box *outbox.Outbox) error {
				in, err := inbox.New(box.Dialect(), inbox.Config{Schema: t.tables.Schema, Prefix: t.tables.Prefix})
				if err != nil {
					return err
				}
				_, err = in.Handle(ctx, box.DB(), "consumer", fmt.Sprint("message-", id), func(ctx context.Context, tx *sql.Tx) error {
					_, err := box.Enqueue(ctx, tx, t.message("effect"))
					return err
				})
				return err
			},
		})
	},
}

// inbox returns an inbox over the scenario's tables that may be purged at once.
func (t *trial) inbox(cfg inbox.Config) *inbox.Inbox {
	cfg.Schema, cfg.Prefix = t.tables.Schema, t.tables.Prefix
	in, err := inbox.New(t.target.Dialect, cfg)
	t.must(err, "new inbox")
	t.must(in.Check(t.ctx, t.consumer), "check the inbox")
	return in
}

// effect enqueues a message, as a handler's countable effect.
func (t *trial) effect(ctx context.Context, tx *sql.Tx) error {
	_, err := t.box.Enqueue(ctx, tx, outbox.Message{Topic: "effect", Type: "effect"})
	return err
}

// effects returns the number of committed effects.
func (t *trial) effects() int { return int(t.stats().Ready) }

// failAfterEffect is a handler that fails with errHandler after its effect.
func (t *trial) failAfterEffect(ctx context.Context, tx *sql.Tx) error {
	return cmp.Or(t.effect(ctx, tx), errHandler)
}

var errHandler = errors.New("the handler's own error")

// handle delivers a message with an effect, and checks whether the inbox takes it as new.
func (t *trial) handle(what string, in *inbox.Inbox, consumer, id string, isNew bool) {
	if handled, err := in.Handle(t.ctx, t.consumer, consumer, id, t.effect); handled != isNew || err != nil {
		t.error("%s: Handle(%.40q, %.40q) returned %v, %v; want %v", what, consumer, id, handled, err, isNew)
	}
}

// recorded checks whether the inbox knows an id of "consumer".
func (t *trial) recorded(what string, in *inbox.Inbox, id string, want bool) {
	if found, err := in.Recorded(t.ctx, t.consumer, "consumer", id); found != want || err != nil {
		t.error("%s: Recorded(%q) returned %v, %v; want %v", what, id, found, err, want)
	}
}
