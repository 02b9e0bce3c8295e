package sqlstore

import (
	"cmp"
	"database/sql"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
)

// Refs returns the rows that failures refer to.
func Refs(failures []dialect.Failure) []dialect.Ref {
	refs := make([]dialect.Ref, len(failures))
	for i := range failures {
		refs[i] = failures[i].Ref
	}
	return refs
}

// Places returns the place of each ref.
func Places(refs []dialect.Ref) []int64 {
	places := make([]int64, len(refs))
	for i := range refs {
		places[i] = refs[i].Place
	}
	return places
}

// A Chosen is a parked row that an operator's filter selected.
type Chosen struct {
	dialect.Ref
	Key    sql.Null[int64]
	Placed bool // it has a seq
	Dead   bool
}

// PlanRequeue sorts rows into four groups that each need their own statement: not dead,
// dead without a seq, dead without a key, and dead with a key. It also returns the keys
// of the last group, whose heads may change.
func PlanRequeue(rows []Chosen) (groups [4][]dialect.Ref, keys []int64) {
	var waiting, unplaced, keyless, keyed []dialect.Ref
	for _, r := range rows {
		switch {
		case !r.Dead:
			waiting = append(waiting, r.Ref)
		case !r.Placed:
			unplaced = append(unplaced, r.Ref)
		case !r.Key.Valid:
			keyless = append(keyless, r.Ref)
		default:
			keyed = append(keyed, r.Ref)
			keys = append(keys, r.Key.V)
		}
	}
	return [4][]dialect.Ref{waiting, unplaced, keyless, keyed}, keys
}

// PlanDiscard returns the rows to remove and the keys whose heads may change.
func PlanDiscard(rows []Chosen) (refs []dialect.Ref, keys []int64) {
	for _, r := range rows {
		refs = append(refs, r.Ref)
		if r.Key.Valid {
			keys = append(keys, r.Key.V)
		}
	}
	return refs, keys
}

// ByPlace returns a sorted copy of rows.
func ByPlace(rows []dialect.Ref) []dialect.Ref {
	rows = slices.Clone(rows)
	slices.SortFunc(rows, func(a, b dialect.Ref) int { return cmp.Compare(a.Place, b.Place) })
	return rows
}

// OnlyPublished returns the rows, sorted by place, if a settlement has only published ready
// ones. Otherwise it returns nil.
func OnlyPublished(s dialect.Settlement) []dialect.Ref {
	if len(s.PublishedParked)+len(s.Hold)+len(s.Failed)+len(s.FailedParked) > 0 {
		return nil
	}
	return ByPlace(s.Published)
}
