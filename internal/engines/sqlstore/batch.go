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
	// Followed reports whether a head's key has held rows.
	Followed bool
}

// A HeldReader returns the first held rows of the heads' keys, at most each per key, in any order. It stops at a key's next blocking row.
type HeldReader func(heads []Due, each int) ([]Due, error)

// maxHeads is the most heads that a [HeldReader] gets at a time.
const maxHeads = 128

// ChooseDue returns the runs of parked rows that fit limit. A run is a row without a key, or a key's heads (its due
// rows) followed by its held rows. Held rows share what the heads leave of the limit, or else reach limit.Depth.
func ChooseDue(heads []Due, limit dialect.Limit, read HeldReader) ([][]Due, error) {
	runs := byKey(heads)
	var followed []Due // the last head of each key whose held rows are not read yet
	for _, run := range runs {
		if last := run[len(run)-1]; last.Followed {
			followed = append(followed, last)
		}
	}
	b := NewBudget(limit)
	share := (limit.Rows - len(heads)) / max(1, len(followed))
	each := max(share, limit.Depth)
	held := make(map[int64][]Due)
	usual := limit.Depth + 1 // the length of a run, to estimate how many more will fit
	for i, run := range runs {
		if !b.Left() {
			return runs[:i], nil
		}
		key := run[0].Key
		isUnread := len(followed) > 0 && followed[0].Key == key
		if isUnread && each > 0 {
			n := min(len(followed), maxHeads, (b.Rows-1)/usual+1)
			rows, err := read(followed[:n], each)
			if err != nil {
				return nil, err
			}
			slices.SortFunc(rows, bySeq)
			for _, row := range rows {
				held[row.Key.V] = append(held[row.Key.V], row)
			}
			followed = followed[n:]
			usual = len(rows)/n + 1
		}
		if key.Valid {
			run = append(run, held[key.V]...)
		}
		runs[i] = b.take(run)
	}
	return runs, nil
}

// take spends the budget on the first rows of a run, and returns those.
func (b *Budget) take(run []Due) []Due {
	for n := range run {
		if !b.Left() {
			return run[:n]
		}
		b.Spend(run[n].Size)
	}
	return run
}

// byKey groups heads by key, and sorts each group by seq. A head without
// a key is a run of its own. A key has several heads only if one is dead, or if an
// operator requeued a message while a newer one was in flight.
func byKey(heads []Due) (runs [][]Due) {
	index := make(map[int64]int, len(heads))
	for _, head := range heads {
		i, seen := index[head.Key.V]
		if seen && head.Key.Valid {
			runs[i] = append(runs[i], head)
			continue
		}
		if head.Key.Valid {
			index[head.Key.V] = len(runs)
		}
		runs = append(runs, []Due{head})
	}
	for _, run := range runs {
		slices.SortFunc(run, bySeq)
	}
	return runs
}

// bySeq orders rows by seq.
func bySeq(a, b Due) int { return cmp.Compare(a.Seq, b.Seq) }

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

// AddShelved fills heads up to the limit with rows of limit.Shelf. The function read returns a shelf's first n rows.
func AddShelved(heads []Due, limit dialect.Limit, read func(shelf, n int) ([]Due, error)) ([]Due, error) {
	limit.Rows -= len(heads)
	if !limit.Shelf.Valid || limit.Rows <= 0 {
		return heads, nil
	}
	shelved, err := DueHeads(limit, func(n int) ([]Due, error) { return read(limit.Shelf.V, n) })
	return append(heads, shelved...), err
}
