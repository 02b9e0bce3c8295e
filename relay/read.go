package relay

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// reader is a turn's state between reads. A round surfaces scheduled messages, reads due
// ones, and then reads ready ones.
type reader struct {
	scheduled, due, ready bool // the table may have such messages
	dueFull, readyFull    bool // the last such read reached its limit
	midRound              bool // ready messages are next
	rounds                int
	seen                  int64 // the highest seq read
	buffer                []dialect.Row

	// The floor may rise to seq last once the window is empty. It is 0 if a row below it
	// may have stayed in the table.
	last  int64
	known bounds

	// Beside slow calls, the turn looks for new messages as the dispatcher would.
	passed   bool // rows of keys in flight may have stayed in the table
	wakesMet int64
	misses   int // reads in a row that found nothing
	nextLook time.Time
	respite  time.Duration // the least wait after such a read
}

// After a read that found nothing, wait at least readShare times its duration: it may have
// passed thousands of rows.
const readShare = 4

func (r *reader) pending() bool { return r.scheduled || r.due || r.ready }
func (r *reader) backlog() bool { return r.dueFull || r.readyFull }

// plan notes what is worth reading after a pass.
func (t *turn) plan(settled bool) {
	t.ready = t.ready || settled && t.passed
	if t.window.empty() {
		t.passed = false
		return
	}
	t.ready = t.heard() || t.ready || t.wakes.Load() != t.wakesMet || !time.Now().Before(t.nextLook)
	if t.seat.due.Swap(false) {
		t.scheduled, t.due = true, true
	}
}

// fill reads until it has added rows to the window, or may not read now.
func (t *turn) fill() (added bool) {
	t.respite = 0
	for !added {
		t.ending = t.ending || t.interrupted()
		want, ok := t.room()
		if !ok {
			return false
		}
		got, ok := t.budget.take(want)
		if !ok {
			if !t.window.empty() {
				return false
			}
			// Other lanes hold the whole budget.
			t.ending = !sleep(t.stop, patience) || time.Now().After(t.end)
			continue
		}
		rows, parked := t.readNext(got)
		t.budget.give(got.minus(totalOf(rows)))
		if added = len(rows) > 0; added {
			t.worked = true
			t.window.add(rows, parked, t.pins)
			clear(rows)
		}
	}
	return true
}

// room returns how much the turn may read now. Beside slow calls it first makes room, and
// asks for a worker if the lane has a backlog.
func (t *turn) room() (want load, ok bool) {
	w := t.window
	switch {
	case w.empty():
	case t.ending || t.closing.Load() || t.sheds():
		t.ending = true
		t.trim(load{}) // the next turn must not wait for a slow key's whole run
	case !t.hasWorker():
		t.trim(t.batch.part(max(4, 2*len(t.seats)/t.cfg.Workers))) // leave half the budget to the workers
	}
	if t.ending || !t.pending() || t.over() {
		return load{}, false
	}
	if w.empty() {
		return t.batch, t.hasWorker()
	}
	if _, spare := w.activity(); !spare || t.probe {
		return load{}, false
	}
	t.trim(t.batch.part(2))
	switch {
	case !w.load.below(t.batch.part(2)):
		return load{}, false
	case t.hasWorker():
		return t.batch.minus(w.load), true
	case !t.backlog():
		return t.batch.part(4), true
	case t.seat.state.CompareAndSwap(aside, asking):
		signal(t.woken)
	}
	return load{}, false
}

func (t *turn) trim(most load) {
	if t.window.trim(most) {
		t.last, t.passed = 0, true
	}
}

// readNext makes the round's next read.
func (t *turn) readNext(most load) (rows []dialect.Row, parked bool) {
	if t.midRound = !t.midRound; !t.midRound {
		t.rounds++
		return t.readReady(most), false
	}
	if t.scheduled {
		n, ok := t.surface()
		t.scheduled, t.ready, t.ending = n == t.cfg.Batch, t.ready || n > 0, !ok
	}
	if !t.due || t.ending {
		return nil, true
	}
	rows, t.dueFull = t.read("due", most, func(ctx context.Context, limit dialect.Limit) ([]dialect.Row, error) {
		return t.store.Due(ctx, t.db, t.lease.Lane, limit)
	})
	t.due = t.dueFull || len(rows) > 0
	return rows, true
}

// readReady starts at the lane's floor, not after the last row seen. Otherwise it could
// miss a late commit and publish a newer message of that key first.
func (t *turn) readReady(most load) (rows []dialect.Row) {
	if !t.ready {
		return nil
	}
	if t.readyFull && t.window.empty() {
		t.follow(t.publishing)
	}
	known, began := t.floors.of(t.lease.Lane), time.Now()
	t.wakesMet = t.wakes.Load()
	t.seat.named.Store(false)
	rows, t.readyFull = t.read("ready", most, func(ctx context.Context, limit dialect.Limit) ([]dialect.Row, error) {
		limit.Server = known.server
		return t.store.Ready(ctx, t.db, t.lease.Lane, known.floor, limit)
	})
	if known.floor > 0 && t.floors.of(t.lease.Lane).forgotten != known.forgotten {
		return nil // after a failover the floor may have been wrong
	}
	t.ready = t.readyFull
	if t.misses++; len(rows) > 0 {
		t.misses, t.seen = 0, max(t.seen, rows[len(rows)-1].Seq)
	} else {
		t.respite = min(readShare*time.Since(began), patienceMost)
	}
	t.nextLook = began.Add(ceiling(t.misses, t.cfg.PollMin, t.cfg.PollMax))
	if t.window.empty() && len(rows) > 0 {
		t.last, t.known = rows[len(rows)-1].Seq, known
	}
	return rows
}

// raiseFloor moves the floor past rows that have all left the table.
func (t *turn) raiseFloor() {
	if !t.ending && len(t.pins.rows) == 0 {
		t.floors.rise(t.lease.Lane, t.last, t.known)
	}
	t.last = 0
}

// read returns rows that are neither in flight nor pinned. full reports that there may be
// more. An error ends the turn.
func (t *turn) read(op string, most load, read func(context.Context, dialect.Limit) ([]dialect.Row, error)) (rows []dialect.Row, full bool) {
	flying := t.window.inFlight()
	t.passed = t.passed || len(flying.keys) > 0
	limit := most.plus(t.pins.allowance(flying))
	ctx, cancel := context.WithTimeout(t.publishing, t.cfg.Lease)
	defer cancel()
	rows, err := read(ctx, dialect.Limit{Rows: limit.rows, Bytes: limit.bytes, Room: t.buffer[:0], Except: slices.Collect(maps.Keys(flying.keys))})
	if err != nil {
		t.ending, t.failed = true, t.publishing.Err() == nil
		t.erred(ctx, "read "+op, err)
		return nil, false
	}
	if cap(rows) > cap(t.buffer) {
		t.buffer = rows
	}
	full = !totalOf(rows).below(limit)
	rows, further := t.pins.skip(rows, flying)
	var sum load
	for i := range rows {
		if !sum.below(most) { // the allowance was not needed
			return slices.Delete(rows, i, len(rows)), true
		}
		sum = sum.plus(loadOf(&rows[i]))
	}
	return rows, full && further
}

// surface moves scheduled messages that are due to their place.
func (t *turn) surface() (moved int, ok bool) {
	ctx, cancel := context.WithTimeout(t.publishing, t.cfg.Lease)
	defer cancel()
	moved, held, err := t.store.Surface(ctx, t.db, t.lease, t.cfg.Batch)
	switch {
	case err != nil && t.classify(err) == dialect.Conflict:
		// An open transaction blocks only these rows. Go on with the others.
		t.observe(Erred{Op: "surface", Err: err})
		return 0, true
	case err != nil:
		t.failed = true
		t.erred(ctx, "surface", err)
		return 0, false
	case !held:
		t.lose(0)
		return 0, false
	}
	if moved > 0 {
		t.worked = true
		t.observe(Surfaced{Lane: t.lease.Lane, Messages: moved})
	}
	return moved, true
}
