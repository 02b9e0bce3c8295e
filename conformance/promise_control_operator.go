package conformance

import (
	"context"
	"slices"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/selection"
)

// The seed fixes the random choices, but a rerun can still differ after a command with a limit.
var repairsMatchModel = Scenario{
	Name: "Operator/RepairsMatchAModel",
	Promise: "while relays run and messages fail, random commands change exactly what they have shown, each message once; " +
		"an edit keeps a message's place; an undo restores order and due times, counts the keys that have gone on, and offers nothing twice",
	lanes: 3,
	run: func(t *trial) {
		d := newDrill(t)
		d.startRelays()
		d.incident()
		d.outcomes = []string{outbox.Published, outbox.Published, outbox.Published, outbox.Dead, outbox.Dead, outbox.Retry}
		d.write(slices.Concat(d.newKey(), d.newKey(), d.newKey(), d.newKey()))
		for range t.size(4, 2) {
			d.round()
		}
		d.expireByAge()
		d.recoverAll()
		t.note("%d steps on %d messages", len(d.journal), len(d.model.items))
	},
}

var largeRepairs = Scenario{
	Name:    "Operator/LargeRepairsAreExact",
	Promise: "a command that takes several transactions spares what its own steps release or let die again, and keeps a key's order",
	lanes:   1,
	run: func(t *trial) {
		const many = selection.Step + 10
		t.operator = t.newBox(t.operator.DB(), wrapped(t.target.Dialect, func(s dialect.Store) dialect.Store { return unhurried{s, t} }))
		d := newDrill(t)
		d.startRelays()

		// Requeued messages die again, and so do those that a discard releases.
		d.outcomes = []string{outbox.Dead}
		d.write(t.spread(many+20, inTurn(many)))
		d.atOnce(d.requeueOf(inStates(outbox.Dead), 0))
		d.atOnce(d.discardOf(inStates(outbox.Dead), 0))

		// One key spans two steps.
		d.write(t.messages("long", many))
		d.atOnce(d.discardOf(inStates(outbox.Dead, outbox.Held), 0))
		d.outcomes = []string{outbox.Published}
		undo := outbox.Filter{Key: "long", States: []string{outbox.Discarded}}
		d.atOnce(d.replayOf(undo, outbox.ReplayOptions{}))
		d.count(d.replayOf(undo, outbox.ReplayOptions{}))

		// A copy has what was published, not the edit of a replay that still waits.
		d.write(t.messages("edited", 1))
		d.outcomes = []string{outbox.Dead}
		published := outbox.Filter{Key: "edited", States: []string{outbox.Published}}
		d.atOnce(d.replayOf(published, outbox.ReplayOptions{}))
		d.requeueEdited(d.model.find(published, outbox.Dead)[0])
		d.atOnce(d.replayOf(published, outbox.ReplayOptions{NewIDs: true}))
	},
}

// unhurried is a store that lets relays try all that a step has released, before the next step begins.
type unhurried struct {
	dialect.Store
	t *trial
}

// Unwrap keeps the optional interfaces; see [dialect.As].
func (s unhurried) Unwrap() dialect.Store { return s.Store }

// Requeue implements [dialect.Repairer].
func (s unhurried) Requeue(ctx context.Context, db dialect.DB, f dialect.Filter, limit int) (int, error) {
	return s.linger(s.Store.Requeue(ctx, db, f, limit)) //nolint:contextcheck // the wait uses the trial's context
}

// Discard implements [dialect.Repairer].
func (s unhurried) Discard(ctx context.Context, db dialect.DB, f dialect.Filter, limit int) (int, error) {
	return s.linger(s.Store.Discard(ctx, db, f, limit)) //nolint:contextcheck // the wait uses the trial's context
}

func (s unhurried) linger(n int, err error) (int, error) {
	s.t.await("the released messages to be tried", func() bool { return s.t.stats().Retry == 0 })
	return n, err
}
