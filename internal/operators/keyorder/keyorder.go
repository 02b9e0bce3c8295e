// Package keyorder has the rule for every repair that gives a message a new place:
//
//	No message goes behind a newer one of its key, unless that one follows it again.
//
// A repair first notes the messages that stay ahead: those that the recipients have, or will get first. It then leaves out
// each message that one of those has passed, unless an operator has said --reorder. Repairs differ only in where they look.
// An undo, a replay and a receiver read their own outbox, and a catch-up reads the producer's log.
package keyorder

// Ahead holds, for each key, the place of the newest message that stays ahead of a repair's. Places rise in a key's order.
type Ahead[K comparable] map[K]int64

// Note adds a message that stays ahead.
func (a Ahead[K]) Note(key K, place int64) {
	if newest, ok := a[key]; !ok || place > newest {
		a[key] = place
	}
}

// Passed reports whether the key has gone on past a place, so that the message of that place would set the key back.
func (a Ahead[K]) Passed(key K, place int64) bool {
	newest, ok := a[key]
	return ok && newest > place
}
