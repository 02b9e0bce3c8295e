package sqlite

import (
	"context"
	"database/sql"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/diagnose"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Without statistics, SQLite assumes that a table is large, and all plans are right. But an application's ANALYZE or
// PRAGMA optimize may find a table nearly empty. SQLite then scans it, and no hint can force a search by rowid.
// So the store deletes such statistics of its own tables.
//
// Invented statistics would not last, because PRAGMA optimize replaces them. Each deletion changes the schema's
// version, so all connections prepare their statements again.

// statisticsSQL lists the tables that ANALYZE has created.
const statisticsSQL = `SELECT name FROM main.sqlite_schema WHERE name IN ('sqlite_stat1', 'sqlite_stat4')`

// seemSmallSQL lists the tables of prefix ?1 that had few rows when they were analyzed. The plans of its other tables
// do not depend on statistics.
const seemSmallSQL = `
SELECT tbl FROM main.sqlite_stat1 WHERE tbl COLLATE NOCASE IN (?1, ?1 || '_parked', ?1 || '_done', ?1 || '_audit')
GROUP BY tbl HAVING max(CAST(stat AS INTEGER)) < 1000`

// misleadingSQL adds the parked table at any size, because an outage changes how many rows each key has there.
const misleadingSQL = seemSmallSQL + ` OR tbl COLLATE NOCASE = ?1 || '_parked'`

// analyzed returns the tables that a query finds in the statistics.
func (s *store) analyzed(ctx context.Context, q sqlstore.Querier, query string) ([]string, error) {
	statistics, err := sqlstore.Query(ctx, q, sqlstore.One[string], statisticsSQL)
	if err != nil || !slices.Contains(statistics, "sqlite_stat1") {
		return nil, err
	}
	return sqlstore.Query(ctx, q, sqlstore.One[string], query, s.tables.Prefix)
}

// repairEvery is the shortest time between two looks at the statistics.
const repairEvery = time.Second

// repairStatistics deletes misleading statistics, unless it has just looked. Claims, settles, heartbeats, purges and repairs call it.
// A failure must not stop delivery, so only [store.inspectStatistics] reports what stays.
//
//nolint:forbidigo // this clock only limits how often the store looks
func (s *store) repairStatistics(ctx context.Context, db dialect.DB) {
	if last := s.repaired.Load(); last != nil && time.Since(*last) < repairEvery {
		return
	}
	s.repaired.Store(new(time.Now()))
	tables, err := s.analyzed(ctx, db, misleadingSQL)
	if err != nil || len(tables) == 0 {
		return
	}
	_ = s.write(ctx, db, func(tx *sql.Tx) error {
		if err := sqlstore.Exec(ctx, tx, s.sql.lockSchema); err != nil {
			return err
		}
		if err := dropStatistics(ctx, tx, tables); err != nil {
			return err
		}
		return sqlstore.Exec(ctx, tx, s.sql.unlockSchema)
	})
}

// inspectStatistics warns of each table that has outgrown its statistics.
func (s *store) inspectStatistics(ctx context.Context, tx *sql.Tx, in *diagnose.Report) error {
	tables, err := s.analyzed(ctx, tx, seemSmallSQL)
	if err != nil {
		return err
	}
	for _, table := range tables {
		large, err := sqlstore.QueryRow(ctx, tx, []any{new(int)}, "SELECT 1 FROM main."+quote(table)+" LIMIT 1 OFFSET 5000")
		if err != nil {
			return err
		}
		if large {
			in.Warnf("table %s was analyzed while it was nearly empty, so relays may read all of it for each batch: %s", quote(table), diagnose.Migrate)
		}
	}
	return nil
}

// dropStatistics deletes the statistics of the tables. Other connections notice only if tx also changes the schema.
func dropStatistics(ctx context.Context, tx *sql.Tx, tables []string) error {
	statistics, err := sqlstore.Query(ctx, tx, sqlstore.One[string], statisticsSQL)
	if err != nil {
		return err
	}
	for _, from := range statistics {
		for _, table := range tables {
			if err := sqlstore.Exec(ctx, tx, "DELETE FROM main."+from+" WHERE tbl = ?1", table); err != nil {
				return err
			}
		}
	}
	return sqlstore.Exec(ctx, tx, `PRAGMA writable_schema = RESET`) // this connection reloads the schema
}
