package conformance

import (
	"context"
	"sync"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/scenario"
	"github.com/outbox-suite/outbox/relay"
)

var conflictIsRetried = Scenario{
	Name:    "Settle/ConflictIsRetriedNotRepublished",
	Promise: "a settle is retried after a deadlock, a lock timeout or an unknown outcome; nothing is published twice",
	run: func(t *trial) {
		classes := []dialect.Class{dialect.Conflict, dialect.Transient, dialect.OutcomeUnknown}
		dice := scenario.Rand(t.target.Seed, "conflicts")
		faults := make(map[int]int) // how often each lane's current settle has failed
		d := hooked(t.target.Dialect, settleFaults(func(lane int, done bool) error {
			if faults[lane] == 4 || dice.IntN(3) == 0 {
				if done {
					faults[lane] = 0
				}
				return nil
			}
			faults[lane]++
			if done { // the settle took effect, but the relay gets an error
				return inject(dialect.OutcomeUnknown, "the answer to the settle was lost")
			}
			return inject(classes[dice.IntN(len(classes))], "the settle was refused")
		}))
		r := t.startWith(relayWith{dialect: d, config: func(c *relay.Config) { c.Workers = 1 }})
		t.produce(load{messages: 300, keys: 30, perTx: 30})
		t.finish()
		if len(eventsOf[relay.SettleRetried](r)) == 0 {
			t.fail("no settle was tried again, though many were made to fail")
		}
		t.noLeaseLost(r)
	},
}

// settleFaults returns hooks that call ask before each non-empty settle, and again with done set
// after the settle took effect. The relay gets ask's error. Only one call of ask runs at a time.
func settleFaults(ask func(lane int, done bool) error) hooks {
	var mu sync.Mutex
	fault := func(lane int, done bool) error {
		mu.Lock()
		defer mu.Unlock()
		return ask(lane, done)
	}
	return hooks{
		before: func(_ context.Context, o op) error {
			if o.name != "settle" || o.settlement.Empty() {
				return nil
			}
			return fault(o.lane, false)
		},
		after: func(_ context.Context, o op, ok bool, err error) error {
			if o.name != "settle" || err != nil || !ok {
				return err
			}
			return fault(o.lane, true)
		},
	}
}
