package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Migrate implements [dialect.Schema]. It runs all repairs and missing steps in one
// transaction, which holds the write lock throughout. If there are none, it only reads.
func (s *store) Migrate(ctx context.Context, db dialect.DB) ([]int, error) {
	var needed bool
	err := s.read(ctx, db, func(tx *sql.Tx) error {
		repairs, steps, err := s.plan(ctx, tx)
		needed = len(repairs)+len(steps) > 0
		return err
	})
	if err != nil || !needed {
		return nil, hint(err)
	}
	var applied []int
	err = s.write(ctx, db, func(tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, s.sql.lockSchema); err != nil {
			return err
		}
		repairs, steps, err := s.plan(ctx, tx) // another process may have been faster
		if err != nil {
			return err
		}
		for _, r := range repairs {
			if err := r.run(ctx, tx); err != nil {
				return err
			}
		}
		for _, step := range steps {
			if _, err := tx.ExecContext(ctx, step.SQL); err != nil {
				return fmt.Errorf("schema version %d: %w", step.Version, err)
			}
			applied = append(applied, step.Version)
		}
		_, err = tx.ExecContext(ctx, s.sql.unlockSchema)
		return err
	})
	if err != nil {
		return nil, err
	}
	return applied, nil
}

// plan returns what Migrate has to do.
func (s *store) plan(ctx context.Context, tx *sql.Tx) (repairs []repair, steps []dialect.Step, err error) {
	st, err := s.standing(ctx, tx)
	if err != nil {
		return nil, nil, err
	}
	if err := s.check(st); err != nil {
		return nil, nil, err
	}
	if len(st.takenLater) > 0 {
		return nil, nil, errors.New(sqlstore.NotOurs(st.takenLater...))
	}
	if st.version > 0 {
		repairs, err = s.repairs(ctx, tx, st, allRows)
	}
	steps = s.Steps()
	if st.hasID { // an older program restored the row of meta, and SQLite cannot add a column twice
		steps[sqlstore.Identified-1].SQL = s.sql.restoreID + "; " + s.sql.recordID
	}
	return repairs, steps[min(st.version, sqlstore.Newest):], err
}

// check returns an error if the schema cannot be used or migrated.
func (s *store) check(st standing) error {
	switch {
	case st.serves > sqlstore.Newest:
		return fmt.Errorf("the schema of %q has version %d and this library knows %d: use a newer library",
			s.tables.Prefix, st.version, sqlstore.Newest)
	case st.version > 0 && st.lanes != s.tables.Lanes:
		return &dialect.LanesError{Schema: st.lanes, Set: s.tables.Lanes}
	case len(st.hidden) > 0:
		return fmt.Errorf("temporary table %s hides the outbox's own, and loses its rows with the connection: drop it", quote(st.hidden[0]))
	case len(st.taken) > 0:
		return errors.New(sqlstore.NotOurs(st.taken...))
	case st.version == 0 && !st.none:
		return fmt.Errorf("some of the tables and indexes of %q exist without the schema's version in %s_meta: "+
			"choose another prefix, or remove what a broken set-up left; missing are %s",
			s.tables.Prefix, s.tables.Prefix, strings.Join(st.missing, ", "))
	case st.version > 0 && len(st.missing) > 0:
		return fmt.Errorf("the schema of %q has version %d and lacks %s: restore them from a backup or from the "+
			"text of the schema", s.tables.Prefix, st.version, strings.Join(st.missing, ", "))
	}
	return nil
}

// A repair describes damage that Inspect reports and Migrate fixes.
type repair struct {
	problem  string
	harmless bool // only a warning
	// statements fix the damage. All of them take args.
	statements []string
	args       []any
}

// These limits bound the search for the highest seq in use, because no index covers it.
const (
	newestRows = 1000
	allRows    = -1
)

// repairs finds the damage that a test cleaner or a row-by-row copy did to a complete schema. It reads up to parkedRows
// of the newest parked rows.
func (s *store) repairs(ctx context.Context, tx *sql.Tx, st standing, parkedRows int) ([]repair, error) {
	var lanes int
	if err := tx.QueryRowContext(ctx, s.sql.countLanes).Scan(&lanes); err != nil {
		return nil, err
	}
	var counter, parked, done int64
	if err := tx.QueryRowContext(ctx, s.sql.counter, s.tables.Prefix, parkedRows, newestRows).Scan(&counter, &parked, &done); err != nil {
		return nil, err
	}
	var all []repair
	if st.inferred {
		statements := []string{s.sql.restoreMeta}
		if st.version > st.serves {
			statements = append(statements, s.sql.restoreStep)
		}
		if st.hasID {
			statements = append(statements, s.sql.restoreID)
		}
		all = append(all, repair{
			problem:    s.tables.Prefix + "_meta has lost its row, as after a test cleaner emptied it",
			statements: statements,
			args:       []any{st.serves, st.version},
		})
	} else if st.version >= sqlstore.Identified && len(st.id) == 0 {
		all = append(all, repair{
			problem:    s.tables.Prefix + "_meta has no id, so the outbox cannot be told from others",
			harmless:   true,
			statements: []string{s.sql.restoreID},
		})
	}
	if lanes != st.lanes {
		all = append(all, repair{
			problem:    fmt.Sprintf("%s_lane has %d of its %d rows, and messages of the other lanes never leave", s.tables.Prefix, lanes, st.lanes),
			statements: []string{s.sql.restoreLanes},
		})
	}
	if highest := max(parked, done); counter < parked {
		all = append(all, repair{
			problem: fmt.Sprintf("the counter of %s is at %d, behind the number %d in use, so new messages can overtake older ones",
				s.tables.Prefix, counter, highest),
			statements: []string{s.sql.renumber, s.sql.dropCounter, s.sql.setCounter},
			args:       []any{highest, s.tables.Prefix},
		})
	} else if counter < done {
		all = append(all, repair{
			problem:    fmt.Sprintf("the counter of %s is at %d, behind the number %d of a done message, so numbers repeat", s.tables.Prefix, counter, done),
			harmless:   true,
			statements: []string{s.sql.dropCounter, s.sql.setCounter},
			args:       []any{done, s.tables.Prefix},
		})
	}
	return all, nil
}

func (r repair) run(ctx context.Context, tx *sql.Tx) error {
	for _, statement := range r.statements {
		if _, err := tx.ExecContext(ctx, statement, r.args...); err != nil {
			return fmt.Errorf("%s; the repair failed: %w", r.problem, err)
		}
	}
	return nil
}
