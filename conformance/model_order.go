package conformance

import (
	"slices"

	"github.com/outbox-suite/outbox"
)

// This file holds what the model knows about the order of keys.

// inKey returns the waiting messages that have a place in the queue of it, in their order.
func (m *model) inKey(it *item) []*item {
	return slices.DeleteFunc(m.find(everything, waitingStates...), func(other *item) bool {
		return other.queue() != it.queue() || other.in(outbox.Scheduled)
	})
}

// atRest reports whether no relay can be sending a message, and whether that depends on the pause.
func (m *model) atRest(it *item) (rests, byPause bool) {
	if it.in(outbox.Held) {
		it = m.inKey(it)[0]
	}
	byPause = it.in(outbox.Retry, outbox.Shelved) && m.paused && it.Topic == paused.Topic
	return byPause || it.in(outbox.Dead, outbox.Scheduled), byPause
}

// overtaken reports whether a newer message of the key was published.
func (m *model) overtaken(it *item) bool {
	return it.Key != "" && it.Delay == 0 && slices.ContainsFunc(m.items, func(other *item) bool {
		return other.Key == it.Key && other.publishedFrom > it.place
	})
}

// overtakenKeys counts the keys that have gone on past one of the messages.
func (m *model) overtakenKeys(items []*item) int {
	keys := make(map[string]bool)
	for _, it := range items {
		if m.overtaken(it) {
			keys[it.Key] = true
		}
	}
	return len(keys)
}

// released counts the messages that a discard lets go on. The bounds differ only if another failed or shelved
// message stays in a key: the discard may then count what still waits for that one.
func (m *model) released(discarded []*item) (least, most int) {
	goes := func(it *item) bool { return slices.Contains(discarded, it) }
	blocks := func(it *item) bool { return !it.in(outbox.Ready, outbox.Held) }
	for _, it := range discarded {
		queue := m.inKey(it)
		first := slices.IndexFunc(queue, goes)
		if first < 0 || queue[first] != it || it.in(outbox.Held) {
			continue
		}
		staying := slices.DeleteFunc(queue, goes)
		if slices.ContainsFunc(staying, blocks) {
			most += len(slices.DeleteFunc(staying, blocks))
			continue
		}
		least += len(staying) - first
		most += len(staying) - first
	}
	return least, most
}
