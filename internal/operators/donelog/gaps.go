package donelog

import (
	"slices"
	"sort"

	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
)

// This file is what a [Reader] knows about the numbers that it has passed. It does no I/O.
//
// A settle locks its lane's row before it takes any pos, changes that row, and holds the lock until it ends. So a snapshot
// has a prefix of each lane. Only a lane's owner settles published messages, and its claim has committed by then. Two rules follow:
//
//   - A lane without an owner has no open settle. So none of its rows can appear among the numbers that were taken before.
//   - If a lane's row has changed between two looks, the settle that was open at the first has ended.
//
// A discard needs no owner, and may fill a gap unseen. No subscriber wants it.

// A gap is the numbers after a row, through last, which had no row when they were read.
type gap struct {
	after Place
	last  int64
}

// gaps says which rows were read: those up to top that are in no gap.
type gaps struct {
	top  Place
	open []gap // in order
	// next is the row that the next read follows. It is below top while the reader goes over the gaps again.
	next Place
}

func (g *gaps) position() Place {
	if len(g.open) > 0 {
		return g.open[0].after
	}
	return g.top
}

// from returns the index of the first gap that has a number above pos.
func (g *gaps) from(pos int64) int {
	return sort.Search(len(g.open), func(i int) bool { return g.open[i].last > pos })
}

// above returns the gaps that have a number above pos, except those that the next read covers.
func (g *gaps) above(pos int64) (ranges []sqlrepair.Numbers) {
	for _, gap := range g.open[g.from(min(pos, g.next.Pos)):g.from(g.next.Pos)] {
		ranges = append(ranges, sqlrepair.Numbers{First: gap.after.Pos + 1, Last: gap.last})
	}
	return ranges
}

// goBack makes the next read begin at the gap that has pos.
func (g *gaps) goBack(pos int64) { g.next = g.open[g.from(pos-1)].after }

// take notes the rows that follow next, and returns the wanted ones that were not read before. It reuses the list.
// It closes the gaps up to final, as far as the read has come.
func (g *gaps) take(rows []Row, final int64) []Row {
	var found []gap
	before := g.next
	fresh := rows[:0]
	for i := range rows {
		row := rows[i].Place
		if last := row.Pos - 1; last > max(g.next.Pos, final) {
			found = append(found, gap{g.next, last})
		}
		if rows[i].Wanted && g.isUnread(row.Pos) {
			fresh = append(fresh, rows[i])
		}
		g.next = row
	}
	start, end := g.from(before.Pos), g.from(g.next.Pos)
	if end < len(g.open) && g.open[end].after.Pos < g.next.Pos { // the read has ended inside this gap
		g.open[end].after = g.next
	}
	closed := min(g.from(final), start)
	g.open = slices.Replace(g.open, start, end, found...)[closed:]
	if g.next.Pos > g.top.Pos {
		g.top = g.next
	}
	return fresh
}

func (g *gaps) isUnread(pos int64) bool {
	i := g.from(pos - 1)
	return pos > g.top.Pos || i < len(g.open) && g.open[i].after.Pos < pos
}

// ends says up to which numbers the lanes' settles have ended.
type ends struct {
	owned map[int]laneEnd
	// final is the number up to which no row can appear after the last look.
	final int64
	// due is the number up to which no row has appeared, as far as the last look shows.
	due int64
	// newest is the highest number that is known to have been taken before the last look.
	newest int64
}

// A laneEnd is the state of an owned lane's row, and the final of that lane.
type laneEnd struct{ epoch, until, final int64 }

// look takes the lanes' rows. The numbers up to newest were taken before they were read.
func (e *ends) look(leases []sqlrepair.Lease, newest int64) {
	owned, before := make(map[int]laneEnd), e.newest
	e.final, e.due, e.newest = newest, before, newest
	for _, lease := range leases {
		lane, known := e.owned[lease.Lane]
		same := known && len(lease.Owner) > 0 && lane.epoch == lease.Epoch && lane.until == lease.Until
		if !same {
			if known {
				e.due = min(e.due, lane.final)
			}
			lane = laneEnd{lease.Epoch, lease.Until, before}
		}
		if len(lease.Owner) > 0 {
			owned[lease.Lane] = lane
			e.final = min(e.final, lane.final)
		}
	}
	e.owned = owned
}

// quietThrough returns the number up to which the gaps need no search: no settle has filled them by the last look, and none
// in the lanes of the rows since. So the gaps behind a dead relay's lane cost nothing until that lane changes.
func (e *ends) quietThrough(rows []Row) int64 {
	quiet := e.due
	for i := range rows {
		if lane, owned := e.owned[rows[i].Row.Lane]; owned {
			quiet = min(quiet, lane.final)
		}
	}
	return quiet
}
