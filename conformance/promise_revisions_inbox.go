package conformance

import (
	"errors"
	"sync/atomic"

	"github.com/outbox-suite/outbox/inbox"
)

var revisionsInTurn = Scenario{
	Name: "Inbox/RevisionsInTurn",
	Promise: "a consumer handles a key's next revision, treats an older one as a duplicate, and rejects a later one " +
		"without changing anything",
	Needs: []Need{Revisions},
	run: func(t *trial) {
		in := t.inbox(inbox.Config{})
		n := next{t, in}
		n.isGap(1, "mail", 2)
		n.is(true, "mail", "key", 1)
		n.is(false, "mail", "key", 1)
		n.isGap(2, "mail", 3)
		n.is(true, "mail", "key", 2)
		n.is(true, "mail", "key", 3)
		n.is(false, "mail", "key", 1)
		n.is(false, "mail", "key", 3)
		// Consumers and keys are independent and compared byte for byte.
		for _, consumer := range []string{"billing", "Mail", "mail "} {
			n.is(true, consumer, "key", 1)
		}
		n.isGap(2, "billing", 3)
		for _, key := range []string{"", "Key", "key ", "kéy", "ke\u0301y"} {
			n.is(true, "mail", key, 1)
			n.is(false, "mail", key, 1)
		}
		n.is(true, "mail", "key", 4)
		// A handler that fails must have no effect.
		before := t.effects()
		handled, err := in.HandleNext(t.ctx, t.consumer, "mail", "key", 5, t.failAfterEffect)
		if handled || !errors.Is(err, errHandler) || t.effects() != before {
			t.error("HandleNext with a failing handler returned %v with %d effects and the error %v; want false, none and the handler's error", handled, t.effects()-before, err)
		}
		n.isGap(5, "mail", 6)
		n.is(true, "mail", "key", 5)
		// The consumer's own transaction stays usable after any result.
		tx := t.beginTx(t.consumer)
		record := func(revision int64, want bool) {
			fresh, err := in.RecordNext(t.ctx, tx, "mail", "key", revision)
			if fresh != want || err != nil {
				t.error("RecordNext of revision %d returned %v, %v; want %v", revision, fresh, err, want)
			}
		}
		record(5, false)
		_, err = in.RecordNext(t.ctx, tx, "mail", "key", 8)
		t.isGap(err, inbox.GapError{Consumer: "mail", Key: "key", Expected: 6, Given: 8})
		_, err = in.RecordNext(t.ctx, tx, "mail", "new", 2)
		t.isGap(err, inbox.GapError{Consumer: "mail", Key: "new", Expected: 1, Given: 2})
		record(6, true)
		record(6, false)
		before = t.effects()
		t.must(t.effect(t.ctx, tx), "write the effect after a duplicate and gaps")
		t.must(tx.Commit(), "commit after a duplicate and gaps")
		t.expect("effects of a transaction with a duplicate and gaps", t.effects()-before, 1)
		// Skip revisions that never arrive.
		n.isGap(7, "mail", 10)
		tx = t.beginTx(t.consumer)
		t.must(in.Skip(t.ctx, tx, "mail", "key", 9), "skip")
		t.must(in.Skip(t.ctx, tx, "late", "key", 9), "skip at the beginning")
		t.must(tx.Commit(), "commit")
		for _, consumer := range []string{"mail", "late"} {
			n.is(false, consumer, "key", 9)
			n.is(true, consumer, "key", 10)
		}
	},
}

var revisionsAtOnce = Scenario{
	Name:    "Inbox/RevisionsAtOnce",
	Promise: "concurrent deliveries of a revision are handled once, and no later revision overtakes it",
	Needs:   []Need{Revisions},
	run: func(t *trial) {
		in := t.inbox(inbox.Config{})
		rounds := int64(t.size(25, 8))
		for round := int64(1); round <= rounds; round++ {
			var handled, ahead atomic.Int64
			together(4, func(n int) {
				revision := round
				if n == 3 {
					revision++ // this handler tries to overtake the others
				}
				did, err := in.HandleNext(t.ctx, t.consumer, "consumer", "key", revision, t.effect)
				switch {
				case revision > round && errors.Is(err, inbox.ErrGap):
				case err != nil:
					t.error("handle at the same moment: %v", err)
				case did && revision > round:
					ahead.Add(1)
				case did:
					handled.Add(1)
				}
			})
			t.expect("concurrent handlers of one message that took effect", int(handled.Load()), 1)
			if ahead.Load() == 1 {
				round++ // the next revision was handled too, in order, so skip its round
			}
		}
		last, err := in.Progress(t.ctx, t.consumer, "consumer", "key")
		t.must(err, "progress")
		if n := t.effects(); int64(n) != last || last < rounds {
			t.error("the consumer is at revision %d after %d rounds and has %d effects, want one for each revision", last, rounds, n)
		}
	},
}

// next checks what HandleNext does with a revision.
type next struct {
	t  *trial
	in *inbox.Inbox
}

// is checks whether the revision is handled or is a duplicate.
func (n next) is(handled bool, consumer, key string, revision int64) {
	before := n.t.effects()
	got, err := n.in.HandleNext(n.t.ctx, n.t.consumer, consumer, key, revision, n.t.effect)
	effects := n.t.effects() - before
	if err != nil || got != handled || (effects == 1) != handled {
		n.t.error("HandleNext of revision %d of %q for %q returned %v with %d effects (error: %v), want %v", revision, key, consumer, got, effects, err, handled)
	}
}

// isGap checks that a revision of "key" is rejected as a gap.
func (n next) isGap(expected int64, consumer string, revision int64) {
	const key = "key"
	before := n.t.effects()
	handled, err := n.in.HandleNext(n.t.ctx, n.t.consumer, consumer, key, revision, n.t.effect)
	n.t.isGap(err, inbox.GapError{Consumer: consumer, Key: key, Expected: expected, Given: revision})
	if effects := n.t.effects() - before; handled || effects != 0 {
		n.t.error("HandleNext of a revision after a gap returned %v with %d effects, want false and none", handled, effects)
	}
	if last, err := n.in.Progress(n.t.ctx, n.t.consumer, consumer, key); err != nil || last != expected-1 {
		n.t.error("after a gap the last revision is %d, not %d: %v", last, expected-1, err)
	}
}

func (t *trial) isGap(err error, want inbox.GapError) {
	var gap *inbox.GapError
	if !errors.As(err, &gap) || !errors.Is(err, inbox.ErrGap) || *gap != want {
		t.error("a revision after a gap caused the error %v, want %v", err, &want)
	}
}
