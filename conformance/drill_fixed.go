package conformance

import (
	"cmp"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
)

// This file holds the steps that a drill does not leave to chance.

// incident edits a message in each state, and undoes each kind of discard. It leaves the pause in force.
func (d *drill) incident() {
	d.outcomes = []string{outbox.Retry}
	retried := d.writeKey("retried", outbox.Message{Topic: paused.Topic}, outbox.Message{})
	unpaused := d.writeKey("unpaused", outbox.Message{}, outbox.Message{Topic: paused.Topic})
	d.editEach(retried...) // the operator has forgotten the pause
	d.togglePause()

	// These steps use the time in which the relays confirm the pause.
	d.editDead(unpaused[0])
	d.undoOvertaken()
	d.undoExpired()

	shelved := d.writeKey("shelved", outbox.Message{Topic: paused.Topic}, outbox.Message{}, outbox.Message{Delay: farOff})
	d.editEach(slices.Concat(retried, unpaused, shelved)...)
}

// writeKey enqueues messages that have the topics, delays and deadlines of the patterns.
func (d *drill) writeKey(key string, patterns ...outbox.Message) []*item {
	var messages []outbox.Message
	for _, like := range patterns {
		m := d.message(key)
		m.Topic = cmp.Or(like.Topic, m.Topic)
		m.Delay, m.Deadline = like.Delay, like.Deadline
		m.Revision = 0
		messages = append(messages, m)
	}
	d.write(messages)
	return slices.Clone(d.model.items[len(d.model.items)-len(messages):])
}

// editDead corrects a dead message and its followers. Relays must send none with its old payload.
func (d *drill) editDead(refused *item) {
	d.outcomes = []string{outbox.Dead}
	key := d.writeKey("edited", make([]outbox.Message, 3)...)
	d.editEach(key[1], key[0])
	d.editAll(key[0], key[1], refused)
	d.outcomes = []string{outbox.Published}
	d.editAll(key...)
	d.editEach(key[0])
}

// undoOvertaken lets a key go on between an undo's selection and its confirmation.
func (d *drill) undoOvertaken() {
	f := outbox.Filter{Key: "overtaken"}
	d.outcomes = []string{outbox.Dead}
	key := d.writeKey(f.Key, make([]outbox.Message, 3)...)
	d.atOnce(d.discardOf(withIDs(key[0].ID, key[2].ID), 0))
	d.editEach(key[0])
	d.outcomes = []string{outbox.Published}
	d.confirmed(d.undoOf(f, 0, false), func() { d.atOnce(d.requeueOf(f, 0)) }) // only the last one returns
	d.atOnce(d.undoOf(f, 0, false))
	d.atOnce(d.undoOf(f, 0, true))
}

// undoExpired discards a timely message and a late one, and so lets a third expire. Only the first may return.
func (d *drill) undoExpired() {
	f := outbox.Filter{Key: "expired"}
	late := outbox.Message{Deadline: time.Now().Add(-farOff)}
	d.outcomes = []string{outbox.Dead}
	key := d.writeKey(f.Key, outbox.Message{}, late, late)
	d.atOnce(d.discardOf(withIDs(key[0].ID, key[1].ID), 0))
	d.atOnce(d.undoOf(f, 0, false))
	d.atOnce(d.undoOf(f, 0, true))
}
