package sqlstore

import (
	"cmp"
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

// Places returns each ref's Place, the number that locates its row in a table.
func Places(refs []dialect.Ref) []int64 {
	places := make([]int64, len(refs))
	for i := range refs {
		places[i] = refs[i].Place
	}
	return places
}

// ByPlace returns a sorted copy of rows.
func ByPlace(rows []dialect.Ref) []dialect.Ref {
	rows = slices.Clone(rows)
	slices.SortFunc(rows, func(a, b dialect.Ref) int { return cmp.Compare(a.Place, b.Place) })
	return rows
}

// OnlyPublished returns a settlement's rows, sorted by place, if all of them were ready and are
// published. Otherwise it returns nil.
func OnlyPublished(s dialect.Settlement) []dialect.Ref {
	if len(s.PublishedParked)+len(s.Hold)+len(s.Failed)+len(s.FailedParked)+len(s.Expired)+len(s.ExpiredParked) > 0 {
		return nil
	}
	return ByPlace(s.Published)
}

// Parks reports whether a settlement adds a parked row or makes one a head. Only then can a key's head need demoting.
func Parks(t dialect.Settlement) bool { return len(t.Failed)+len(t.FailedParked)+len(t.Hold) > 0 }

// DeadFilter selects the dead rows that have the ids of rows.
func DeadFilter(rows []dialect.Ref) dialect.Filter {
	f := dialect.Filter{States: []string{dialect.Dead}}
	for _, r := range rows {
		f.IDs = append(f.IDs, r.ID)
	}
	return f
}
