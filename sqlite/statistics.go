package sqlite

import (
	"context"
	"database/sql"
	"slices"

	"github.com/outbox-suite/outbox/internal/diagnose"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Without statistics, SQLite assumes that a table is large, and all plans are right. But an application's ANALYZE or
// PRAGMA optimize may find a table nearly empty. SQLite then scans it, and no hint can force a search by rowid.

// statisticsSQL lists the tables that ANALYZE has created.
const statisticsSQL = `SELECT name FROM main.sqlite_schema WHERE name IN ('sqlite_stat1', 'sqlite_stat4')`

// seemSmallSQL lists the message tables of prefix ?1 that had few rows when they were analyzed.
const seemSmallSQL = `
SELECT tbl FROM main.sqlite_stat1 WHERE tbl COLLATE NOCASE IN (?1, ?1 || '_parked', ?1 || '_done')
GROUP BY tbl HAVING max(CAST(stat AS INTEGER)) < 1000`

// seemSmall returns the tables whose statistics would mislead SQLite during a backlog.
func (s *store) seemSmall(ctx context.Context, tx *sql.Tx) ([]string, error) {
	statistics, err := sqlstore.Query(ctx, tx, sqlstore.One[string], statisticsSQL)
	if err != nil || !slices.Contains(statistics, "sqlite_stat1") {
		return nil, err
	}
	return sqlstore.Query(ctx, tx, sqlstore.One[string], seemSmallSQL, s.tables.Prefix)
}

// inspectStatistics warns of each table that has outgrown such statistics.
func (s *store) inspectStatistics(ctx context.Context, tx *sql.Tx, in *diagnose.Report) error {
	tables, err := s.seemSmall(ctx, tx)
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
