package sqlstore

import (
	"database/sql"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
)

// mostRuns is the most runs that a function of [Revisions] gets at once.
const mostRuns = 1000

// Revisions counts keys' messages in one transaction, on an engine that first creates a key's row and then updates it.
type Revisions struct {
	Tx dialect.Tx
	// Create creates the missing rows, in order. It locks no others.
	Create func(runs []dialect.Run) error
	// Add locks the rows in order, and adds a number to each.
	Add func(runs []dialect.Run, numbers []int64) error
	// Read reads rows that Add has locked.
	Read func(q Querier, runs []dialect.Run) ([]KeyRevision, error)
	// Last locks and reads one row.
	Last func(run *dialect.Run) (int64, error)
}

// Raise raises the revision of each run's key. If any run specifies its first revision, Raise first
// locks and reads all the rows, so a refusal leaves them unchanged.
//
// It creates all rows before it locks one that exists. So a producer that waits for a new row has only earlier new ones,
// and a producer that has an existing row waits only for later existing ones.
func (r Revisions) Raise(runs []dialect.Run) (*dialect.Refusal, error) {
	for part := range slices.Chunk(runs, mostRuns) {
		if err := r.Create(part); err != nil {
			return nil, err
		}
	}
	if AnyGiven(runs) {
		last, err := r.lock(runs)
		if err != nil {
			return nil, err
		}
		if refusal := Refuse(runs, last); refusal != nil {
			return refusal, nil
		}
	}
	for part := range slices.Chunk(runs, mostRuns) {
		numbers := make([]int64, len(part))
		for i := range part {
			numbers[i] = int64(len(part[i].Messages))
		}
		if err := r.Add(part, numbers); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// lock locks the rows in order, which a query for several would not promise. It returns the keys' last revisions.
func (r Revisions) lock(runs []dialect.Run) (last map[string]int64, err error) {
	last = make(map[string]int64, len(runs))
	q, reads := r.Tx.(Querier)
	if !reads || len(runs) == 1 {
		for i := 0; i < len(runs) && err == nil; i++ {
			last[runs[i].Key], err = r.Last(&runs[i])
		}
		return last, err
	}
	for part := range slices.Chunk(runs, mostRuns) {
		if err := r.Add(part, make([]int64, len(part))); err != nil {
			return nil, err
		}
		rows, err := r.Read(q, part)
		if err != nil {
			return nil, err
		}
		for _, row := range rows {
			last[string(row.Key)] = row.Revision
		}
	}
	return last, nil
}

// A KeyRevision is a key's row in the table of revisions.
type KeyRevision struct {
	Key      []byte
	Revision int64
}

// KeyRevisionColumns scans a [KeyRevision].
func KeyRevisionColumns(r *KeyRevision) []any { return []any{&r.Key, &r.Revision} }

// AnyGiven reports whether any run specifies its first revision.
func AnyGiven(runs []dialect.Run) bool {
	return slices.ContainsFunc(runs, func(r dialect.Run) bool { return r.First > 0 })
}

// Refuse returns the refusal of the first run that does not follow its key's last revision, or nil.
func Refuse(runs []dialect.Run, last map[string]int64) *dialect.Refusal {
	for i := range runs {
		if n := last[runs[i].Key]; runs[i].First > 0 && runs[i].First != n+1 {
			return &dialect.Refusal{Run: i, Last: sql.Null[int64]{V: n, Valid: true}}
		}
	}
	return nil
}
