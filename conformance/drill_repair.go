package conformance

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox"
)

// A repair is a requeue, a discard, an undo or a replay, for both the outbox and the model.
type repair struct {
	name   string
	filter outbox.Filter
	limit  int

	choose func(context.Context, outbox.Filter, int) (*outbox.Selection, error)
	// These are nil for a repair that always needs a selection.
	dryRun, act func(context.Context, outbox.Filter, int) (int, error)

	// matches holds the model's messages, in the order in which a limit takes them.
	matches []*item
	// still reports whether the repair takes a message that was selected earlier.
	still  func(now, then *item) bool
	change func(*item)
	// checkOrder, if set, checks what a selection of these messages says about their keys.
	checkOrder func(outbox.Order, []*item)
}

func unchanged(now, then *item) bool { return now.changed == then.changed }

// waiting returns the messages that f selects for a requeue or a discard.
func (d *drill) waiting(f outbox.Filter) []*item {
	states := f.States
	if len(states) == 0 {
		states = []string{outbox.Dead}
		if len(f.IDs) > 0 {
			states = waitingStates
		}
	}
	return asListed(d.model.find(f, states...))
}

func (d *drill) requeueOf(f outbox.Filter, limit int) repair {
	spared := func(it *item) bool { return it.due || it.in(outbox.Ready, outbox.Held) }
	return repair{
		name: "requeue", filter: f, limit: limit,
		choose: d.operator.SelectRequeue, dryRun: d.operator.Requeueable, act: d.operator.Requeue,
		matches: slices.DeleteFunc(d.waiting(f), spared), change: d.model.requeue,
		still: func(now, then *item) bool {
			if then.in(outbox.Dead) {
				return unchanged(now, then)
			}
			return now.state == then.state && !now.due
		},
	}
}

func (d *drill) discardOf(f outbox.Filter, limit int) repair {
	matches := d.waiting(f)
	if slices.ContainsFunc(matches, func(it *item) bool { return it.in(outbox.Ready) }) {
		limit = 0 // no listing gives their order
	}
	return repair{
		name: "discard", filter: f, limit: limit,
		choose: d.operator.SelectDiscard, dryRun: d.operator.Discardable, act: d.operator.Discard,
		matches: matches, change: d.model.discard, checkOrder: d.checkReleased,
		still: func(now, then *item) bool {
			if then.in(outbox.Dead) {
				return unchanged(now, then)
			}
			return now.in(waitingStates...)
		},
	}
}

func (d *drill) checkReleased(got outbox.Order, discarded []*item) {
	least, most := d.model.released(discarded)
	d.same("the order of a discard", got, outbox.Order{Released: min(max(got.Released, least), most)})
}

func (d *drill) checkOvertaken(got outbox.Order, undone []*item) {
	d.same("the order of an undo", got, outbox.Order{OvertakenKeys: d.model.overtakenKeys(undone)})
}

// undoOf returns an undo. It spares late messages, and without reorder those whose key has gone on.
func (d *drill) undoOf(f outbox.Filter, limit int, reorder bool) repair {
	timely := slices.DeleteFunc(d.model.find(f, outbox.Discarded), d.model.overdue)
	slices.SortStableFunc(timely, byDelay)
	spared := func(it *item) bool { return !reorder && d.model.overtaken(it) }
	r := repair{
		name: fmt.Sprint("undo --reorder=", reorder), filter: f,
		choose: func(ctx context.Context, f outbox.Filter, limit int) (*outbox.Selection, error) {
			return d.operator.SelectUndo(ctx, f, outbox.UndoOptions{Limit: limit, Reorder: reorder})
		},
		matches: slices.DeleteFunc(slices.Clone(timely), spared), change: d.model.undo,
		still:      func(now, then *item) bool { return unchanged(now, then) && !spared(now) },
		checkOrder: func(got outbox.Order, _ []*item) { d.checkOvertaken(got, timely) },
	}
	if f.Key != "" { // only a key's messages have an order
		r.limit = limit
	}
	return r
}

func byDelay(a, b *item) int { return cmp.Compare(a.Delay, b.Delay) }

// replayOf returns a replay of the messages in f's only state. Unless opts may reorder, it spares the discarded ones whose key has gone on.
func (d *drill) replayOf(f outbox.Filter, opts outbox.ReplayOptions) repair {
	newIDs := opts.NewIDs
	with := func(limit int, dry bool) outbox.ReplayOptions {
		return outbox.ReplayOptions{Limit: limit, NewIDs: newIDs, Reorder: newIDs || opts.Reorder, DryRun: dry}
	}
	run := func(dry bool) func(context.Context, outbox.Filter, int) (int, error) {
		return func(ctx context.Context, f outbox.Filter, limit int) (int, error) {
			return d.operator.ReplayWith(ctx, f, with(limit, dry))
		}
	}
	r := repair{
		name: "replay", filter: f, dryRun: run(true), act: run(false), still: unchanged, change: d.model.replay,
		choose: func(ctx context.Context, f outbox.Filter, limit int) (*outbox.Selection, error) {
			return d.operator.SelectReplay(ctx, f, with(limit, false))
		},
	}
	state := f.States[0]
	if state == outbox.Published {
		r.matches = d.model.find(f, state)
		slices.SortFunc(r.matches, func(a, b *item) int { return cmp.Compare(a.changed, b.changed) })
	} else {
		r.matches = d.model.find(f, state, outbox.Expired)
		slices.SortStableFunc(r.matches, byDelay)
	}
	if f.Key != "" { // only a key's messages have an order
		r.limit = opts.Limit
	}
	switch {
	case newIDs && state == outbox.Published:
		r.name, r.change = "replay --new-ids", d.model.copy
		r.matches = d.model.copyable(f)
		r.still = func(_, _ *item) bool { return true }
	case newIDs:
		r.name, r.change = "replay --new-ids", d.model.recoverAsCopy
	case state != outbox.Published && opts.Reorder:
		r.name, r.change, r.checkOrder = "replay --reorder", d.model.undo, d.checkOvertaken
	case state != outbox.Published:
		all := r.matches
		r.matches, r.change = slices.DeleteFunc(slices.Clone(all), d.model.overtaken), d.model.undo
		r.still = func(now, then *item) bool { return unchanged(now, then) && !d.model.overtaken(now) }
		r.checkOrder = func(got outbox.Order, _ []*item) { d.checkOvertaken(got, all) }
	}
	return r
}

// count checks a repair's dry run, and returns the messages that it has counted.
func (d *drill) count(r repair) []*item {
	if r.limit > 0 {
		r.matches = r.matches[:min(r.limit, len(r.matches))]
	}
	d.log("%s %v --limit %d (%d messages)", r.name, r.filter, r.limit, len(r.matches))
	if r.dryRun == nil {
		return r.matches
	}
	n, err := r.dryRun(d.ctx, r.filter, r.limit)
	d.must(err, "count for the %s", r.name)
	d.same("the dry run of the "+r.name, n, len(r.matches))
	return r.matches
}

// selection makes and checks a repair's selection. The caller must close it.
func (d *drill) selection(r repair, selected []*item) *outbox.Selection {
	s, err := r.choose(d.ctx, r.filter, r.limit)
	d.must(err, "select for the %s", r.name)
	d.same("the selection of the "+r.name, s.Len(), len(selected))
	if r.checkOrder != nil {
		r.checkOrder(s.Order(), selected)
	}
	return s
}

// atOnce runs a repair right after its dry run, in one call if there is one.
func (d *drill) atOnce(r repair) {
	selected := d.count(r)
	var s *outbox.Selection
	if r.checkOrder != nil {
		s = d.selection(r, selected)
		defer s.Close()
	}
	if r.act == nil {
		operator := d.operatorOf(d.operator)
		r.act = func(ctx context.Context, _ outbox.Filter, _ int) (int, error) { return operator.Apply(ctx, s) }
	}
	d.predict(func() {
		for _, it := range selected {
			r.change(it)
		}
	})
	n, err := r.act(d.ctx, r.filter, r.limit)
	d.must(err, "%s", r.name)
	d.same("the result of the "+r.name, n, len(selected))
	d.agree()
}

// confirmed selects a repair's messages, calls meanwhile, and applies the selection while a producer writes.
func (d *drill) confirmed(r repair, meanwhile func()) {
	selected := d.count(r)
	s := d.selection(r, selected)
	defer s.Close()
	then := make(map[*item]*item)
	for _, it := range selected {
		then[it] = new(*it)
	}

	d.pass(0) // the database's clock must tell what follows from what was selected
	meanwhile()

	d.log("apply the %s", r.name)
	selected = slices.DeleteFunc(selected, func(it *item) bool { return !r.still(it, then[it]) })
	fresh := d.newKey()
	d.predict(func() {
		for _, it := range selected {
			r.change(it)
		}
		d.add(fresh)
	})
	written := make(chan error, 1)
	go func() { written <- commitTo(d.ctx, d.producer, fresh...) }()
	n, err := d.operatorOf(d.operator).Apply(d.ctx, s)
	d.must(<-written, "enqueue during the %s", r.name)
	d.must(err, "apply the %s", r.name)
	d.same("the result of a confirmed "+r.name, n, len(selected))
	d.agree()
}
