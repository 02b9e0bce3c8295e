package sqlstore

import (
	"cmp"
	"database/sql"
	"math"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
)

// A Budget is the number of rows and bytes that a read may still return.
type Budget struct {
	Rows  int
	bytes int64
}

// NewBudget returns the budget that limit allows.
func NewBudget(limit dialect.Limit) *Budget { return &Budget{limit.Rows, MaxBytes(limit)} }

// MaxBytes returns limit.Bytes, or the largest int64 if bytes are unlimited.
func MaxBytes(limit dialect.Limit) int64 {
	if limit.Bytes <= 0 {
		return math.MaxInt64
	}
	return limit.Bytes
}

// Left reports whether the budget allows another row, of any size.
func (b *Budget) Left() bool { return b.Rows > 0 && b.bytes > 0 }

// Spend deducts one row of the given size.
func (b *Budget) Spend(size int64) {
	b.Rows--
	b.bytes -= size
}

// Size returns the bytes that r counts against a budget.
func Size(r *dialect.Row) int64 { return int64(len(r.Headers) + len(r.Payload)) }

// A Due describes a parked row, without its content, for [ChooseDue].
type Due struct {
	dialect.Ref
	Seq  int64
	Key  sql.Null[int64]
	Size int64
	// Blocking tells the engine that held rows may follow. ChooseDue ignores it.
	Blocking bool
}

// ChooseDue returns the runs of parked rows that fit limit. A run is a row without a key, or a key's heads (its due
// rows) followed by its held rows. The function held reads at most n rows that follow head.
func ChooseDue(heads []Due, limit dialect.Limit, held func(head Due, n int) ([]Due, error)) ([][]Due, error) {
	b := NewBudget(limit)
	rest := limit.Rows - len(heads)
	runs, keys := Runs(heads, func(d Due) (sql.Null[int64], int64) { return d.Key, d.Seq })
	for i, run := range runs {
		if !b.Left() {
			return runs[:i], nil
		}
		if head := run[len(run)-1]; head.Key.Valid && rest > 0 {
			// Each key gets an even share. Any unused part goes to the later keys.
			more, err := held(head, max(1, rest/keys))
			if err != nil {
				return nil, err
			}
			run = append(run, more...)
			rest -= len(more)
			keys--
		}
		n := 0
		for ; n < len(run) && b.Left(); n++ {
			b.Spend(run[n].Size)
		}
		runs[i] = run[:n]
	}
	return runs, nil
}

// Runs groups heads by key, sorts each group by seq, and counts the keys. A head without
// a key is a run of its own. A key has several heads only if one is dead, or if an
// operator requeued a message while a newer one was in flight.
func Runs[T any](heads []T, order func(T) (key sql.Null[int64], seq int64)) (runs [][]T, keys int) {
	byKey := make(map[int64]int)
	for _, head := range heads {
		key, _ := order(head)
		if !key.Valid {
			runs = append(runs, []T{head})
			continue
		}
		i, ok := byKey[key.V]
		if !ok {
			i = len(runs)
			byKey[key.V] = i
			runs = append(runs, nil)
		}
		runs[i] = append(runs[i], head)
	}
	for _, run := range runs {
		slices.SortFunc(run, func(a, b T) int {
			_, x := order(a)
			_, y := order(b)
			return cmp.Compare(x, y)
		})
	}
	return runs, len(byKey)
}

// DueRefs returns the rows of all runs, in order.
func DueRefs(runs [][]Due) (refs []dialect.Ref) {
	for _, row := range slices.Concat(runs...) {
		refs = append(refs, row.Ref)
	}
	return refs
}

// SurfacedTwice is the reason recorded for a scheduled message whose id is already in the ready table.
const SurfacedTwice = "a message with this id is ready already"

// Reach returns how many ready rows a read may scan, including the rows of the keys in limit.Except.
func Reach(limit dialect.Limit) int {
	return max(limit.Rows, limit.Rows+dialect.MaxExcepted) // the sum may overflow
}

// DueHeads returns up to limit.Rows due heads whose keys are not in limit.Except. The
// function read returns the first n heads of any key.
func DueHeads(limit dialect.Limit, read func(n int) ([]Due, error)) ([]Due, error) {
	heads, err := read(limit.Rows + len(limit.Except))
	heads = slices.DeleteFunc(heads, func(d Due) bool { return d.Key.Valid && slices.Contains(limit.Except, d.Key.V) })
	return heads[:min(len(heads), limit.Rows)], err
}
