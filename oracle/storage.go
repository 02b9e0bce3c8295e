package oracle

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/diagnose"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// marked returns the quoted names of the tables in set.
func (s *store) marked(set map[string]bool) (names []string) {
	for _, table := range slices.Concat(sqlstore.TableNames...) {
		if set[table] {
			names = append(names, s.name(table))
		}
	}
	return names
}

// allocateSQL is a format. It creates the segments of a table, its indexes and its LOBs.
const allocateSQL = `ALTER TABLE %s ALLOCATE EXTENT`

// allocate creates the segments that are deferred, if the user may.
func (s *store) allocate(ctx context.Context, db dialect.DB, st standing) error {
	for _, name := range s.marked(st.deferred) {
		if err := s.make(ctx, db, fmt.Sprintf(allocateSQL, name)); err != nil && !isDenied(err) {
			return err
		}
	}
	return nil
}

// unloggedSQL lists the LOBs that are NOLOGGING, or have such a partition. Ordinary writes to tables and indexes
// are logged in any case.
const unloggedSQL = `
SELECT DISTINCT u.table_name, u.column_name FROM (
  SELECT b.owner, b.table_name, b.column_name, b.logging FROM all_lobs b
  UNION ALL
  SELECT p.table_owner, p.table_name, p.column_name, p.logging FROM all_lob_partitions p
) u
WHERE u.logging = 'NO' AND u.owner = ? AND u.table_name IN ` + eachTable + `
ORDER BY 1, 2`

// forcedSQL reports whether the database overrides NOLOGGING. Few users may read it.
const forcedSQL = `SELECT d.force_logging FROM v$database d`

// inspectStorage checks that the tables are durable and have their segments allocated.
func (s *store) inspectStorage(ctx context.Context, db dialect.DB, st standing, found *diagnose.Report) error {
	if names := s.marked(st.deferred); len(names) > 0 {
		found.Warnf("the segments of %s are deferred, so a first insert at SERIALIZABLE fails with ORA-08177: run `outbox migrate` as the owner",
			strings.Join(names, ", "))
	}
	for _, name := range s.marked(st.temporary) {
		found.Problemf("table %s is temporary, so it loses its committed rows: create it anew as `outbox schema` shows", name)
	}
	type segment struct{ table, column string }
	return read(ctx, db, func(tx *sql.Tx) error {
		list, err := sqlstore.Query(ctx, tx, func(g *segment) []any { return []any{&g.table, &g.column} },
			s.sql.unlogged, s.ownerAndTables(st.owner)...)
		list = slices.DeleteFunc(list, func(g segment) bool {
			return !slices.ContainsFunc(slices.Concat(sqlstore.TableNames...), func(table string) bool { return s.bare(table) == g.table && st.Has(table) && !st.temporary[table] })
		})
		if err != nil || len(list) == 0 {
			return err
		}
		var forced string
		if _, err := sqlstore.QueryRow(ctx, tx, []any{&forced}, s.sql.forced); forced == "YES" || err != nil && !hasCode(err, 942) && !isDenied(err) {
			return err
		}
		for _, g := range list {
			table := `"` + st.owner + `"."` + g.table + `"`
			found.Problemf("LOB %s of %s is NOLOGGING, so a standby or a restored backup can lack committed data: run ALTER TABLE %[2]s MODIFY LOB (%[1]s) (NOCACHE LOGGING)",
				g.column, table)
		}
		return nil
	})
}
