package sqlstore

import (
	"database/sql"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
)

// RaiseRevisions raises the revision of each run's key, on an engine that first creates a key's row
// and then updates it. If any run specifies its first revision, RaiseRevisions first calls last to
// lock and read all the rows, so a refusal leaves them unchanged.
func RaiseRevisions(runs []dialect.Run, create, raise func(*dialect.Run) error, last func(*dialect.Run) (int64, error)) (*dialect.Refusal, error) {
	given := slices.ContainsFunc(runs, func(r dialect.Run) bool { return r.First > 0 })
	for i := range runs {
		run := &runs[i]
		if err := create(run); err != nil {
			return nil, err
		}
		if !given {
			if err := raise(run); err != nil {
				return nil, err
			}
			continue
		}
		n, err := last(run)
		if err != nil {
			return nil, err
		}
		if run.First > 0 && run.First != n+1 {
			return &dialect.Refusal{Run: i, Last: sql.Null[int64]{V: n, Valid: true}}, nil
		}
	}
	for i := 0; given && i < len(runs); i++ {
		if err := raise(&runs[i]); err != nil {
			return nil, err
		}
	}
	return nil, nil
}
