package oracle

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Migrate runs the missing versions, and repairs emptied tables, the id and counters. It
// creates segments that are deferred.
//
// It takes no lock: DDL commits and so ends the session's locks, and DBMS_LOCK needs a
// grant that few users have. Instead, several processes may run each statement at once.
// A late one finds the object there and goes on. The version is set last, so the next call
// completes an interrupted step.
//
// It needs the rights to create tables and sequences. It creates no user.
func (s *store) Migrate(ctx context.Context, db dialect.DB) (applied []int, err error) {
	st, err := s.standing(ctx, db)
	if err != nil {
		return nil, err
	}
	if err := s.check(st); err != nil {
		return nil, err
	}
	if err := s.restore(ctx, db, st); err != nil {
		return nil, st.explain(err)
	}
	for version := st.version + 1; version <= sqlstore.Newest; version++ {
		did, err := s.apply(ctx, db, version)
		if err != nil {
			return applied, fmt.Errorf("schema version %d: %w", version, st.explain(err))
		}
		// If meta was emptied, a step whose objects already exist only records its version. Do not report it as
		// applied.
		there := st.hasID
		if version != sqlstore.Identified {
			there = st.tables[s.bare(sqlstore.TableNames[version-1][0])]
		}
		if did && (st.described || !there) {
			applied = append(applied, version)
		}
	}
	if st.hasID && st.described && len(st.id) == 0 {
		// If this user lacks the privilege, the table's owner can restore the id later.
		if err := s.make(ctx, db, s.sql.restoreID); err != nil && !isDenied(err) {
			return applied, st.explain(err)
		}
	}
	if err := s.allocate(ctx, db, st); err != nil {
		return applied, st.explain(err)
	}
	return applied, st.explain(s.raiseCounters(ctx, db, st))
}

// check refuses a schema that this store cannot work with or complete.
func (s *store) check(st standing) error {
	missing := s.missing(st, st.needed())
	switch {
	case st.taken() != "":
		return errors.New(st.taken())
	case len(missing) == len(sqlstore.TableNames[0]) && st.version == 0:
		return nil
	case len(missing) > 0 && (st.version > 0 || !st.tables[s.bare("{meta}")] || !st.described && len(missing) < len(sqlstore.TableNames[0])-1):
		return sqlstore.Incomplete(missing)
	case st.serves > sqlstore.Newest:
		return sqlstore.TooNew(st.version)
	case st.lanes != 0 && st.lanes != s.tables.Lanes:
		return &dialect.LanesError{Schema: st.lanes, Set: s.tables.Lanes}
	}
	return nil
}

// explain adds the remedy to an error of Migrate.
func (st standing) explain(err error) error {
	switch {
	case isDenied(err):
		return fmt.Errorf("user %q may not change schema %q: migrate as its owner, with CREATE TABLE, CREATE SEQUENCE and a quota, "+
			"or have an administrator run the output of `outbox schema`: %w", st.user, st.owner, err)
	case engine{}.Classify(err) == dialect.ReadOnly:
		return fmt.Errorf("the database (role %s) is read-only for user %q: migrate on the primary, opened for writing: %w", st.role, st.user, err)
	}
	return err
}

// restore inserts the missing rows of meta and lane if the tables hold no message.
func (s *store) restore(ctx context.Context, db dialect.DB, st standing) error {
	if !st.sees || len(s.missing(st, 1)) > 0 {
		return nil
	}
	there, _, err := s.countLanes(ctx, db, s.tables.Lanes)
	if err != nil || st.described && there == s.tables.Lanes {
		return err
	}
	var empty bool
	err = sqlstore.Row(ctx, db, read, []any{&empty}, s.sql.empty)
	switch {
	case err != nil, !empty && st.described:
		return err
	case !empty:
		return fmt.Errorf("%s is empty and other tables hold messages: insert its row with the schema's version and number of lanes", s.name("{meta}"))
	}
	if err := s.make(ctx, db, s.sql.restoreLanes); err != nil {
		return err
	}
	for _, statement := range s.statementsOf(1) {
		if strings.HasPrefix(statement, "INSERT") {
			if err := s.make(ctx, db, statement); err != nil {
				return err
			}
		}
	}
	return nil
}

// apply runs one step, and reports whether this call recorded it in meta.
func (s *store) apply(ctx context.Context, db dialect.DB, version int) (bool, error) {
	var record string
	for _, statement := range s.statementsOf(version) {
		switch word, _, _ := strings.Cut(statement, " "); word {
		case "COMMIT": // only for running the script by hand
		case "UPDATE":
			record = statement
		default:
			if err := s.make(ctx, db, statement); err != nil {
				return false, err
			}
		}
	}
	st, err := s.standing(ctx, db)
	if err != nil {
		return false, err
	}
	if missing := append(s.missing(st, version), s.missingIndexes(st, version)...); st.sees && len(missing) > 0 {
		return false, fmt.Errorf("%s could not be made, because something else has the name: remove or rename that, and migrate again",
			strings.Join(missing, ", "))
	}
	return s.inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		result, err := tx.ExecContext(ctx, record)
		if err != nil {
			return false, err
		}
		changed, err := result.RowsAffected()
		return changed > 0, err
	})
}

// Migrate retries a statement on a busy table (ORA-00054) for about a minute.
const (
	migrateTries = 600
	migratePause = 100 * time.Millisecond
)

// make runs a DDL statement and retries it while the table is busy. An object that already exists counts as success.
func (s *store) make(ctx context.Context, db dialect.DB, statement string) error {
	for try := 1; ; try++ {
		err := s.exec(ctx, db, statement)
		switch {
		case err == nil, hasCode(err, 1, 955, 1408, 1430): // the row, name, index or column exists
			return nil
		case engine{}.Classify(err) != dialect.Conflict || try == migrateTries:
			return err
		}
		if !backoff.Sleep(ctx, migratePause) {
			return err
		}
	}
}
