package conformance

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/move"
)

var moveCarriesRoutines = Scenario{
	Name:     "Move/CarriesRoutines",
	Promise:  "after a move the source refuses calls of its routines, and the target's routines continue its keys, revisions and inbox",
	Needs:    moveNeeds,
	routines: true,
	run: func(t *trial) {
		to := t.destination()
		// A side without routines takes part through Enqueue and the store.
		enqueue := func(side *trial) {
			w := t.beginOn(side.revising(side.producer))
			for _, key := range []string{"a", "b", "ä 😀"} {
				if m := t.text(key); side.hasRoutines() {
					c := counting(&m)
					c.Revision = 0
					_, err := side.routines().Enqueue(t.ctx, w.tx, c)
					t.must(err, "call the routine")
					w.messages = append(w.messages, m)
				} else {
					w.enqueue(m)
				}
			}
			w.commit()
		}
		record := func(side *trial, id string) (fresh bool, err error) {
			err = side.newBox(side.consumer, side.target.Dialect).InTx(t.ctx, nil, func(ctx context.Context, tx *sql.Tx) (err error) {
				if side.hasRoutines() {
					fresh, err = side.routines().Record(ctx, tx, "consumer", id)
				} else {
					fresh, err = side.store().Record(ctx, tx, "consumer", id)
				}
				return err
			})
			return fresh, err
		}
		switch {
		case !t.hasRoutines() && !to.hasRoutines():
			t.omit(inapplicable("neither engine has routines"))
		case !t.hasRoutines():
			t.omit(inapplicable("the source's engine has no routines"))
		case !to.hasRoutines():
			t.omit(inapplicable("the target's engine has no routines"))
		}

		enqueue(t)
		_, err := record(t, "old")
		t.must(err, "record an id")
		_, err = move.Run(t.ctx, t.box, to.box, moveConfig())
		t.must(err, "move")

		const moved = dialect.MovedTo + newHome
		_, err = record(t, "late")
		t.refused("record on the source", err, nil, moved)
		if t.hasRoutines() {
			keyed, delayed := t.numbered("a"), t.delayed("", time.Hour)
			for _, c := range []optional.RoutineCall{callOf(&keyed), counting(&keyed), callOf(&delayed)} {
				t.refused("call the routine on the source", t.tryCall(c), nil, moved)
			}
		}

		enqueue(to)
		for id, want := range map[string]bool{"old": false, "late": true} {
			if fresh, err := record(to, id); err != nil || fresh != want {
				t.error("the target reports new = %t, %v for the %s id, want %t", fresh, err, id, want)
			}
		}
		to.readyRows()
		t.startOn(to)
		t.deliverAll(to)
	},
}

func (t *trial) hasRoutines() bool { return implements[optional.RoutineHost](t.store()) }
