package relay

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay/internal/class"
	"github.com/outbox-suite/outbox/relay/internal/floors"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// After a read that may have skipped thousands of rows, the lane waits skipFactor times the read's duration.
const skipFactor = 4

// reader is the state of a hold's reads.
type reader struct {
	ready, due source
	unread     bool      // no read has begun
	reading    bool      // a read is under way
	scheduled  bool      // a scheduled message may be due
	urgent     bool      // the last read was for a backlog or for due messages, so its settle does not wait
	trickle    bool      // the lane has little traffic, so it can be read in a round
	passing    bool      // a read may have skipped rows because their keys were in the window
	starved    bool      // the last read of ready messages skipped keys, and found no others
	lastRead   time.Time // when rows last arrived
	readyAt    time.Time // the earliest time for the next read of ready messages
	staleAt    time.Time // when a lane with a backlog may next read past its slow calls
	reserved   window.Load
	rows       []dialect.Row // buffers, for the next read into an empty window
	items      []window.Item
	// last is the highest seq read. The floor may rise to it once the window is empty.
	last int64
	mark floors.Mark
}

// source is the read state of a lane's ready messages, or of its due messages.
type source struct {
	wanted    bool // there may be messages to read
	more      bool // the last read reached its limit
	inherited bool // the lane's last owner may have crashed on a message that the next read returns
}

// read starts a read in each lane that may have messages and has room for them. Lanes with little
// traffic share one read.
func (d *driver) read() {
	var round, alone []*hold
	share := d.share()
	free := d.relay.budget
	for _, h := range d.holds {
		free = free.Minus(h.window.Load).Minus(h.reserved)
	}
	for _, h := range d.holds {
		if !h.leased || h.closed || h.reading || !h.doubted.IsZero() || !d.wantsReady(h) && !d.wantsDue(h) || !d.reachedOrWake(h.lane.backoffUntil) || !d.mayRead(h) {
			continue
		}
		before := h.window.Load
		room := d.makeRoom(h, share)
		free = free.Plus(before.Minus(h.window.Load))
		switch {
		case !room:
			h.ready.more = h.ready.more || h.ready.wanted
			h.due.more = h.due.more || h.due.wanted
		case !h.trickle || d.wantsDue(h):
			alone = append(alone, h)
		case d.reachedOrWake(d.roundAt):
			round = append(round, h)
		}
	}
	n := int(max(0, min(int64(len(round)), int64(free.Rows), free.Bytes)))
	d.outOfBudget = n < len(round)
	if n > 0 {
		each := d.relay.fitting(d.relay.batch.Part(4)).AtMost(window.Load{Rows: free.Rows / n, Bytes: free.Bytes / int64(n)})
		free = free.Minus(window.Load{Rows: n * each.Rows, Bytes: int64(n) * each.Bytes})
		d.readRound(round[:n], each)
	}
	for _, h := range alone {
		want := share.Minus(h.window.Load)
		if half := want.Part(2); half.AtMost(free) != half {
			d.outOfBudget = true
			continue
		}
		h.reading = true
		h.reserved = d.relay.fitting(want.AtMost(free))
		free = free.Minus(h.reserved)
		// Due and ready messages take turns.
		h.lane.dueLast = d.wantsDue(h) && (!h.lane.dueLast || !d.wantsReady(h))
		if h.lane.dueLast {
			d.readDue(h)
		} else {
			d.readReady(h)
		}
	}
	// A read under way may give its part of the budget back.
	d.outOfBudget = d.outOfBudget && !slices.ContainsFunc(d.holds, func(h *hold) bool { return h.reading })
	if d.outOfBudget {
		d.reclaim(share.Part(2))
	}
}

func (d *driver) wantsReady(h *hold) bool { return h.ready.wanted && d.reachedOrWake(h.readyAt) }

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
	s.wanted = false
	h.unread = false
	h.urgent = h.ready.more || s == &h.due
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
	limit := r.limit()
	full := false
	limit.Server = r.mark.Server
	h.passing = len(limit.Except) > 0
	d.query(h.publishing, "read ready", func(ctx context.Context) error {
		rows, err := relay.store.Ready(ctx, relay.db, h.lease.Lane, r.mark.Of(h.lease.Lane), limit)
		full = r.fetched(rows, limit)
		return cmp.Or(relay.shrink(ctx, r.rows, err), relay.readDeadlines(ctx, r.items))
	}, func(err error) {
		h.starved = d.add(r, &h.ready, full, err) == 0 && len(limit.Except) > 0
		if h.starved {
			h.readyAt = d.now.Add(min(skipFactor*d.now.Sub(r.began), maxShortWait))
		}
		h.trickle = relay.rounder != nil && err == nil && !h.ready.more && len(limit.Except) == 0 && h.lane.pins.none()
	})
}

// readRound reads several lanes with one statement.
func (d *driver) readRound(holds []*hold, each window.Load) {
	relay := d.relay
	mark := d.relay.floors.ForRead()
	began := d.now
	round := dialect.Round{Floors: mark.Floors, Rows: each.Rows, Bytes: each.Bytes}
	readings := make(map[int]*reading, len(holds))
	for _, h := range holds {
		h.reading = true
		h.reserved = each
		h.passing = false
		h.starved = false
		readings[h.lease.Lane] = d.begin(h, &h.ready, mark)
		round.Lanes = append(round.Lanes, h.lease.Lane)
		round.Skip = h.window.AppendReady(round.Skip)
	}
	var more []int
	d.roundAt = began.Add(maxShortWait) // the next round waits for this one, but at most this long
	d.query(d.stop, "read ready", func(ctx context.Context) (err error) {
		var rows []dialect.Row
		rows, more, err = relay.rounder.ReadRound(ctx, relay.db, round)
		for i := range rows {
			r := readings[rows[i].Lane]
			r.items = appendItems(r.items, rows[i:i+1])
			if err == nil {
				err = relay.readDeadlines(ctx, r.items[len(r.items)-1:])
			}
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

// add puts the result of a read into the window, and returns the number of new messages.
func (d *driver) add(r *reading, s *source, full bool, err error) int {
	h := r.hold
	most := r.hold.reserved
	h.reading = false
	h.reserved = window.Load{}
	s.more = false
	switch {
	case h.closed:
		return 0
	case errors.Is(err, errTooLarge), err == nil && !d.relay.floors.Valid(r.mark, h.lease.Lane):
		// The read does not count. If it was the lane's first, the lane must not look empty until the next begins.
		s.wanted = true
		h.unread = h.lastRead.IsZero()
		return 0
	case err != nil:
		d.backOff(h, maxBackoff)
		h.active = time.Time{}
		return 0
	case full:
		d.relay.size.Fit(r.rows)
	}
	items, further := h.lane.pins.skip(d.now, r.items, r.known)
	if len(items) < len(r.items) && len(r.known.Keys) > 0 {
		h.passing = true
		if h.window.Load.Rows == 0 {
			s.wanted = true // the keys were settled during the read, so no later settle asks for their skipped rows
		}
	}
	var sum window.Load
	for i := range items {
		it := &items[i]
		if !sum.Below(most) { // fewer rows were skipped than expected, so drop the excess
			items = items[:i]
			full = true
			further = true
			break
		}
		sum = sum.Plus(it.Load())
		it.Flow = d.classOf(&it.Row).Flow(it.Parked())
		it.Due = r.began.Add(-it.Row.Overdue)
		it.Gate = d.relay.gates.Of(it.Row.Topic, it.Row.Type)
		_, it.Unwanted = r.hidden[it.TopicType()]
		d.watch(h, it)
		d.beginTrail(h, it.Flow.Class)
		if it.Flow.Class.Rules == nil && h.lane.pins.published(&it.Row) { // for a handler, only the inbox can tell
			it.Outcome = window.Accepted
		}
	}
	s.more = full && further
	s.inherited = false
	s.wanted = s.wanted || s.more
	if len(items) == 0 {
		return 0
	}
	if r.known.Empty() {
		h.items = r.items
		if s == &h.ready {
			h.last = items[len(items)-1].Row.Seq
			h.mark = r.mark
		}
	}
	h.window.Add(items)
	h.lane.failures = 0
	h.active = d.now
	h.lastRead = d.now
	h.staleAt = d.now.Add(callWait)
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
