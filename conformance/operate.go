package conformance

import (
	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// everything selects all messages.
var everything = outbox.Filter{All: true}

var allStates = []string{dialect.Scheduled, dialect.Retry, dialect.Held, dialect.Dead}

// stats are the counts of the scenario's tables.
func (t *trial) stats() dialect.Stats {
	s, err := t.operator.Stats(t.ctx)
	t.must(err, "stats")
	return s
}

// parked lists what is parked.
func (t *trial) parked(f outbox.Filter) []outbox.Parked {
	var all []outbox.Parked
	for after := int64(0); ; {
		page, err := t.operator.Parked(t.ctx, f, after, 1000)
		t.must(err, "list parked")
		all = append(all, page...)
		if len(page) < 1000 {
			return all
		}
		after = page[len(page)-1].Pos
	}
}

// parkedOf lists what is parked.
func (t *trial) parkedOf(box *outbox.Outbox) []outbox.Parked {
	list, err := box.Parked(t.ctx, outbox.Filter{All: true}, 0, 10_000)
	t.must(err, "list parked")
	return list
}
