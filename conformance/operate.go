package conformance

import (
	"context"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// everything selects all messages.
var everything = outbox.Filter{All: true}

// withIDs selects messages by id.
func withIDs(ids ...uuid.UUID) outbox.Filter { return outbox.Filter{IDs: ids} }

// inStates selects messages by state.
func inStates(states ...string) outbox.Filter { return outbox.Filter{States: states} }

var allStates = []string{dialect.Scheduled, dialect.Retry, dialect.Held, dialect.Dead}

// requeue, discard and replay run an operator's command without a limit, and return how many
// messages it changed.
func (t *trial) requeue(f outbox.Filter) int { return t.command("requeue", t.operator.Requeue, f) }
func (t *trial) discard(f outbox.Filter) int { return t.command("discard", t.operator.Discard, f) }

// replay replays all that f selects, also in keys that have gone on.
func (t *trial) replay(f outbox.Filter) int {
	return t.command("replay", func(ctx context.Context, f outbox.Filter, limit int) (int, error) {
		return t.operator.ReplayWith(ctx, f, outbox.ReplayOptions{Limit: limit, Reorder: true})
	}, f)
}

func (t *trial) command(name string, do func(context.Context, outbox.Filter, int) (int, error), f outbox.Filter) int {
	n, err := do(t.ctx, f, 0)
	t.must(err, "%s", name)
	return n
}

// requeueParked makes all dead, retried and scheduled messages due.
func (t *trial) requeueParked() {
	for _, state := range []string{dialect.Dead, dialect.Retry, dialect.Scheduled} {
		t.requeue(outbox.Filter{States: []string{state}})
	}
}

// requeueUntilPublished requeues the selected messages until every committed one is published.
func (t *trial) requeueUntilPublished(f outbox.Filter) {
	t.await("the requeued messages to be published", func() bool {
		t.requeue(f)
		return t.allPublished()
	})
}

// stats returns the counts of the scenario's tables.
func (t *trial) stats() dialect.Stats {
	s, err := t.operator.Stats(t.ctx)
	t.must(err, "stats")
	return s
}

// parked lists the selected parked messages, as an operator.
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

// parkedOf lists all parked messages through the pool of box.
func (t *trial) parkedOf(box *outbox.Outbox) []outbox.Parked {
	list, err := box.Parked(t.ctx, everything, 0, 10_000)
	t.must(err, "list parked")
	return list
}
