package storetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// publishEach publishes ready messages one by one.
func (f *Fixture) publishEach(lease dialect.Lease, topics ...string) {
	f.Helper()
	for _, ref := range f.Refs(topics...) {
		f.Settle(lease, dialect.Settlement{Archive: true, Published: []dialect.Ref{ref}})
	}
	f.tick()
}

var again = outbox.ReplayOptions{NewIDs: true}

// A replay with new ids refuses every way of leaving out a key's newer message.
func testNewIDsNeedNewerMessages(f *Fixture) {
	ctx, box := f.Context(), f.bound()
	lease := f.Claim(1, "me")
	messages := lettered("a1 b1 a2")
	messages[0].Type, messages[0].Headers = "first", `{"a":"b"}`
	f.Insert(messages...)
	f.publishEach(lease, "a1", "b1")
	until := f.between()
	f.publishEach(lease, "a2")
	for name, c := range map[string]struct {
		filter outbox.Filter
		limit  int
	}{
		"until":  {filter: outbox.Filter{DoneUntil: until}},
		"id":     {filter: outbox.Filter{IDs: []uuid.UUID{messages[0].ID}}},
		"type":   {filter: outbox.Filter{Type: "first"}},
		"topic":  {filter: outbox.Filter{Topic: "a1"}},
		"header": {filter: outbox.Filter{Headers: map[string]string{"a": "b"}}},
		"limit":  {filter: outbox.Filter{All: true}, limit: 2},
	} {
		opts := outbox.ReplayOptions{NewIDs: true, Limit: c.limit}
		_, selected := box.SelectReplay(ctx, c.filter, opts)
		_, run := box.ReplayWith(ctx, c.filter, opts)
		opts.DryRun = true
		_, dry := box.ReplayWith(ctx, c.filter, opts)
		for _, err := range []error{selected, run, dry} {
			f.Is(name+" is refused", errors.Is(err, outbox.ErrInvalid), true)
			f.Says(err, "1 newer message", uuid.UUID(messages[2].ID).String(), "1 key", "--reorder")
		}
		opts.Reorder = true
		f.Is(name+" is accepted by name", f.number(box.ReplayWith(ctx, c.filter, opts)) > 0, true)
	}
	f.Is("ready after the refusals", f.ReadyTopics(), "[]")
	f.Is("a key's last message", f.number(box.ReplayWith(ctx, outbox.Filter{Topic: "b1"}, again)), 1)
	f.publishEach(lease, "b1")
	f.Is("the same again", f.number(box.ReplayWith(ctx, outbox.Filter{Topic: "b1"}, again)), 1)
	f.publishEach(lease, "b1")

	// A plain replay is the last row of its key, but not its newest message.
	since := f.between()
	f.Is("replayed", f.number(box.Replay(ctx, outbox.Filter{Topic: "a1"}, 0)), 1)
	f.publishEach(lease, "a1")
	_, err := box.ReplayWith(ctx, outbox.Filter{DoneSince: since}, again)
	f.Says(err, "1 newer message")

	f.OK(control.ReportNoRetention(ctx, f.Store, f.DB))
	_, err = box.ReplayWith(ctx, outbox.Filter{All: true}, again)
	f.Says(err, "--retention 0", "--reorder")
}

// The newer messages that wait, or arrive during a replay with new ids, follow its copies.
func testNewIDsRepeatWaitingMessages(f *Fixture) {
	ctx, box, all := f.Context(), f.bound(), outbox.Filter{All: true}
	lease := f.Claim(1, "me")
	f.Insert(lettered("a1 b1 c0 c1 c2 b2 a2 d1")...)
	f.publishEach(lease, "a1", "b1", "c0", "c2")
	f.park(lease, "c1:dead b2:retry*")

	f.Is("counted", f.number(box.ReplayWith(ctx, all, outbox.ReplayOptions{NewIDs: true, DryRun: true})), 6)
	_, err := box.ReplayWith(ctx, all, outbox.ReplayOptions{NewIDs: true, Limit: 5})
	f.Says(err, "2 waiting messages", "--limit")

	// Between the selection and the copies, a3 arrives and is published. Then the replay is interrupted.
	var position string
	stopped, stop := context.WithCancel(ctx)
	defer stop()
	_, err = box.ReplayWith(stopped, all, outbox.ReplayOptions{NewIDs: true, Rate: 10, Progress: func(n int, resume string) {
		if position = resume; n == 0 {
			f.tick()
			f.Insert(lettered("a3")...)
			f.publishEach(lease, "a2", "a3")
		} else {
			stop()
		}
	}})
	f.Is("interrupted", errors.Is(err, context.Canceled), true)
	f.Is("ready", f.ReadyTopics(), "[d1 a1]")
	for _, want := range []int{6, 0} {
		f.Is("resumed", f.number(box.ReplayWith(ctx, all, outbox.ReplayOptions{NewIDs: true, Resume: position})), want)
	}
	for key, want := range map[string]string{"a": "[a1 a2 a3]", "b": "[b1 b2]", "c": "[c0 c2]", "d": "[d1]"} {
		f.Is("ready in key "+key, slices.DeleteFunc(f.ReadyTopics(), func(topic string) bool { return topic[:1] != key }), want)
	}
}

// A replay with new ids reads only the keys that it needs. Those include the keys of its earlier runs.
func testNewIDsMendTheirKeys(f *Fixture) {
	ctx, box := f.Context(), f.bound()
	lease := f.Claim(1, "me")
	messages := lettered("a1 b1 c1 a2 b2 c2 a3 b3 c3")
	f.Insert(messages...)
	f.publishEach(lease, "a1", "b1", "c1")
	f.park(lease, "a2:retry* b2:retry* c2:retry*")
	f.Is("copied by id", f.number(box.ReplayWith(ctx, outbox.Filter{IDs: []uuid.UUID{messages[0].ID}}, again)), 3)
	for _, filter := range []outbox.Filter{{Key: messages[1].Key.V}, {Topic: "c1"}} {
		opts := again
		stopped, stop := context.WithCancel(ctx)
		opts.Progress = func(n int, resume string) {
			if opts.Resume = resume; n > 0 {
				stop()
			}
		}
		opts.Rate = 10
		n, err := box.ReplayWith(stopped, filter, opts)
		stop()
		f.Is("interrupted", []any{n, errors.Is(err, context.Canceled)}, "[1 true]")
		f.Is("resumed", f.number(box.ReplayWith(ctx, filter, outbox.ReplayOptions{NewIDs: true, Resume: opts.Resume})), 2)
	}
	f.Is("ready", f.ReadyTopics(), "[a3 b3 c3 a1 a2 a3 b1 b2 b3 c1 c2 c3]")
}

// busyKey is a dialect and its store, in which one of the arrivals comes just before each insert.
type busyKey struct {
	dialect.Dialect
	dialect.Store
	arrivals []dialect.Message
}

// Bind implements [dialect.Dialect].
func (b *busyKey) Bind(dialect.Tables) (dialect.Store, error) { return b, nil }

// Insert implements [dialect.Producer].
func (b *busyKey) Insert(ctx context.Context, tx dialect.Tx, messages []dialect.Message) error {
	if len(b.arrivals) > 0 {
		messages, b.arrivals = append(b.arrivals[:1:1], messages...), b.arrivals[1:]
	}
	return b.Store.Insert(ctx, tx, messages)
}

// A message that arrives just before the copy of a waiting one must follow that too.
func testNewIDsFollowUntilDone(f *Fixture) {
	lease := f.Claim(1, "me")
	f.Insert(lettered("a1 a2")...)
	f.publishEach(lease, "a1")
	busy := &busyKey{Dialect: f.Engine.Dialect, Store: f.Store, arrivals: lettered("a3 a4 a5")}
	box, err := outbox.New(f.DB, busy, outbox.Config{Schema: f.Tables.Schema, Prefix: f.Tables.Prefix, Lanes: f.Tables.Lanes})
	f.OK(err)
	f.Is("copied", f.number(box.ReplayWith(f.Context(), outbox.Filter{All: true}, again)), 5)
	f.Is("ready", f.ReadyTopics(), "[a2 a3 a1 a4 a2 a3 a5 a4 a5]")
}

// Copies go in their key's order, even if the originals were published in another. A catch-up's copy is part of that order.
func testNewIDsKeepTheKeysOrder(f *Fixture) {
	lease := f.Claim(1, "me")
	messages := lettered("a1 a2 a4 a3 a4again")
	messages[4].ID = frozen.RepeatID(messages[2].ID, messages[3].ID)
	messages[4].Headers = fmt.Sprintf(`{%q:%q}`, frozen.ReplayOfHeader, uuid.UUID(messages[2].ID))
	f.Insert(messages...)
	f.publishEach(lease, "a2", "a1", "a4", "a3", "a4again")
	f.Is("copied", f.number(f.bound().ReplayWith(f.Context(), outbox.Filter{All: true}, again)), 5)
	f.Is("ready", f.ReadyTopics(), "[a1 a2 a4 a3 a4again]")
}

// A replay sends what a purge has left, and then says that its span was longer.
func testReplayAfterAPurge(f *Fixture) {
	ctx, box := f.Context(), f.bound()
	lease := f.Claim(1, "me")
	f.Insert(lettered("a1 a2")...)
	f.publishEach(lease, "a1")
	hour := outbox.Filter{Since: time.Hour}
	early, err := box.SelectReplay(ctx, hour, outbox.ReplayOptions{})
	f.OK(err)
	f.Is("time in a selection of a whole span", early.KeptSince().IsZero(), true)
	f.Is("purged", f.number(box.Purge(ctx, 0, 0)), 1)
	f.tick() // the mark is just beyond the purge's time
	f.Is("replayed behind the purge", f.apply(box, early), 0)
	f.Says(early.Notes(), "only since")
	after := f.between()
	purged := func(want int) func(int, error) {
		return func(n int, err error) {
			f.Helper()
			e, ok := errors.AsType[*outbox.PurgedError](err)
			if n != want || !ok || !e.KeptSince.Equal(early.KeptSince()) || e.KeptSince.After(after) {
				f.Fatalf("got %d and %v, want %d and the time of the purge, before %v", n, err, want, after)
			}
		}
	}
	purged(0)(box.Replay(ctx, hour, 0))
	f.publishEach(lease, "a2")
	dry := outbox.ReplayOptions{DryRun: true}
	for _, filter := range []outbox.Filter{hour, {DoneSince: after.Add(-time.Hour)}, {EnqueuedWithin: time.Hour}} {
		purged(1)(box.ReplayWith(ctx, filter, dry))
	}
	for _, filter := range []outbox.Filter{{All: true}, {Topic: "a2"}, {DoneSince: after}} {
		f.Is("counted in a whole span", f.number(box.ReplayWith(ctx, filter, dry)), 1)
	}
	operator, err := box.As("me", "a loss")
	f.OK(err)
	purged(1)(operator.Replay(ctx, hour, 0))
	f.Is("ready", f.ReadyTopics(), "[a2]")

	f.OK(control.ReportNoRetention(ctx, f.Store, f.DB))
	f.Is("discarded", f.number(box.ReplayWith(ctx, outbox.Filter{DoneSince: after, States: []string{outbox.Discarded}}, dry)), 0)
	_, err = box.ReplayWith(ctx, outbox.Filter{DoneSince: after}, dry)
	f.Says(err, "not kept")
}
