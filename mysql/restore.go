package mysql

import (
	"context"
	"crypto/rand"
	"database/sql"
	"regexp"
	"strconv"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// restoreRemedy begins the remedy for missing rows of the lane and meta tables.
const restoreRemedy = "run `outbox migrate` or call Migrate if the message tables are empty, or else "

// restore inserts the missing rows of the lane and meta tables if the outbox holds no message, as after a test's
// cleanup. It reports whether it inserted any. If so, it has committed them.
func (s *store) restore(ctx context.Context, tx *sql.Tx, st standing) (bool, error) {
	if st.complete() == 0 || st.described && st.version == 0 {
		return false, nil // the first step inserts them
	}
	var lanes int
	_, err := sqlstore.QueryRow(ctx, tx, []any{&lanes, new(int)}, s.sql.lanes, st.lanes, st.lanes)
	if err != nil || st.described && lanes == st.lanes {
		return false, err
	}
	if used, err := sqlstore.QueryRow(ctx, tx, []any{new(int)}, s.sql.anyMessage); err != nil || used {
		return false, err
	}
	if st.lanes != 0 && st.lanes != s.tables.Lanes {
		return false, &dialect.LanesError{Schema: st.lanes, Set: s.tables.Lanes}
	}
	if err := sqlstore.Exec(ctx, tx, s.sql.restoreLanes); err != nil {
		return false, err
	}
	if !st.described {
		if err := sqlstore.Exec(ctx, tx, s.sql.restoreMeta, min(st.complete(), sqlstore.Required)); err != nil {
			return false, err
		}
	}
	if !st.described && st.complete() > sqlstore.Identified { // the default of step stays 5, so that later steps need not alter meta
		if err := sqlstore.Exec(ctx, tx, s.sql.restoreStep, st.complete()); err != nil {
			return false, err
		}
	}
	return true, sqlstore.Exec(ctx, tx, "COMMIT")
}

// restoreID gives meta a new id if it has lost its own.
func (s *store) restoreID(ctx context.Context, tx *sql.Tx, st standing) error {
	if st.version < sqlstore.Identified || len(st.id) > 0 {
		return nil
	}
	id := make([]byte, 16)
	rand.Read(id)
	if err := sqlstore.Exec(ctx, tx, s.sql.setID, id); err != nil {
		return err
	}
	return sqlstore.Exec(ctx, tx, "COMMIT")
}

var laneCheck = regexp.MustCompile(`lane\W? between 0 and \(?(\d+) - 1`)

// checkedLanes returns the number of lanes in the ready table's check constraint. It is
// 0 on MySQL before 8.0.16, which stores no checks.
func (s *store) checkedLanes(ctx context.Context, tx *sql.Tx) (int, error) {
	create, err := s.definition(ctx, tx)
	if match := laneCheck.FindStringSubmatch(create); match != nil {
		return strconv.Atoi(match[1])
	}
	return 0, err
}
