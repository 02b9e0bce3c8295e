package storetest

import (
	"errors"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// anyState selects all waiting messages.
var anyState = []string{outbox.Ready, outbox.Scheduled, outbox.Retry, outbox.Shelved, outbox.Held, outbox.Dead}

// bound returns an outbox on the fixture's tables and connection.
func (f *Fixture) bound() *outbox.Outbox {
	f.Helper()
	box, err := outbox.New(f.DB, f.Engine.Dialect, outbox.Config{Schema: f.Tables.Schema, Prefix: f.Tables.Prefix, Lanes: f.Tables.Lanes})
	f.OK(err)
	return box
}

// number returns the result of a call that must succeed.
func (f *Fixture) number(n int, err error) int {
	f.Helper()
	f.OK(err)
	return n
}

// apply applies and closes a selection.
func (f *Fixture) apply(box *outbox.Outbox, s *outbox.Selection) int {
	f.Helper()
	operator, err := box.As("me", "")
	f.OK(err)
	n := f.number(operator.Apply(f.Context(), s))
	f.OK(s.Close())
	f.Invariant()
	return n
}

func testSelectionIsFixed(f *Fixture) {
	ctx, box := f.Context(), f.bound()
	lease := f.Claim(1, "me")
	f.Insert(lettered("a1 a2 b1 c1 x")...)
	f.Insert(delayed(time.Nanosecond, Message("due", "")))
	f.park(lease, "a1:dead* b1:dead*")
	s, err := box.SelectDiscard(ctx, outbox.Filter{States: anyState}, 0)
	f.OK(err)
	f.Is("states", s.States(), "map[dead:2 ready:3 scheduled:1]")

	f.Insert(lettered("a3 y")...)
	f.park(lease, "a2:held a3:held c1:dead*")
	f.Settle(lease, dialect.Settlement{Published: f.Refs("x")})
	f.Requeue(dialect.Filter{Topic: "b1"}, 1)
	f.tick()
	f.Is("surfaced", f.surface(f.DB, lease, 1), "1 true")

	f.Is("discarded", f.apply(box, s), 4)
	f.Is("done", f.doneTopics(), "[a1 a2 c1 due]")
	f.Is("parked", f.Parked(), "[b1:retry* a3:retry*]")
	f.Is("ready", f.ReadyTopics(), "[y]")
}

func testSelectionSparesTwins(f *Fixture) {
	ctx, box := f.Context(), f.bound()
	lease := f.Claim(1, "me")
	first := Message("x", "")
	reasons := map[string]string{"x": "bad", "y": "busy", "z": "bad"}
	for _, m := range []dialect.Message{first, withID(first.ID, Message("y", "")), withID(first.ID, Message("z", ""))} {
		f.Insert(m)
		f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: f.Ref(m.Topic), Attempts: 1, Dead: true, Reason: reasons[m.Topic]}}})
	}
	list, err := box.Parked(ctx, outbox.Filter{Error: "bad"}, 0, 2)
	f.OK(err)
	var topics []string
	for i := range list {
		topics = append(topics, list[i].Topic)
	}
	f.Is("listed", topics, "[x z]")
	f.Is("requeued", f.number(box.Requeue(ctx, outbox.Filter{Topic: "z"}, 0)), 1)
	f.Is("discarded", f.number(box.Discard(ctx, outbox.Filter{Topic: "y"}, 0)), 1)
	f.Is("parked", f.Parked(), "[x:dead z:retry]")
}

// selectsDead checks that a list, a requeue and a discard select the dead messages whose topics are the letters of want.
func (f *Fixture) selectsDead(box *outbox.Outbox, filter outbox.Filter, want string) {
	f.Helper()
	ctx := f.Context()
	list, err := box.Parked(ctx, filter, 0, 10)
	f.OK(err)
	var got strings.Builder
	for i := range list {
		got.WriteString(list[i].Topic)
	}
	f.Is("list of "+filter.String(), got.String(), want)
	f.Is("requeue of "+filter.String(), f.number(box.Requeueable(ctx, filter, 0)), len(want))
	f.Is("discard of "+filter.String(), f.number(box.Discardable(ctx, filter, 0)), len(want))
}

// A filter gives the same messages to a list, a count, a change and a replay.
func testSelectionFilters(f *Fixture) {
	ctx, box := f.Context(), f.bound()
	lease := f.Claim(1, "me")
	for i, reason := range []string{"bad", "bad ", "Bad", "100% bäd", ""} {
		topic := string(rune('v' + i))
		f.tick()
		f.Insert(Message(topic, ""))
		f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: f.Ref(topic), Attempts: 1, Dead: true, Reason: reason}}})
	}
	f.tick()
	all, err := box.Parked(ctx, outbox.Filter{}, 0, 10)
	f.OK(err)
	filters := map[string]outbox.Filter{
		"vw": {Error: "bad"}, "v": {Error: "bad", ExactError: true}, "y": {Error: "%"}, "z": {ExactError: true},
		"xyz": {EnqueuedSince: all[2].CreatedAt}, "yz": {EnqueuedSince: all[2].CreatedAt.Add(time.Microsecond)},
		"vwxyz": {EnqueuedWithin: time.Hour}, "": {EnqueuedWithin: time.Microsecond},
	}
	for want, filter := range filters {
		f.selectsDead(box, filter, want)
	}
	f.Is("enqueued before the third", f.number(box.Discardable(ctx, outbox.Filter{EnqueuedBefore: all[2].CreatedAt}, 0)), 2)
	listed, err := box.Parked(ctx, outbox.Filter{All: true, Since: 2 * time.Hour, Until: time.Hour}, 0, 10)
	f.OK(err)
	f.Is("a list ignores Since and Until", len(listed), len(all))
	_, err = box.Parked(ctx, outbox.Filter{Since: time.Hour}, 0, 10)
	f.Is("a list refuses Since alone", errors.Is(err, outbox.ErrInvalid), true)

	f.Is("discarded", f.number(box.Discard(ctx, outbox.Filter{All: true}, 0)), len(all))
	for want, filter := range filters {
		filter.States = []string{outbox.Discarded}
		f.Is("replay of "+filter.String(), f.number(box.Replayable(ctx, filter, 0)), len(want))
	}
}
