package storetest

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/operators/selection"
)

// This file edits several messages at once.

// testEditMany edits rows in all states and of mixed sizes, first with two that have changed.
func testEditMany(f *Fixture) {
	messages := append(lettered("a1 a2 a3 b1 b2 x y"), delayed(time.Hour, Message("later", "")))
	messages[6].Payload = nil
	f.Insert(messages...)
	f.park(f.Claim(1, "me"), "a1:dead a2:dead* a3:held b1:retry* b2:held x:dead y:dead")
	var edits []dialect.Edit
	for i, size := range []int{1, 2, 20000, 300000, 3, 4, 0, 5} {
		m := &messages[i]
		m.Headers = fmt.Sprintf(`{"%d":"ä😀"}`, i)
		if size > 0 {
			m.Payload = bytes.Repeat([]byte{0, 255, '\\', '\'', byte(i)}, size)
		}
		edits = append(edits, dialect.Edit{Old: f.parkedRow(m.Topic), Headers: m.Headers, Payload: m.Payload})
	}
	slices.Reverse(edits)

	before := f.Messages()
	edits[2].Old.Headers, edits[5].Old.Headers = editedHeaders, editedHeaders
	failed, ok := errors.AsType[*dialect.EditError](f.Store.Edit(f.Context(), f.DB, edits...))
	f.Is("the edit failed", ok, true)
	f.Is("the error", []any{failed.Err, failed.Rows}, []any{dialect.ErrChanged, []dialect.Ref{edits[2].Old.Ref(), edits[5].Old.Ref()}})
	f.Is("messages", f.Messages(), before)

	edits[2].Old.Headers, edits[5].Old.Headers = "{}", "{}"
	f.OK(f.Store.Edit(f.Context(), f.DB, edits...))
	for _, m := range messages {
		f.Is("the content is right in "+m.Topic, Same(f.parkedRow(m.Topic).Message, m), true)
	}
	f.Invariant()
	for topic, state := range map[string]string{"a1": "retry", "a2": "held", "a3": "held", "b1": "retry", "x": "retry", "y": "retry", "later": "scheduled"} {
		f.Is("the state of "+topic, f.parkedRow(topic).State, state)
	}
}

// testEditReadsAsTheStore compares the rows that an edit reads with those of the store's own list.
func testEditReadsAsTheStore(f *Fixture) {
	messages := append(lettered("a1 a2 b1 x y"), delayed(time.Hour, Message("later", Key(0))))
	messages[0].Revision, messages[0].Replay, messages[0].Headers = 7, 2, editedHeaders
	messages[3].Payload, messages[4].Payload = nil, []byte{}
	f.Insert(messages...)
	lease := f.Claim(1, "me")
	f.shelve(lease, 1, "b1")
	f.park(lease, "a1:dead* a2:held x:retry y:dead")
	for _, m := range messages {
		want := f.parkedRow(m.Topic)
		list, err := selection.New(f.Resolved(), f.DB, Lanes).Messages(f.Context(), dialect.ParkedTable, [][16]byte{m.ID})
		f.OK(err)
		got := list[0]
		f.Is("the due times of "+m.Topic+" agree", (got.DueIn.V-want.DueIn.V).Abs() < 30*time.Minute, true)
		got.Age, got.Blocking, got.ParkedAt, got.DueIn.V = want.Age, want.Blocking, want.ParkedAt, want.DueIn.V
		f.Is(m.Topic, []any{*got, got.Payload == nil}, []any{*want, want.Payload == nil})
	}
}

// testEditInBatches edits dead messages and the held ones behind them, twice. The transactions must not grow with their number.
func testEditInBatches(f *Fixture) {
	var transactions atomic.Int64
	db := sqlhook.Open(f.Open(f.DSN), sqlhook.Hooks{Before: func(s sqlhook.Statement) error {
		if !s.InTx {
			transactions.Add(1)
		}
		return nil
	}})
	f.Cleanup(func() { _ = db.Close() })
	box := f.Box(db)
	operator, err := box.As("ann", "wrong currency")
	f.OK(err)
	run := func(keys int) int64 {
		edits := f.deadPairs(keys)
		transactions.Store(0)
		for _, want := range []int{len(edits), 0} {
			s, err := box.SelectEdits(f.Context(), func(yield func(outbox.Edit, error) bool) {
				_ = slices.ContainsFunc(edits, func(e outbox.Edit) bool { return !yield(e, nil) })
			})
			f.OK(err)
			f.Is("edited", f.number(operator.Apply(f.Context(), s)), want)
			f.OK(s.Close())
		}
		took := transactions.Load()
		f.checkEdited(edits)
		return took
	}
	run(1) // the first action also checks the grants
	few, many := run(2), run(110)
	f.Is(fmt.Sprintf("%d transactions for many, and %d for few, are alike", many, few), many <= few+few/2, true)
}

// deadPairs empties the outbox and its audit log. It adds a dead and a held message for each of some keys, and returns their edits.
func (f *Fixture) deadPairs(keys int) (edits []outbox.Edit) {
	f.Clear()
	f.Exec(`DELETE FROM {audit}`)
	var messages []dialect.Message
	for i := 0; len(messages) < 2*keys; i++ {
		if m := Message("dead", strconv.Itoa(i)); m.Lane == 1 {
			messages = append(messages, m, Message("held", m.Key.V))
		}
	}
	f.Insert(messages...)
	var s dialect.Settlement
	for pair := range slices.Chunk(RefsOf(f.Ready(1, 0, dialect.Limit{Rows: len(messages)})), 2) {
		s.Failed, s.Hold = append(s.Failed, failed(pair[0], "dead*")), append(s.Hold, pair[1])
	}
	f.settleOnly(f.Claim(1, "me"), s)
	for i, m := range messages {
		edits = append(edits, outbox.Edit{ID: m.ID, Payload: []byte(strconv.Itoa(i))})
	}
	return edits
}

// checkEdited checks the rows and the audit log after the edits of [Fixture.deadPairs].
func (f *Fixture) checkEdited(edits []outbox.Edit) {
	rows, err := f.Store.Parked(f.Context(), f.DB, dialect.Filter{All: true}, 0, len(edits))
	f.OK(err)
	log, err := f.Box(f.DB).Audit(f.Context(), 0, 2*len(edits))
	f.OK(err)
	f.Is("actions", len(log), len(edits))
	for i, e := range edits {
		row := rows[slices.IndexFunc(rows, func(r dialect.Parked) bool { return r.ID == e.ID })]
		f.Is("row", []any{row.State, row.Headers, row.Payload}, []any{[]string{"retry", "held"}[i%2], `{"outboxedited":"1"}`, e.Payload})
		a := log[len(log)-1-i/2-(1-i%2)*len(edits)/2] // newest first, and the dead ones came last
		flags := fmt.Sprintf("--id %s (SHA-256 from %x to %x)", e.ID, sha256.Sum256(Message("", "").Payload), sha256.Sum256(e.Payload))
		f.Is("action", []any{a.Who, a.Action, a.Selection, a.Why, a.Ended, a.Changed, a.Failure}, []any{"ann", "edit", flags, "wrong currency", true, 1, ""})
	}
}
