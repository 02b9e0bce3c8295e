package conformance

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/receive"
)

var noKeyGoesBack = Scenario{
	Name: "CatchUp/NoKeyGoesBack",
	Promise: "a catch-up fills the keys that have no newer message and lists the others; with Again, it repeats those up to their newest " +
		"message; the producer publishes nothing",
	lanes: 2,
	run: func(t *trial) {
		l := t.link()
		l.deliver(l.ship("tail", "gone on")...)
		l.ship("tail", "gone on", "tail", "gone on", "unsettled", "")
		replayed := l.ship("replayed")
		other := l.next("other topic")
		other[0].Topic = "other"
		l.publish(other...)
		newer := l.ship("gone on", "replayed")
		t.expect("messages replayed", t.replay(withIDs(replayed[0].ID)), 1)
		l.ship("gone on")
		// A settle follows its publish, so a consumer can have a message that the log lacks.
		l.deliver(slices.Concat(newer, l.send(l.next("unsettled")...))...)
		l.expectHandled("before the catch-up", steps{"tail": {1}, "gone on": {1, 4}, "replayed": {2}, "unsettled": {2}})
		producer := t.stats()

		left := make(map[string]int)
		want := receive.CatchUpResult{Published: 12, Filled: 4, LeftKeys: 3, Left: 4}
		l.expectCatchUp("in a dry run", receive.CatchUpOptions{DryRun: true, LeftKey: func(key string, n int) { left[key] = n }}, want)
		if want := map[string]int{"gone on": 2, "replayed": 1, "unsettled": 1}; !maps.Equal(left, want) {
			t.error("a catch-up lists the keys %v, want %v", left, want)
		}
		l.expectCatchUp("after a dry run", receive.CatchUpOptions{}, want)
		l.expectHandled("after a catch-up", steps{"tail": {2, 3}, "gone on": {5}, "": {0}})

		again := receive.CatchUpOptions{Again: true}
		l.expectCatchUp("with Again", again, receive.CatchUpResult{Published: 12, Filled: 4, Repeated: 4})
		l.expectCatchUp("with nothing missing", again, receive.CatchUpResult{Published: 12})
		l.expectHandled("after a catch-up with Again", steps{"gone on": {2, 3, 4, 5}, "replayed": {1, 2}, "unsettled": {1, 2}})
		l.expectAllHandled("after a catch-up with Again", 12)

		if now := t.stats(); now.Ready != producer.Ready || now.Scheduled != producer.Scheduled {
			t.error("a catch-up has changed the producer's counts from %+v to %+v", producer, now)
		}
		audit, err := l.to.Audit(t.ctx, 0, 10)
		t.must(err, "read the consumer's audit log")
		t.expect("entries in the consumer's audit log", len(audit), 3)
	},
}

var catchUpHolds = Scenario{
	Name:    "CatchUp/HoldsTheReceivers",
	Promise: "a newer message that arrives during a catch-up waits until the missing ones are stored",
	lanes:   1,
	run: func(t *trial) {
		l := t.link()
		l.deliver(l.ship("key")...)
		l.raceCatchUp(l.start(receive.Config{}))
	},
}

var catchUpAwaitsReceivers = Scenario{
	Name:    "CatchUp/AwaitsABusyReceiver",
	Promise: "a catch-up begins only once a receiver that has just stored messages has stopped storing",
	lanes:   1,
	run: func(t *trial) {
		l := t.link()
		in := l.start(receive.Config{})
		in.do(storing(l.ship("key")...))
		l.raceCatchUp(in)
	},
}

// raceCatchUp loses the steps 2 and 3 of a key, and delivers step 4 when a catch-up is about to store them.
func (l *link) raceCatchUp(in *instance) {
	t := l.t
	l.ship("key", "key")
	planned := t.gate()
	tapped := sqlhook.Open(t.open(), sqlhook.Hooks{Before: func(s sqlhook.Statement) error {
		if strings.Contains(s.SQL, "d.payload") {
			planned.pass(t.ctx)
		}
		return nil
	}})
	t.onCleanup(func() { _ = tapped.Close() })
	from := l.from
	from.Outbox = t.newBox(tapped, t.target.Dialect)
	caughtUp := t.meanwhile("catch up", func() error {
		_, err := l.runCatchUp(from, receive.CatchUpOptions{})
		return err
	})
	t.await("the catch-up to read the missing messages", func() bool { return planned.waiting() > 0 || closed(caughtUp) })
	stored := in.begin(storing(l.ship("key")...))
	t.returns(stored, 20, 10*time.Millisecond) // the order below shows whether the receiver has waited
	planned.open()
	t.await("the catch-up to end, and the receiver to go on", func() bool { return closed(caughtUp) && closed(stored) })
	in.finish()
	l.expectHandled("with a message that arrived during a catch-up", steps{"key": {1, 2, 3, 4}})
}

var catchUpNoticesKilledRelay = Scenario{
	Name:    "CatchUp/KilledRelayLeavesADoubt",
	Promise: "if a relay was killed between a publish and its settle, a catch-up counts as incomplete until another relay has taken over",
	Needs:   []Need{Children},
	lanes:   1,
	run: func(t *trial) {
		l := t.link()
		l.ship("key")
		unsettled := l.send(l.next("key", "key")...)
		killed := t.spawn(childWith{stopAt: atPublished})
		killed.awaitStop()
		killed.kill()
		l.expectCatchUp("after a relay was killed", receive.CatchUpOptions{}, receive.CatchUpResult{Published: 1, Filled: 1, Unsettled: len(unsettled)})
		l.deliver()
		l.expectVerdict("after a relay was killed", receive.CannotKnow, receive.VerifyResult{Published: 1, Handled: 1})
		t.drainOnce(t.db)
		l.expectCatchUp("after another relay has run", receive.CatchUpOptions{}, receive.CatchUpResult{Published: 3, Filled: 2})
		l.expectHandled("after a relay was killed", steps{"key": {1, 2, 3}})
	},
}

var catchUpResumes = Scenario{
	Name:    "CatchUp/ResumesAfterAKill",
	Promise: "a catch-up that is killed in the middle leaves no key in an old state, and the next one stores only the rest",
	Needs:   []Need{Children},
	lanes:   1,
	run: func(t *trial) {
		l := t.link()
		// A transaction would be full in the middle of the first key.
		filler := l.next(make([]string, receive.Batch-2)...)
		for i := range filler {
			filler[i].Type = bulk.Type
		}
		l.publish(filler...)
		l.ship("first", "first", "second", "second")
		l.deliver(l.ship("first", "first", "second", "second")...)
		l.expectHandled("before the catch-up", steps{"first": {3, 4}, "second": {3, 4}})

		killed := t.spawn(childWith{catchUp: &catchUpAttempt{To: l.to.Tables(), Since: l.since, StopAtKey: "second"}})
		killed.awaitStop()
		killed.kill()
		l.endHold()
		l.expectHandled("after a catch-up was killed", steps{"first": {1, 2, 3, 4}})
		l.expectCatchUp("after one was killed", receive.CatchUpOptions{Again: true}, receive.CatchUpResult{Published: len(filler) + 8, Filled: 2, Repeated: 2})
		l.expectHandled("after the next catch-up", steps{"second": {1, 2, 3, 4}})
		l.expectAllHandled("after the next catch-up", len(filler)+8)
	},
}

// endHold deletes the hold of a killed catch-up, as the receivers do after half a minute.
func (l *link) endHold() {
	t, store := l.t, l.to.Store()
	t.await("the hold to end", func() bool {
		holds, err := store.Entries(t.ctx, l.to.DB(), "hold")
		t.must(err, "read the hold")
		if len(holds) != 1 {
			t.fail("a killed catch-up has left %d holds, want 1", len(holds))
		}
		ok, err := store.Swap(t.ctx, l.to.DB(), holds[0].Number, dialect.Entry{Kind: holds[0].Kind, Name: holds[0].Name})
		if classOf(t.target.Dialect, err) != dialect.Conflict { // the server may not have rolled the killed one back yet
			t.must(err, "end the hold")
		}
		return ok
	})
}

// A catchUpAttempt is a child's catch-up with Again. It stops in the transaction that has stored a message of a key.
type catchUpAttempt struct {
	To        dialect.Tables
	Since     time.Time
	StopAtKey string
}

// catchUpAndWait runs the attempt. It returns only on an error.
func catchUpAndWait(stdin io.Reader, out *json.Encoder, d dialect.Dialect, db *sql.DB, spec childSpec) error {
	stop := func() {
		_ = out.Encode(fromChild{Stopped: inCatchUp})
		_, _ = io.Copy(io.Discard, stdin) // returns when the parent exits
	}
	stopping := wrapped(d, func(s dialect.Store) dialect.Store { return stoppingStore{s, spec.CatchUp.StopAtKey, stop} })
	from, fromErr := outbox.New(db, d, configOf(spec.Tables))
	to, toErr := outbox.New(db, stopping, configOf(spec.CatchUp.To))
	if err := errors.Join(fromErr, toErr, out.Encode(fromChild{Up: true})); err != nil {
		return err
	}
	opts := receive.CatchUpOptions{Since: spec.CatchUp.Since, Again: true, BeforeFirstRun: true, Who: "child"}
	if _, err := receive.CatchUp(context.Background(), receive.Producer{Outbox: from, Topics: []string{linkTopic}}, to, opts); err != nil {
		return err
	}
	return errors.New("the catch-up has ended, and has not stored the key")
}

// stoppingStore calls stop after it has inserted a message of a key.
type stoppingStore struct {
	dialect.Store
	key  string
	stop func()
}

func (s stoppingStore) Unwrap() dialect.Store { return s.Store }

// Insert implements [dialect.Store].
func (s stoppingStore) Insert(ctx context.Context, tx dialect.Tx, messages []dialect.Message) error {
	err := s.Store.Insert(ctx, tx, messages)
	if err == nil && slices.ContainsFunc(messages, func(m dialect.Message) bool { return m.Key.V == s.key }) {
		s.stop()
	}
	return err
}

var lossIsMended = Scenario{
	Name:    "CatchUp/ConsumerMendsALoss",
	Promise: "a consumer that names its producer fills a gap before it reads on, and records a loss only if the log lacks messages",
	lanes:   2,
	run: func(t *trial) {
		l := t.link()
		in := l.start(receive.Config{Producers: []receive.Producer{l.from}})
		lose := func(id string, notices int) {
			newer := l.ship("a")
			in.do(func(ctx context.Context, sink receive.Sink) error {
				return receive.MemoryOf(sink).Lost(ctx, receive.Loss{ID: id, Topic: linkTopic, OneTopic: true, Since: l.since, Reason: "dropped"})
			})
			in.do(storing(newer...))
			s, err := l.to.Stats(t.ctx)
			t.must(err, "stats")
			t.expect("notices of a loss, after one that is "+id, int(s.Scheduled), notices)
		}
		in.do(storing(l.ship("a", "b")...))
		l.ship("a", "b", "a")
		lose("in the log", 0)

		l.ship("b")
		t.pass(time.Millisecond)
		_, err := t.operator.Purge(t.ctx, 0, 0)
		t.must(err, "purge")
		l.ship("a")
		lose("partly purged", 1)
		in.finish()
		l.expectHandled("after two losses", steps{"a": {1, 2, 3, 4, 5, 6}, "b": {1, 2}})
	},
}
