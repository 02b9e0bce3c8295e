package storetest

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/operators/selection"
)

// checkKeyOrder runs the statements that tell what an edit, a discard, a replay and an undo do to keys. The owner acts as the relay.
func (f *Fixture) checkKeyOrder(owner *Fixture) {
	ctx, box := f.Context(), f.bound()
	selected := func(s *outbox.Selection, err error) *outbox.Selection {
		f.OK(err)
		f.Cleanup(func() { _ = s.Close() })
		return s
	}
	owner.Clear()
	messages := lettered("a1 a2 a3 b1 b2 late x")
	messages[5].Headers = fmt.Sprintf(`{%q:%q}`, frozen.ExpiryHeader, time.Unix(1e9, 0).UTC().Format(time.RFC3339))
	owner.Insert(messages...)
	lease := owner.Claim(1, "me")
	owner.park(lease, "a1:dead* a2:held b1:dead* late:dead")

	s := selected(box.SelectEdit(ctx, outbox.Edit{ID: messages[1].ID, Payload: []byte("2")}))
	operator, err := box.As("me", "a wrong total")
	f.OK(err)
	f.Is("edited", f.number(operator.Apply(ctx, s)), 1)

	s = selected(box.SelectDiscard(ctx, outbox.Filter{All: true}, 0))
	f.Is("order of the discard", s.Order(), outbox.Order{Released: 3})
	f.Is("discarded", f.apply(box, s), 3)
	owner.Settle(lease, dialect.Settlement{Archive: true, Published: owner.Refs("b2", "x")})

	s = selected(box.SelectReplay(ctx, discarded, outbox.ReplayOptions{NewIDs: true, Reorder: true}))
	f.Is("order of a replay that appends", s.Order(), outbox.Order{OvertakenKeys: 2})
	s = selected(box.SelectReplay(ctx, discarded, outbox.ReplayOptions{}))
	f.Is("a replay in place, which leaves out b1", []any{s.Len(), s.Order()}, []any{2, outbox.Order{OvertakenKeys: 1}})
	s = selected(box.SelectReplay(ctx, outbox.Filter{States: []string{outbox.Published, outbox.Discarded}}, outbox.ReplayOptions{}))
	f.Is("a replay behind a2, which leaves out a1 too", []any{s.Len(), s.Order()}, []any{3, outbox.Order{OvertakenKeys: 2}})
	s = selected(box.SelectUndo(ctx, discarded, outbox.UndoOptions{}))
	f.Is("order of the undo", s.Order(), outbox.Order{OvertakenKeys: 1})
	f.Is("restored", f.apply(box, s), 1)
	f.Is("parked", f.Parked(), "[a1:retry* a2:held]")
	f.Is("ready", f.ReadyTopics(), "[a3]")
	owner.Exec(`DELETE FROM {audit}`)
	owner.Clear()
}

// testRestOf checks what keeps messages from relays, also after they were read.
func testRestOf(f *Fixture) {
	messages := lettered("a1 a2 a3 b1 b2 c1 c2 c3")
	messages[4].Key.V = "another key with the same hash"
	f.Insert(messages...)
	lease := f.Claim(1, "me")
	f.park(lease, "a1:dead* a2:held a3:held b1:retry* b2:held c1:dead c2:retry* c3:held")
	check := func(m *dialect.Parked, want string) {
		f.Helper()
		rests, err := selection.New(f.Resolved(), f.DB, Lanes).RestOf(f.Context(), m)
		f.OK(err)
		got := "at rest"
		switch rest := rests[0]; {
		case rest.Gone:
			got = "gone"
		case rest.Unpaused != nil:
			got = "goes with " + rest.Unpaused.Topic
		}
		f.Is(m.Topic, got, want)
	}
	check(f.parkedRow("b2"), "goes with b1")
	check(f.parkedRow("c3"), "goes with c2")

	held := f.parkedRow("a2")
	check(held, "at rest")
	f.Discard(byTopic("a1"), 1)
	retry := f.parkedRow("a2")
	check(held, "goes with a2")
	check(retry, "goes with a2")
	f.Settle(lease, dialect.Settlement{FailedParked: []dialect.Failure{failed(retry.Ref(), "dead*")}})
	for _, next := range []string{"a2", "a3", "none"} {
		check(held, "gone")
		check(retry, "gone")
		f.Discard(byTopic(next), 1)
	}
}

// testKeyCostFlat triples the retries and the held messages of a lane. No lookup by key may read much more for that.
func testKeyCostFlat(f *Fixture) {
	ctx, conn := f.Context(), f.metered()
	lease := f.Claim(1, "me")
	f.Insert(lettered("a1 a2 b1 b2")...)
	f.park(lease, "a1:dead* a2:held b1:retry* b2:held")
	long, short := f.parkedRow("a2"), f.parkedRow("b2")
	const batch = 300
	keys := 0
	fill := func() {
		var messages []dialect.Message
		for ; len(messages) < 2*batch; keys++ {
			if m := Message("retry", strconv.Itoa(keys)); m.Lane == 1 {
				messages = append(messages, m, Message("held", long.Key.V))
			}
		}
		f.Insert(messages...)
		var s dialect.Settlement
		for pair := range slices.Chunk(RefsOf(f.Ready(1, 0, dialect.Limit{Rows: len(messages)})), 2) {
			s.Failed = append(s.Failed, failed(pair[0], "retry*"))
			s.Hold = append(s.Hold, pair[1])
		}
		f.settleOnly(lease, s)
	}
	source, tables := selection.New(f.Resolved(), conn, Lanes), sqlrepair.New(f.Resolved().SQL(), conn)
	restOf := func(m *dialect.Parked) func() error {
		return func() error { _, err := source.RestOf(ctx, m); return err }
	}
	calls := map[string]func() error{
		"RestOf behind a dead message": restOf(long), "RestOf behind a retry": restOf(short), "RestOf a retry": restOf(f.parkedRow("b1")),
		"TallyParked": func() error { _, err := tables.TallyParked(ctx, 1, []int64{short.KeyHash.V}); return err },
	}
	fill()
	few := make(map[string]int64)
	for name, call := range calls {
		few[name] = f.parkedReads(conn, name, call)
	}
	fill()
	fill()
	for name, call := range calls {
		many := f.parkedReads(conn, name, call)
		if many > few[name]*3/2+20 {
			f.Errorf("%s takes %d reads, and %d with a third of the messages", name, many, few[name])
		}
	}
}
