package conformance

import (
	"bytes"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// viewScenarios cover the optional views for operators.
var viewScenarios = []Scenario{
	{
		Name:    "Operator/IdleRelaysAreListed",
		Promise: "an idle relay is listed while it runs; one that stopped or died is not",
		Needs:   []Need{Rosters},
		run:     idleRelaysAreListed,
	},
	{
		Name:    "Operator/ShowsContent",
		Promise: "an operator sees the headers of a ready, parked or done message, and its payload only on request",
		Needs:   []Need{Contents},
		lanes:   1,
		run:     showsContent,
	},
}

func idleRelaysAreListed(t *trial) {
	roster, _ := dialect.As[dialect.Roster](t.store())
	listed := func() []dialect.RelayState {
		relays, err := roster.Relays(t.ctx, t.operator.DB())
		t.must(err, "list relays")
		return relays
	}
	t.must(roster.Announce(t.ctx, t.db, "dead", time.Hour), "announce")
	t.must(roster.Announce(t.ctx, t.db, "dead", 50*time.Millisecond), "announce again")
	t.must(roster.Announce(t.ctx, t.db, "stopped", longTime), "announce")
	t.must(roster.Withdraw(t.ctx, t.db, "stopped"), "withdraw")
	r := t.start()
	t.await("only the running relay to be listed", func() bool {
		relays := listed()
		return len(relays) == 1 && relays[0].Owner == r.name
	})
	r.stop()
	t.await("the stopped relay to leave the list", func() bool { return len(listed()) == 0 })
}

func showsContent(t *trial) {
	viewer, _ := dialect.As[dialect.ContentViewer](t.store())
	done, parked, ready := t.message("done"), t.message("parked"), t.message("ready")
	parked.Delay = time.Hour
	all := []*outbox.Message{&done, &parked, &ready}
	for _, m := range all {
		m.Headers = map[string]string{"of": m.Key}
	}
	t.enqueueAll(done, parked)
	t.drainOnce(t.db)
	t.enqueueAll(ready)
	for _, m := range all {
		for _, want := range [][]byte{nil, m.Payload} {
			c, found, err := viewer.ViewContent(t.ctx, t.operator.DB(), m.ID, want != nil)
			t.must(err, "view content")
			if !found || c.Headers != `{"of":"`+m.Key+`"}` || c.ContentType != m.ContentType || c.Size != int64(len(m.Payload)) || !bytes.Equal(c.Payload, want) {
				t.error("the %s message shows as %+v, found %v; want the payload %v", m.Key, c, found, want)
			}
		}
	}
	if _, found, err := viewer.ViewContent(t.ctx, t.operator.DB(), uuid.Max, true); found || err != nil {
		t.error("an unknown id: found %v, error %v", found, err)
	}
}
