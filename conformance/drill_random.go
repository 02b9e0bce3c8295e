package conformance

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
)

// This file makes a drill's random messages, filters and repairs.

func (d *drill) randomMessage(key string) outbox.Message {
	m := d.message(key)
	m.Topic = oneOf(d, "orders", "orders", paused.Topic)
	m.Type = oneOf(d, "placed", "paid")
	m.Headers = map[string]string{"tenant": oneOf(d, "acme", "Acme")}
	if !d.oneIn(4) {
		m.Revision = 0
	}
	if m.Revision == 0 && d.oneIn(6) {
		m.Deadline = time.Now().Add(-farOff)
	}
	return m
}

// newKey returns the first messages of a key, and a reminder. A key has at most one, because reminders have no order.
func (d *drill) newKey() []outbox.Message {
	d.keys++
	key := fmt.Sprint("key-", d.keys)
	reminder := d.randomMessage(oneOf(d, key, key, ""))
	reminder.Revision = 0
	reminder.Deadline = time.Time{}
	reminder.Delay = farOff + time.Duration(d.keys)*time.Hour
	return []outbox.Message{d.randomMessage(key), reminder, d.randomMessage(key), d.randomMessage(key)}
}

// traffic returns messages of the existing keys, and one without a key.
func (d *drill) traffic() []outbox.Message {
	messages := []outbox.Message{d.randomMessage("")}
	for range 5 {
		messages = append(messages, d.randomMessage(oneOf(d, d.model.items...).Key))
	}
	return messages
}

// candidates returns the messages in the states, or all if there are none.
func (d *drill) candidates(states ...string) []*item {
	if found := d.model.find(everything, states...); len(found) > 0 {
		return found
	}
	return d.model.items
}

func (d *drill) randomItem(states ...string) *item { return oneOf(d, d.candidates(states...)...) }

// randomFilter returns a filter for the states. It starts from a message, so that it rarely selects nothing.
func (d *drill) randomFilter(states ...string) outbox.Filter {
	candidates := d.candidates(states...)
	like := oneOf(d, candidates...)
	f := outbox.Filter{All: true, States: states}
	for range d.rand.IntN(3) {
		switch d.rand.IntN(7) {
		case 0:
			f.IDs = append(f.IDs, like.ID, oneOf(d, candidates...).ID, oneOf(d, d.model.items...).ID)
		case 1:
			f.Key = like.Key
		case 2:
			f.Topic = like.Topic
		case 3:
			f.Type = like.Type
		case 4:
			if !slices.Contains(states, outbox.Published) { // the model forgets the errors before a success
				f.Error = like.reason
				f.ExactError = like.reason != "" && d.oneIn(2)
			}
		case 5:
			f.EnqueuedSince = d.deployed
		case 6:
			f.Headers = map[string]string{"tenant": cmp.Or(like.Headers["tenant"], "acme")}
		}
	}
	return f
}

// waitingFilter returns a filter for some of the states, or for the default ones.
func (d *drill) waitingFilter(states ...string) outbox.Filter {
	if d.oneIn(4) {
		f := d.randomFilter(outbox.Dead)
		f.States = nil
		return f
	}
	return d.randomFilter(slices.DeleteFunc(slices.Clone(states), func(string) bool { return d.oneIn(3) })...)
}

func (d *drill) randomLimit() int { return oneOf(d, 0, 0, 1, 2, 5) }

func (d *drill) randomRequeue() repair {
	return d.requeueOf(d.waitingFilter(outbox.Dead, outbox.Retry, oneOf(d, outbox.Held, outbox.Scheduled)), d.randomLimit())
}

func (d *drill) randomDiscard() repair {
	return d.discardOf(d.waitingFilter(waitingStates...), d.randomLimit())
}

func (d *drill) randomUndo() repair {
	return d.undoOf(d.randomFilter(outbox.Discarded), d.randomLimit(), d.oneIn(3))
}

// randomCopy returns a replay with new ids. It is small, so that the outbox does not keep doubling.
func (d *drill) randomCopy() repair {
	for {
		r := d.replayOf(d.randomFilter(oneOf(d, outbox.Discarded, outbox.Published)), outbox.ReplayOptions{Limit: d.randomLimit(), NewIDs: true})
		if len(r.matches) <= 20 {
			return r
		}
	}
}

func (d *drill) randomReplay(state string) repair {
	return d.replayOf(d.randomFilter(state), outbox.ReplayOptions{Limit: d.randomLimit(), Reorder: d.oneIn(3)})
}
