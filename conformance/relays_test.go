package conformance

import (
	"context"
	"testing"

	"github.com/outbox-suite/outbox/relay"
)

// mustPass runs steps as a scenario on a new file.
func mustPass(t *testing.T, steps func(t *trial)) {
	t.Helper()
	target, err := fileTarget(t, "").withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	if res := run(t.Context(), &target, &Scenario{run: steps}); res.Status != Passed {
		t.Errorf("got %+v, want %s", res, Passed)
	}
}

// A scenario may run a dozen relays in turn, and a server may allow only 100 connections.
func TestStoppedRelayClosesOnlyItsOwnPool(t *testing.T) {
	mustPass(t, func(t *trial) {
		own := t.start()
		borrower := t.startWith(relayWith{db: t.open()})
		t.stopRelays()
		if own.db.PingContext(t.ctx) == nil {
			t.error("the pool of a stopped relay is still open")
		}
		t.must(borrower.db.PingContext(t.ctx), "use a pool that a stopped relay had borrowed")
	})
}

// A relay may publish a message again before the suite hears of the settle that has parked it. If the relay then dies,
// that explains a duplicate.
func TestSettleCoversNoLaterAcceptance(t *testing.T) {
	mustPass(t, func(t *trial) {
		m := t.enqueue("a", 1)[0]
		t.broker.when(anyMessage, refuse(relay.Permanent(errRefused)))
		retries := hooked(t.target.Dialect, hooks{after: func(_ context.Context, o op, _ bool, err error) error {
			if len(o.settlement.Failed) > 0 {
				t.broker.accept("relay-1", &relay.Message{Message: m, Lane: o.lane})
			}
			return err
		}})
		r := t.startWith(relayWith{dialect: retries})
		t.await("the retry", func() bool { return t.broker.count() > 0 })
		r.stop()
		t.broker.died(r.name)
		_, mayRepeat := t.broker.history()
		t.expect("explained duplicates", mayRepeat[m.ID], 1)
	})
}

// A restart of the server would end a relay that still checks its tables.
func TestManyRelaysHaveAllStarted(t *testing.T) {
	mustPass(t, func(t *trial) {
		for _, p := range t.startMany(3) {
			t.expect("starts of "+p.name, len(eventsOf[relay.Started](p)), 1)
		}
	})
}

func TestInterruptedRestartLeavesTheServerRunning(t *testing.T) {
	target, err := fileTarget(t, "").withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	state := "running"
	target.Start = func(ctx context.Context) error {
		if state == "stopped" && ctx.Err() == nil {
			state = "running"
		}
		return ctx.Err()
	}
	run(t.Context(), &target, &Scenario{run: func(t *trial) {
		t.restart(func(ctx context.Context) error {
			state = "stopping"
			t.giveUp("the server is busy")
			if ctx.Err() == nil {
				state = "stopped"
			}
			return ctx.Err()
		})
	}})
	if state != "running" {
		t.Errorf("the server is %s, want running", state)
	}
}
