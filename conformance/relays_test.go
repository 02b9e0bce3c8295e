package conformance

import "testing"

// A scenario may run a dozen relays in turn, and a server may allow only 100 connections.
func TestStoppedRelayClosesOnlyItsOwnPool(t *testing.T) {
	target, err := fileTarget(t, "").withDefaults()
	if err != nil {
		t.Fatal(err)
	}
	res := run(t.Context(), &target, &Scenario{run: func(t *trial) {
		own := t.start()
		borrower := t.startWith(relayWith{db: t.open()})
		t.stopRelays()
		if own.db.PingContext(t.ctx) == nil {
			t.error("the pool of a stopped relay is still open")
		}
		t.must(borrower.db.PingContext(t.ctx), "use a pool that a stopped relay had borrowed")
	}})
	if res.Status != Passed {
		t.Errorf("got %+v, want %s", res, Passed)
	}
}
