package relay

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/relay/internal/class"
	"github.com/outbox-suite/outbox/relay/internal/floors"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// After a read that may have skipped thousands of rows, the lane waits readShare times the read's duration.
const readShare = 4

// read starts a read in each lane that may have messages and has room for them. Lanes with little
// traffic share one read.
func (d *driver) read() {
	var round, alone []*hold
	share, free := d.share(), d.relay.budget
	for _, h := range d.holds {
		free = free.Minus(h.window.Load).Minus(h.reserved)
	}
	for _, h := range d.holds {
		if !h.leased || h.closed || h.reading || !d.wantsReady(h) && !d.wantsDue(h) || !d.reached(h.lane.rest) || !d.mayRead(h) {
			continue
		}
		before := h.window.Load
		room := d.makeRoom(h, share)
		switch free = free.Plus(before.Minus(h.window.Load)); {
		case !room:
			h.ready.more, h.due.more = h.ready.more || h.ready.wanted, h.due.more || h.due.wanted
		case !h.trickle || d.wantsDue(h):
			alone = append(alone, h)
		case d.reached(d.roundAt):
			round = append(round, h)
		}
	}
	n := int(max(0, min(int64(len(round)), int64(free.Rows), free.Bytes)))
	if d.short = n < len(round); n > 0 {
		each := d.relay.fitting(d.relay.batch.Part(4)).AtMost(window.Load{Rows: free.Rows / n, Bytes: free.Bytes / int64(n)})
		free = free.Minus(window.Load{Rows: n * each.Rows, Bytes: int64(n) * each.Bytes})
		d.readRound(round[:n], each)
	}
	for _, h := range alone {
		want := share.Minus(h.window.Load)
		if half := want.Part(2); half.AtMost(free) != half {
			d.short = true
			continue
		}
		h.reading, h.reserved = true, d.relay.fitting(want.AtMost(free))
		free = free.Minus(h.reserved)
		// Due and ready messages take turns.
		if h.lane.dueLast = d.wantsDue(h) && (!h.lane.dueLast || !d.wantsReady(h)); h.lane.dueLast {
			d.readDue(h)
		} else {
			d.readReady(h)
		}
	}
	// A read under way may give its part of the budget back.
	if d.short = d.short && !slices.ContainsFunc(d.holds, func(h *hold) bool { return h.reading }); d.short {
		d.reclaim(share.Part(2))
	}
}

func (d *driver) wantsReady(h *hold) bool { return h.ready.wanted && d.reached(h.readyAt) }

// wantsDue reports whether to read due messages. It is false while earlier retries are about to get a publish call.
func (d *driver) wantsDue(h *hold) bool {
	return h.due.wanted && d.reached(h.lane.dueAt) && !slices.ContainsFunc(h.window.Queues(), func(q *window.Queue) bool {
		return q.Kind == window.Retry && q.Len() > 0 && !q.Flow.Stuck(d.now)
	})
}

// share returns the most that a window may hold. All windows together hold one batch per worker.
// That bounds memory, and the duplicates after a crash.
func (d *driver) share() window.Load {
	lanes := 0
	for _, h := range d.holds {
		if h.window.Waiting > 0 || !h.turn.behind.IsZero() {
			lanes++
		}
	}
	return d.relay.batch.AtMost(d.relay.budget.Part(max(1, lanes)))
}

// makeRoom reports whether the lane may read now. A lane with a backlog normally waits until its window is empty. If
// calls are slow, makeRoom drops the messages that wait behind them from the window, so that other keys can be read.
func (d *driver) makeRoom(h *hold, share window.Load) bool {
	w, half := &h.window, share.Part(2)
	if w.Load.Rows == 0 || !h.ready.more && !h.due.more && w.Load.Below(half) {
		return true
	}
	if w.Waiting == 0 || !d.stale(h) {
		return false
	}
	if w.Flowing() && !w.Load.Below(share.Part(4)) && d.now.Sub(h.lastRead) < patienceMost {
		return false
	}
	if slices.ContainsFunc(w.Queues(), func(q *window.Queue) bool { return q.Kind == window.Ready && q.Len() > 0 }) {
		return w.Load.Below(half)
	}
	d.trim(h, half, window.Retry, window.Suspect)
	return w.Load.Below(half) || w.Load.Rows == w.Waiting && w.Load.Below(share)
}

// stale reports whether a lane has waited too long for its calls. After returning true, it returns false for patience.
func (d *driver) stale(h *hold) bool {
	if !d.reached(h.staleAt) {
		return false
	}
	h.staleAt = d.now.Add(patience)
	return !d.reached(h.staleAt)
}

// reclaim trims the windows of lanes with slow calls, so that other lanes have room to read.
func (d *driver) reclaim(most window.Load) {
	for _, h := range d.holds {
		if h.window.Waiting > 0 && d.reached(h.lastRead.Add(patience)) && d.trim(h, most, window.Ready, window.Retry, window.Suspect) {
			d.wake = d.now
		}
	}
}

func (d *driver) trim(h *hold, most window.Load, kinds ...window.Kind) bool {
	if h.window.Load.Below(most) {
		return false
	}
	h.window.Trim(most, kinds...)
	return h.prune()
}

// reading is a read of one lane.
type reading struct {
	hold   *hold
	began  time.Time
	known  window.Known
	mark   floors.Mark
	items  []window.Item
	hidden map[dialect.TopicType]hiding // the classes that the read should skip
	rows   int                          // the number of new rows that the budget allows
}

// begin notes the state before a read.
func (d *driver) begin(h *hold, s *source, mark floors.Mark) *reading {
	s.wanted, h.unread, h.urgent = false, false, h.ready.more || s == &h.due
	r := &reading{hold: h, began: d.now, known: h.window.Known(s == &h.due), mark: mark, rows: h.reserved.Rows}
	if r.known.Empty() {
		r.items = h.items[:0]
	}
	return r
}

// limit returns the read's limit, enlarged by the known and pinned rows that the read will skip.
func (r *reading) limit() dialect.Limit {
	most := r.hold.reserved.Plus(r.hold.lane.pins.allowance(r.known))
	return dialect.Limit{Rows: most.Rows, Bytes: most.Bytes, Room: r.hold.rows[:0], Except: slices.Collect(maps.Keys(r.known.Keys))}
}

// fetched takes the rows of a read, and reports whether they reached its limit.
func (r *reading) fetched(rows []dialect.Row, limit dialect.Limit) (full bool) {
	r.items = appendItems(r.items, rows)
	full = !window.Of(rows).Below(window.Load{Rows: limit.Rows, Bytes: limit.Bytes})
	clear(rows)
	r.hold.rows = rows
	return full
}

// readReady reads a lane's ready messages. It starts at the lane's floor, not after the last row seen.
// Otherwise it could miss a late commit and publish a newer message of that key first.
func (d *driver) readReady(h *hold) {
	relay := d.relay
	if h.ready.more {
		d.readHorizon(true)
	}
	r := d.begin(h, &h.ready, relay.floors.ForRead())
	limit, full := r.limit(), false
	limit.Server, h.passing = r.mark.Server, len(limit.Except) > 0
	d.query(h.publishing, "read ready", func(ctx context.Context) error {
		rows, err := relay.store.Ready(ctx, relay.db, h.lease.Lane, r.mark.Of(h.lease.Lane), limit)
		full = r.fetched(rows, limit)
		return relay.shrink(ctx, r.rows, err)
	}, func(err error) {
		if d.add(r, &h.ready, full, err) == 0 && len(limit.Except) > 0 {
			h.readyAt = d.now.Add(min(readShare*d.now.Sub(r.began), patienceMost))
		}
		h.trickle = relay.rounder != nil && err == nil && !h.ready.more && len(limit.Except) == 0 && h.lane.pins.none()
	})
}

// readRound reads several lanes with one statement.
func (d *driver) readRound(holds []*hold, each window.Load) {
	relay, mark, began := d.relay, d.relay.floors.ForRead(), d.now
	round := dialect.Round{Floors: mark.Floors, Rows: each.Rows, Bytes: each.Bytes}
	readings := make(map[int]*reading, len(holds))
	for _, h := range holds {
		h.reading, h.reserved, h.passing = true, each, false
		readings[h.lease.Lane] = d.begin(h, &h.ready, mark)
		round.Lanes, round.Skip = append(round.Lanes, h.lease.Lane), h.window.AppendReady(round.Skip)
	}
	var more []int
	d.roundAt = began.Add(patienceMost) // the next round waits for this one, but at most this long
	d.query(d.stop, "read ready", func(ctx context.Context) (err error) {
		var rows []dialect.Row
		rows, more, err = relay.rounder.ReadRound(ctx, relay.db, round)
		for i := range rows {
			r := readings[rows[i].Lane]
			r.items = appendItems(r.items, rows[i:i+1])
		}
		return relay.shrink(ctx, len(holds)*each.Rows, err)
	}, func(err error) {
		d.roundAt = d.now
		for _, h := range holds {
			r := readings[h.lease.Lane]
			if err != nil {
				r.items = nil
			}
			// After an error, or if the lane has more rows, the lane's next read is on its own.
			h.trickle = err == nil && !slices.Contains(more, h.lease.Lane)
			d.add(r, &h.ready, false, nil)
			h.ready.wanted = h.ready.wanted || !h.trickle
		}
	})
}

// readDue moves due scheduled messages to the ready table, and reads due retries.
func (d *driver) readDue(h *hold) {
	relay, r := d.relay, d.begin(h, &h.due, floors.Mark{})
	limit, scheduled := r.limit(), h.scheduled
	h.scheduled = false
	d.skipHidden(r, &limit)
	moved, held, full, more := 0, true, false, false
	d.query(h.publishing, "read due", func(ctx context.Context) error {
		if scheduled {
			if moved, held, more = relay.surface(ctx, h.lease); !held {
				return nil
			}
		}
		rows, err := relay.store.Due(ctx, relay.db, h.lease.Lane, limit)
		full = r.fetched(rows, limit)
		return relay.shrink(ctx, r.rows, err)
	}, func(err error) {
		if !held {
			d.lose(h)
		}
		l, took := h.lane, d.searchTime(r.began)
		switch added := d.add(r, &h.due, full, err); {
		case added+moved == 0:
			l.misses++
			l.dueAt = d.now.Add(max(backoff.Ceiling(l.misses, d.cfg.PollMin, d.cfg.PollMax)/2, searchShare*took))
		case len(r.hidden) > 0:
			l.misses, l.dueAt = 0, d.now.Add(readShare*took)
		default:
			l.misses = 0
		}
		if moved > 0 || len(r.hidden) > 0 {
			h.active = d.now
		}
		h.ready.wanted = h.ready.wanted || moved > 0
		if more {
			h.scheduled, h.due.wanted, h.due.more = true, true, true
		}
	})
}

// skipHidden makes a read of due messages leave out the classes that are hidden in its lane.
func (d *driver) skipHidden(r *reading, limit *dialect.Limit) {
	hidden := r.hold.lane.hidden
	maps.DeleteFunc(hidden, func(_ dialect.TopicType, h hiding) bool {
		return !d.now.Before(h.until) || !h.flow.Class.Paused(d.now) && !h.flow.Stuck(d.now)
	})
	r.hidden = maps.Clone(hidden)
	for _, what := range slices.SortedFunc(maps.Keys(hidden), func(a, b dialect.TopicType) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Type, b.Type))
	}) {
		switch d.noteTrouble(r.hold, hidden[what].flow.Class); {
		case len(limit.Paused)+len(limit.PausedTypes) == dialect.MaxPaused:
		case what.Type == "":
			limit.Paused = append(limit.Paused, what.Topic)
		default:
			limit.PausedTypes = append(limit.PausedTypes, what)
		}
	}
}

// surface moves due scheduled messages to the ready table. It only reports an error, such as a
// lock timeout, so that the lane continues with its other messages.
func (r *Relay) surface(ctx context.Context, lease dialect.Lease) (moved int, held, more bool) {
	err := r.surfaces.Do(ctx, r.store, r.cfg.Batch, func(limit int) (err error) {
		moved, held, err = r.store.Surface(ctx, r.db, lease, limit)
		more = moved == limit
		return err
	})
	if err != nil {
		r.erred(ctx, "surface", err)
		return 0, true, false
	}
	if moved > 0 {
		r.observe(Surfaced{Lane: lease.Lane, Messages: moved})
	}
	return moved, held, more
}

// add puts the result of a read into the window, and returns the number of new messages.
func (d *driver) add(r *reading, s *source, full bool, err error) int {
	h, most := r.hold, r.hold.reserved
	h.reading, h.reserved, s.more = false, window.Load{}, false
	switch {
	case h.closed:
		return 0
	case errors.Is(err, errTooLarge):
		s.wanted = true
		return 0
	case err != nil:
		d.restLane(h, restMost)
		h.active = time.Time{}
		return 0
	case !d.relay.floors.Valid(r.mark, h.lease.Lane):
		s.wanted = true
		return 0
	case full:
		d.relay.size.Fit(r.rows)
	}
	items, further := h.lane.pins.skip(d.now, r.items, r.known)
	h.passing = h.passing || len(items) < len(r.items) && len(r.known.Keys) > 0
	var sum window.Load
	for i := range items {
		it := &items[i]
		if !sum.Below(most) { // fewer rows were skipped than expected, so drop the excess
			items, full, further = items[:i], true, true
			break
		}
		sum = sum.Plus(it.Load())
		it.Flow, it.Due = d.classOf(&it.Row).Flow(it.Parked()), r.began.Add(-it.Row.Overdue)
		_, it.Unwanted = r.hidden[it.TopicType()]
		if d.watch(h, it); h.lane.pins.published(&it.Row) {
			it.Outcome = window.Accepted
		}
	}
	h.inherited.ready, h.inherited.due = h.inherited.ready && s != &h.ready, h.inherited.due && s != &h.due
	s.more = full && further
	if s.wanted = s.wanted || s.more; len(items) == 0 {
		return 0
	}
	if r.known.Empty() {
		h.items = r.items
		if s == &h.ready {
			h.last, h.mark = items[len(items)-1].Row.Seq, r.mark
		}
	}
	h.window.Add(items)
	h.lane.failures, h.active, h.lastRead, h.staleAt = 0, d.now, d.now, d.now.Add(patience)
	return len(items)
}

// classOf returns the class of a row.
func (d *driver) classOf(row *dialect.Row) *class.Class {
	var named Class
	if d.relay.classifier != nil {
		named = d.relay.classifier.Classify(row.Topic, row.Type)
	}
	return d.relay.classes.Of(d.now, row.Topic, class.Traits(named))
}
