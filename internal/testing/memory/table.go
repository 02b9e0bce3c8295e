package memory

import (
	"slices"
	"sort"

	"github.com/outbox-suite/outbox/dialect"
)

// The tables have no indexes. These helpers keep an operation on a large backlog to one cheap scan.

// extract calls take for a lane's rows at the given places, and removes those that it accepts.
func extract(rows *[]Row, lane int, places []int64, take func(*Row) bool) {
	if len(places) == 0 {
		return
	}
	slices.Sort(places)
	var taken []int
	for i := range *rows {
		r := &(*rows)[i]
		place := r.Pos
		if place == 0 {
			place = r.Seq
		}
		if place < places[0] || place > places[len(places)-1] || r.Lane != lane {
			continue
		}
		if _, found := slices.BinarySearch(places, place); found && take(r) {
			taken = append(taken, i)
		}
	}
	*rows = without(*rows, taken)
}

// placesOf returns the places of all given rows.
func placesOf(failed []dialect.Failure, others ...[]dialect.Ref) (places []int64) {
	for i := range failed {
		places = append(places, failed[i].Place)
	}
	for _, ref := range slices.Concat(others...) {
		places = append(places, ref.Place)
	}
	return places
}

// without removes the rows at the ascending indexes. Old rows tend to leave first, so it closes the gaps from the front.
func without(rows []Row, indexes []int) []Row {
	for n, end := range slices.Backward(indexes) {
		start := 0
		if n > 0 {
			start = indexes[n-1] + 1
		}
		copy(rows[start+len(indexes)-n:], rows[start:end])
	}
	return rows[len(indexes):]
}

// keepEarliest inserts r into rows, which are in the order of Due, and keeps the first limit of them.
// r goes behind rows of the same time.
func keepEarliest(rows []*Row, r *Row, limit int) []*Row {
	i := len(rows)
	if i > 0 && rows[i-1].Due.After(r.Due) {
		i = sort.Search(i, func(j int) bool { return rows[j].Due.After(r.Due) })
	}
	if i == limit {
		return rows
	}
	rows = slices.Insert(rows, i, r)
	return rows[:min(limit, len(rows))]
}
