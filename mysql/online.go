package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// This file runs the statements of a migration step in a way that lets producers and relays keep working.

const (
	// markedRows is how many parked rows one transaction of step 5 locks.
	markedRows = 1000
	// tableDelay is the delay before a statement is retried. It lets the sessions that queued behind it run.
	tableDelay = 200 * time.Millisecond
)

// awaitChecks waits long enough for a program that has just started to finish its Check.
func awaitChecks(ctx context.Context) error {
	backoff.Sleep(ctx, time.Second)
	return ctx.Err()
}

// apply runs one statement of a migration step. found is the state of the schema before the migration.
func (s *store) apply(ctx context.Context, tx *sql.Tx, statement string, found standing) error {
	switch {
	case strings.Contains(statement, s.name("UPDATE {parked} SET scheduled")):
		return s.inRanges(ctx, tx, statement)
	case strings.Contains(statement, s.name("ALTER TABLE {meta} DROP COLUMN step")) && found.recorded() > 0:
		// After this statement, older snapshots cannot read meta (error 1412). But programs of schema version 3 read
		// meta from a snapshot when they start.
		if strings.Contains(found.server, "MariaDB") {
			// Made one at a time, the changes need no table rebuild. A swap would hide the table for a moment.
			return execPatiently(ctx, tx, s.name("ALTER TABLE {meta} ADD COLUMN IF NOT EXISTS outbox_id BINARY(16)"),
				s.name("ALTER TABLE {meta} DROP COLUMN step"), s.name("ALTER TABLE {meta} ADD COLUMN step INT NOT NULL DEFAULT 5 AFTER purge_at"))
		}
		if err := s.swapMeta(ctx, tx, statement, found.schema); !isDenied(err) && !errors.Is(err, errTouched) {
			return err
		}
	}
	return execPatiently(ctx, tx, statement)
}

// execPatiently runs statements that may have run before. It waits for a table lock in several short attempts, because
// other sessions queue behind a waiting statement.
func execPatiently(ctx context.Context, tx *sql.Tx, statements ...string) error {
	for _, statement := range statements {
		err := sqlstore.Exec(ctx, tx, statement)
		for attempt := 1; attempt < tableWait && hasNumber(err, 1205, 1213); attempt++ { // ER_LOCK_WAIT_TIMEOUT, ER_LOCK_DEADLOCK
			if !backoff.Sleep(ctx, tableDelay) {
				return ctx.Err()
			}
			err = sqlstore.Exec(ctx, tx, statement)
		}
		// MySQL has no IF EXISTS for columns.
		if err != nil && !hasNumber(err, 1060, 1091) { // ER_DUP_FIELDNAME, ER_CANT_DROP_FIELD_OR_KEY
			return err
		}
	}
	return nil
}

const lastPosSQL = `
SELECT COALESCE(MAX(pos), 0) FROM {parked}`

const nthPosSQL = `
SELECT pos FROM {parked} FORCE INDEX (PRIMARY) WHERE pos > ? ORDER BY pos LIMIT ?, 1`

// inRanges runs an update of parked in small transactions, over the rows that exist now.
func (s *store) inRanges(ctx context.Context, tx *sql.Tx, update string) error {
	var last int64
	if _, err := sqlstore.QueryRow(ctx, tx, []any{&last}, s.sql.lastPos); err != nil {
		return err
	}
	for from := int64(0); from < last; {
		to := last
		if _, err := sqlstore.QueryRow(ctx, tx, []any{&to}, s.sql.nthPos, from, markedRows-1); err != nil {
			return err
		}
		part := fmt.Sprintf("%s AND pos > %d AND pos <= %d", update, from, to)
		if err := execPatiently(ctx, tx, "COMMIT", "SET TRANSACTION ISOLATION LEVEL READ COMMITTED", part); err != nil {
			return err
		}
		from = to
	}
	return nil
}

// errTouched means that a user has added something to meta, which a copy would lack.
var errTouched = errors.New("meta has been changed")

// untouchedMetaSQL reports whether meta is as step 4 left it: nobody has added a column, an index,
// a constraint, a trigger or a reference to it.
const untouchedMetaSQL = `
SELECT (SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = ? AND table_name = ?) = 5
    AND (SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = ? AND table_name = ?) = 1
    AND NOT EXISTS (SELECT 1 FROM information_schema.triggers WHERE event_object_schema = ? AND event_object_table = ?)
    AND NOT EXISTS (SELECT 1 FROM information_schema.referential_constraints WHERE unique_constraint_schema = ? AND referenced_table_name = ?)
    AND NOT EXISTS (SELECT 1 FROM information_schema.table_constraints WHERE table_schema = ? AND table_name = ? AND constraint_name NOT IN ('PRIMARY', ?))`

// swapMeta alters a copy of meta and then renames it, which needs the privilege DROP. The
// copy keeps step at 4, so that an interrupted swap runs again.
func (s *store) swapMeta(ctx context.Context, tx *sql.Tx, alter, schema string) error {
	meta := s.name("{meta}")
	// No table of a user has these names, so only an interrupted swap can have left them.
	next, old := s.object("swap_7c1e94b3_new"), s.object("swap_7c1e94b3_old")
	onNext := func(text string) string { return strings.Replace(text, meta, next, 1) }
	run := func(statements ...string) error { return execPatiently(ctx, tx, statements...) }
	if err := run("DROP TABLE IF EXISTS " + next + ", " + old); err != nil {
		return err
	}
	var untouched bool
	args := append(slices.Repeat([]any{schema, s.bare("{meta}")}, 5), s.bare("{name:meta_one}"))
	if _, err := sqlstore.QueryRow(ctx, tx, []any{&untouched}, untouchedMetaSQL, args...); err != nil || !untouched {
		return cmp.Or(err, errTouched)
	}
	// MySQL requires check names to be unique across tables. The check may be gone already, and servers before 8.0.16
	// store no checks.
	if err := run(s.name("ALTER TABLE {meta} DROP CHECK {name:meta_one}")); err != nil && !hasNumber(err, 3821, 1064) {
		return err
	}
	if err := run(onNext(s.statementsOf(1)[0]), "ALTER TABLE "+next+" ADD COLUMN step INT", onNext(alter),
		"INSERT INTO "+next+" (version, lanes, purge_at, step) SELECT version, lanes, purge_at, 4 FROM "+meta, "COMMIT"); err != nil {
		return err
	}
	if err := s.beforeSwap(ctx); err != nil {
		return err
	}
	return run("RENAME TABLE "+meta+" TO "+old+", "+next+" TO "+meta, "DROP TABLE "+old)
}
