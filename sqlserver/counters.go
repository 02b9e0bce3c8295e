package sqlserver

import (
	"context"
	"database/sql"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// A sample reads a bounded number of rows and waits for no lock. Only a repair scans or locks a table.

// A counter is the generator of a table's identity column. TRUNCATE, a reseed or replication can leave it behind the
// numbers in use.
type counter struct {
	// tables lists the tables that hold the counter's numbers. The first one has the identity column.
	tables []string
	// sample is the query for the highest number among the newest rows, and highest is the query over all rows. lock is
	// the statement that locks the first table.
	sample, highest, lock string
}

// harmless reports whether repeated numbers do no harm. That is so in done, whose primary key begins with the time.
func (c counter) harmless() bool { return c.tables[0] == "{done}" }

const readableSQL = `
-- @p2 is the class of @p1: OBJECT or SCHEMA.
SELECT HAS_PERMS_BY_NAME(@p1, @p2, 'SELECT')`

var sampleReadySQL = `
-- Parked rows keep their seq, but no index orders them by it. So this samples the newest.
SELECT MAX(u.seq) FROM (
    SELECT ` + someReady(probePK) + ` AS seq
    FROM {lane} AS l WITH (` + probePast + `)
    UNION ALL
    SELECT n.seq FROM (SELECT TOP (1000) p.seq FROM {parked} AS p ` + probePK + ` WHERE p.pos > 0 ORDER BY p.pos DESC) AS n
) AS u`

const sampleDoneSQL = `
SELECT MAX(n.pos) FROM (
    SELECT TOP (1000) d.pos FROM {done} AS d ` + probePK + `
    WHERE d.done_at > ` + epoch + ` ORDER BY d.done_at DESC, d.pos DESC) AS n`

// sampleSQL returns the query that samples the counter of a table whose primary key is pos.
func sampleSQL(table string) string {
	return `SELECT TOP (1) t.pos FROM ` + table + ` AS t ` + probePK + ` WHERE t.pos > 0 ORDER BY t.pos DESC`
}

const highestReadySQL = `
SELECT MAX(u.seq) FROM (SELECT seq FROM {ready} UNION ALL SELECT seq FROM {parked}) AS u`

func highestSQL(table string) string { return `SELECT MAX(pos) FROM ` + table }

func lockTableSQL(table string) string {
	return `SELECT TOP (1) 1 FROM ` + table + ` WITH (TABLOCKX, HOLDLOCK)`
}

// lagging returns the counters that would hand out a number in use, or a lower one. It
// skips tables that the user cannot read.
func (s *store) lagging(ctx context.Context, tx *sql.Tx) (list []counter, err error) {
	hidden := make(map[string]bool)
	for _, c := range []counter{
		{[]string{"{parked}"}, s.sql.sampleParked, s.sql.highestParked, s.sql.lockParked},
		{[]string{"{ready}", "{parked}"}, s.sql.sampleReady, s.sql.highestReady, s.sql.lockReady},
		{[]string{"{done}"}, s.sql.sampleDone, s.sql.highestDone, s.sql.lockDone},
		{[]string{"{audit}"}, s.sql.sampleAudit, s.sql.highestAudit, s.sql.lockAudit},
	} {
		readable, err := value[bool](ctx, tx, s.sql.readable, s.name(c.tables[0]), "OBJECT")
		if err != nil {
			return nil, err
		}
		hidden[c.tables[0]] = !readable.V
		if slices.ContainsFunc(c.tables, func(table string) bool { return hidden[table] }) {
			continue
		}
		// Read the rows before the counter, so that a concurrent insert cannot make the counter look behind.
		used, err := value[int64](ctx, tx, c.sample)
		if err != nil {
			return nil, err
		}
		lags, err := s.lags(ctx, tx, c, used)
		if err != nil {
			return nil, err
		}
		if lags {
			list = append(list, c)
		}
	}
	return list, nil
}

const nextNumberSQL = `
-- Until the first insert into a new or truncated table, IDENT_CURRENT is the next number.
SELECT CAST(IDENT_CURRENT(@p1) AS bigint) + CASE WHEN c.last_value IS NULL THEN 0 ELSE 1 END
FROM sys.identity_columns AS c WHERE c.object_id = OBJECT_ID(@p1, N'U')`

// lags reports whether the counter is still behind the given number in use.
func (s *store) lags(ctx context.Context, tx *sql.Tx, c counter, used sql.Null[int64]) (bool, error) {
	if !used.Valid {
		return false, nil
	}
	next, err := value[int64](ctx, tx, s.sql.nextNumber, s.name(c.tables[0]))
	return next.Valid && next.V <= used.V, err
}

const reseedSQL = `
DBCC CHECKIDENT (@p1, RESEED, @p2) WITH NO_INFOMSGS`

// raise moves a counter past all numbers in use.
func (s *store) raise(ctx context.Context, db dialect.DB, c counter) error {
	return write(ctx, db, func(tx *sql.Tx) error {
		used, err := value[int64](ctx, tx, c.highest)
		if err != nil {
			return err
		}
		return s.reseed(ctx, tx, c, used)
	})
}

// reseed moves a counter past a number. It reads the counter again under the table's lock, so it never lowers one that
// writers have advanced.
func (s *store) reseed(ctx context.Context, tx *sql.Tx, c counter, used sql.Null[int64]) error {
	if err := sqlstore.Exec(ctx, tx, c.lock); err != nil {
		return err
	}
	if lags, err := s.lags(ctx, tx, c, used); err != nil || !lags {
		return err
	}
	// A new or truncated table starts at the seed itself, not after it.
	return sqlstore.Exec(ctx, tx, s.sql.reseed, s.name(c.tables[0]), used.V+1)
}
