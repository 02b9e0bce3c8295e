package donelog

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// A world is a done table and its lanes. Its relays take one small step at a time, in any order.
type world struct {
	rand    *rand.Rand
	counter int64
	rows    []Row // committed, by pos
	lanes   []sqlrepair.Lease
	open    [][]Row // each lane's open settle
	stuck   int     // a lane that takes no step, or -1
}

func (w *world) step() {
	lane := w.rand.IntN(len(w.lanes))
	lease, open := &w.lanes[lane], &w.open[lane]
	switch n := w.rand.IntN(10); {
	case lane == w.stuck:
	case lease.Owner == nil:
		lease.Owner = []byte("relay")
		lease.Epoch++
	case n < 5:
		w.counter += 1 + w.rand.Int64N(5)/4 // some servers leave numbers out
		row := Row{Place: Place{Pos: w.counter, At: w.counter}, Wanted: true}
		row.Row.Lane = lane
		*open = append(*open, row)
	case len(*open) > 0 && n == 5:
		*open = nil
	case len(*open) > 0:
		w.commit(lane)
	case n < 8:
		lease.Owner = nil
	}
}

func (w *world) commit(lane int) {
	w.rows = append(w.rows, w.open[lane]...)
	slices.SortFunc(w.rows, func(a, b Row) int { return int(a.Pos - b.Pos) })
	w.open[lane] = nil
	w.lanes[lane].Until++
}

// A modelReader takes the steps of a [Reader] in a world, which goes on between the statements.
type modelReader struct {
	gaps
	ends
}

func (r *modelReader) poll(w *world, pass func()) (fresh []Row) {
	var rows []Row
	for _, row := range w.rows {
		if row.Pos > r.next.Pos && len(rows) < 6 {
			rows = append(rows, row)
		}
	}
	pass()
	ranges := r.above(r.quietThrough(rows))
	filled := slices.IndexFunc(w.rows, func(row Row) bool {
		return slices.ContainsFunc(ranges, func(n sqlrepair.Numbers) bool { return n.First <= row.Pos && row.Pos <= n.Last })
	})
	if filled >= 0 {
		r.goBack(w.rows[filled].Pos)
	} else {
		fresh = r.take(rows, r.final)
	}
	pass()
	var newest int64
	if len(w.rows) > 0 {
		newest = w.rows[len(w.rows)-1].Pos
	}
	pass()
	r.look(w.lanes, newest)
	return fresh
}

// TestGaps checks that a reader returns each row once and each lane in order, and that its position never passes an unread row.
func TestGaps(t *testing.T) {
	roll := level.Rand(t)
	for range 100 {
		w := &world{rand: roll, lanes: make([]sqlrepair.Lease, 4), open: make([][]Row, 4), stuck: -1}
		for lane := range w.lanes {
			w.lanes[lane].Lane = lane
		}
		var r modelReader
		read := make(map[int64]bool)
		poll := func(pass func()) {
			for _, row := range r.poll(w, pass) {
				passed := slices.IndexFunc(w.rows, func(o Row) bool { return o.Row.Lane == row.Row.Lane && o.Pos < row.Pos && !read[o.Pos] })
				if read[row.Pos] || passed >= 0 {
					t.Fatalf("row %d came twice, or before an older one of its lane", row.Pos)
				}
				read[row.Pos] = true
			}
			for _, row := range slices.Concat(w.rows, slices.Concat(w.open...)) {
				if row.Pos <= r.position().Pos && !read[row.Pos] {
					t.Fatalf("the position %d has passed row %d", r.position().Pos, row.Pos)
				}
			}
		}
		busy := 1 + roll.IntN(8)
		for range 60 {
			if roll.IntN(15) == 0 {
				w.stuck = roll.IntN(len(w.lanes)+1) - 1
			}
			poll(func() {
				for range roll.IntN(busy + 1) {
					w.step()
				}
			})
		}
		for lane := range w.lanes {
			w.commit(lane)
			w.lanes[lane].Owner = nil
		}
		for range len(w.rows) + 3 {
			poll(func() {})
		}
		if len(read) != len(w.rows) || len(r.open) > 0 {
			t.Fatalf("%d of %d rows were read, and %d gaps are open", len(read), len(w.rows), len(r.open))
		}
	}
}

// TestStuckLaneCostsNoSearch checks that the gaps behind a dead relay's lane are not searched again and again.
func TestStuckLaneCostsNoSearch(t *testing.T) {
	w := &world{lanes: []sqlrepair.Lease{{Lane: 0, Owner: []byte("dead")}, {Lane: 1, Owner: []byte("busy")}}, open: make([][]Row, 2)}
	var r modelReader
	for i := range int64(100) {
		row := Row{Place: Place{Pos: 2 * (i + 1)}, Wanted: true}
		row.Row.Lane = 1
		w.open[1] = []Row{row}
		w.commit(1)
		if fresh := r.poll(w, func() {}); len(fresh) != 1 {
			t.Fatalf("poll %d has returned %d rows, want 1", i, len(fresh))
		}
	}
	if searched := len(r.above(r.quietThrough(w.rows))); len(r.open) != 100 || searched > 2 {
		t.Errorf("%d of %d open gaps are searched, want at most 2 of 100", searched, len(r.open))
	}
}
