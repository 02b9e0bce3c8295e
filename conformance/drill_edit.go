package conformance

import (
	"errors"
	"iter"
	"slices"

	"github.com/outbox-suite/outbox"
)

// This file holds a drill's edits.

func (d *drill) editable(it *item) bool {
	rests, _ := d.model.atRest(it)
	return rests
}

// editsOf returns new payloads for messages. If one relies on the pause, it waits for the relays, since an edit has less patience.
func (d *drill) editsOf(items ...*item) (edits []outbox.Edit) {
	needsPause := false
	for _, it := range items {
		edits = append(edits, outbox.Edit{ID: it.ID, Payload: d.message("").Payload})
		_, byPause := d.model.atRest(it)
		needsPause = needsPause || byPause
	}
	if needsPause {
		for _, p := range d.running {
			d.awaitConfirmed(p.name)
		}
		d.awaitObeyed(d.operator)
	}
	return edits
}

func eachEdit(edits []outbox.Edit) iter.Seq2[outbox.Edit, error] {
	return func(yield func(outbox.Edit, error) bool) {
		for _, e := range edits {
			if !yield(e, nil) {
				return
			}
		}
	}
}

func (d *drill) mustRefuse(err error) {
	if !errors.Is(err, outbox.ErrNotDead) {
		d.fail("the edit returned %v, want ErrNotDead", err)
	}
}

// requeueEdited works only for a dead message.
func (d *drill) requeueEdited(it *item) {
	d.log("edit and requeue %v, which is %s", it.ID, it.state)
	operator := d.operatorOf(d.operator)
	e := outbox.Edit{ID: it.ID, Payload: d.message("").Payload}
	if !it.in(outbox.Dead) {
		d.mustRefuse(operator.RequeueEdited(d.ctx, e))
		return
	}
	d.predict(func() { d.model.edit(it, e.Payload) })
	d.must(operator.RequeueEdited(d.ctx, e), "edit and requeue")
	d.agree()
}

// editEach edits one message after the other. That works only for those at rest.
func (d *drill) editEach(items ...*item) {
	for _, it := range items {
		d.log("edit %v, which is %s", it.ID, it.state)
		edits := d.editsOf(it)
		s, err := d.operator.SelectEdit(d.ctx, edits[0])
		if !d.editable(it) {
			d.mustRefuse(err)
			continue
		}
		d.must(err, "select an edit")
		d.applyEdits(s, edits, it)
	}
}

// editAll edits all messages or none. A second run must change nothing.
func (d *drill) editAll(items ...*item) {
	d.log("edit %d messages together", len(items))
	edits := d.editsOf(items...)
	s, err := d.operator.SelectEdits(d.ctx, eachEdit(edits))
	if slices.ContainsFunc(items, func(it *item) bool { return !d.editable(it) }) {
		d.mustRefuse(err)
		return
	}
	d.must(err, "select edits")
	d.applyEdits(s, edits, items...)

	s, err = d.operator.SelectEdits(d.ctx, eachEdit(edits))
	d.must(err, "select the same edits again")
	d.applyEdits(s, nil)
}

// applyEdits applies and closes a selection, which must have one edit for each of the messages.
func (d *drill) applyEdits(s *outbox.Selection, edits []outbox.Edit, items ...*item) {
	defer s.Close()
	states := make(map[string]int)
	for _, it := range items {
		states[it.state]++
	}
	d.same("the selection of an edit", []any{s.Len(), s.States()}, []any{len(items), states})
	d.predict(func() {
		for i, it := range items {
			d.model.edit(it, edits[i].Payload)
		}
	})
	n, err := d.operatorOf(d.operator).Apply(d.ctx, s)
	d.must(err, "apply an edit")
	d.same("the result of an edit", n, len(items))
	d.agree()
}

// randomEdits tries each kind of edit on any message, and on those that it is meant for.
func (d *drill) randomEdits() {
	d.requeueEdited(d.randomItem())
	d.requeueEdited(d.randomItem(outbox.Dead))
	d.editEach(d.randomItem(), d.randomItem(parkedStates...), d.randomItem(outbox.Retry, outbox.Shelved))
	queue := d.model.inKey(d.randomItem(outbox.Held))
	d.editAll(queue[:min(len(queue), 4)]...)
}
