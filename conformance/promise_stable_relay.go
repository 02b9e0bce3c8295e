package conformance

import (
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
)

var unknownOutcome = Scenario{
	Name:    "Relay/UnknownOutcomeRetriesSameID",
	Promise: "a message that the broker accepted, but whose answer was lost, is published again under the same id, before any newer one of its key",
	run: func(t *trial) {
		dice := t.dice("answers")
		lost := t.broker.when(anyMessage, func(c *call) error {
			if c.message.Attempt < 4 && dice(3) == 0 {
				return loseAnswer(c)
			}
			return acceptIt(c)
		})
		t.startMany(2)
		t.produce(load{messages: t.size(2000, 300), keys: 30, unkeyed: 10})
		t.finish()
		t.checkStrictOrder()
		if t.judge().Explained == 0 {
			t.error("none of %d messages was published again, though answers were lost", lost.seen())
		}
	},
}

var replaySameID = Scenario{
	Name:    "Relay/ReplaySameID",
	Promise: "a replayed message is published again as it was, under the same id, with a count that rises with each replay",
	run: func(t *trial) {
		const messages = 24
		t.produce(load{messages: messages, keys: 4, unkeyed: 4, topics: []string{"one", "two"}})
		t.deliver()
		var ids []uuid.UUID
		byKey, byTopic := 0, 0
		took, _ := t.broker.history()
		for i := range took {
			ids = append(ids, took[i].id)
			if took[i].key == "key-0" {
				byKey++
			}
		}
		for _, way := range []struct {
			name   string
			filter outbox.Filter
			want   int
		}{
			{"by id", outbox.Filter{IDs: ids}, messages},
			{"all", everything, messages},
			{"all, again", everything, messages},
			{"by key", outbox.Filter{Key: "key-0"}, byKey},
			{"by topic", outbox.Filter{Topic: "one"}, -1},
			{"by another key", outbox.Filter{Key: "KEY-0"}, 0},
			{"by time", outbox.Filter{Since: time.Hour}, messages},
			{"by a time long past", outbox.Filter{Until: time.Hour}, 0},
		} {
			before := t.broker.replays()
			n := t.replay(way.filter)
			if way.want >= 0 {
				t.expect("messages replayed "+way.name, n, way.want)
			} else {
				byTopic += n
			}
			t.expect("messages replayed "+way.name+" that are already ready", t.replay(way.filter), 0)
			r := t.start()
			t.await("the replayed messages to be published", func() bool { return t.stats().Ready == 0 })
			r.stop()
			after := t.broker.replays()
			risen := 0
			for id, count := range after {
				switch count - before[id] {
				case 0:
				case 1:
					risen++
				default:
					t.error("replay %s raised the count of a message from %d to %d", way.name, before[id], count)
				}
			}
			if risen != n {
				t.error("replay %s: %d messages were published with a count raised by one, of %d replayed", way.name, risen, n)
			}
		}
		if byTopic == 0 || byTopic == messages {
			t.error("a replay of one of two topics found %[2]d of %[1]d messages, want some but not all", messages, byTopic)
		}
		t.finishWithoutDuplicates()
	},
}
