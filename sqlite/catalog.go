package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/internal/engines/diagnose"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// SQLite cannot add a primary key, a default or a counter to a table.
var rules = diagnose.Rules{
	Design: sqlstore.DesignOf(files),
	Forced: []string{"{name:ready_lane}", "{name:done_at}", "{name:ready_id}", "{name:parked_id}", "{name:done_id}"},
	Index: func(_ string, i sqlstore.Index) string {
		if i.Primary {
			return ""
		}
		return i.Create
	},
	Rebuild: rebuild,
}

// rebuild returns the remedy that creates a table anew. It rolls back if a row is missing, since the shell goes on after
// an error. Renaming the table would make the user's triggers follow it.
func rebuild(table string, columns, ddl []string) string {
	for i, column := range columns {
		columns[i] = quote(column)
	}
	return fmt.Sprintf("run BEGIN IMMEDIATE; CREATE TEMP TABLE kept_rows AS SELECT %[2]s FROM %[1]s; DROP TABLE %[1]s; %[3]s; "+
		"INSERT INTO %[1]s (%[2]s) SELECT %[2]s FROM kept_rows; CREATE TEMP TABLE kept_all (ok CHECK (ok)); "+
		"INSERT OR ROLLBACK INTO kept_all SELECT (SELECT count(*) FROM %[1]s) = count(*) FROM kept_rows; DROP TABLE kept_rows; DROP TABLE kept_all; COMMIT; "+
		"then run `outbox migrate`, and add your own indexes and triggers to the table again; if it fails, first delete duplicate rows and your own columns", table, strings.Join(columns, ", "), strings.Join(ddl, "; "))
}

// catalogColumnsSQL lists the columns of the named tables, those of a primary key in its order.
const catalogColumnsSQL = `
SELECT o.name, c.name, c.dflt_value IS NOT NULL, c.pk > 0, c.pk > 0 AND o.sql LIKE '%AUTOINCREMENT%'
FROM main.sqlite_schema AS o, pragma_table_info(o.name, 'main') AS c
WHERE o.type = 'table' AND o.rootpage > 0 AND lower(o.name) IN (SELECT value FROM json_each(?1))
ORDER BY c.pk, c.cid`

// catalogIndexesSQL lists the columns of their other indexes, and the text of partial ones.
const catalogIndexesSQL = `
SELECT o.tbl_name, o.name, i."unique", CASE WHEN i.partial THEN o.sql ELSE '' END, ifnull(c.name, '')
FROM main.sqlite_schema AS o, pragma_index_list(o.tbl_name, 'main') AS i, pragma_index_info(o.name, 'main') AS c
WHERE o.type = 'index' AND lower(o.tbl_name) IN (SELECT value FROM json_each(?1)) AND i.name = o.name AND i.origin <> 'pk'
ORDER BY c.seqno`

// catalog reads the columns and indexes of the tables.
func (s *store) catalog(ctx context.Context, tx *sql.Tx) (c diagnose.Catalog, err error) {
	placeholders := sqlstore.Placeholders(s.tables, fold)
	err = query(ctx, tx, func(rows *sql.Rows) (bool, error) {
		var column diagnose.Column
		var primary bool
		err := rows.Scan(&column.Table, &column.Name, &column.Default, &primary, &column.Counter)
		column.Table = placeholders[fold(column.Table)]
		c.Columns = append(c.Columns, column)
		if primary {
			c.Add(diagnose.Index{Table: column.Table, Primary: true, Unique: true}, column.Name)
		}
		return true, err
	}, s.sql.catalogColumns, s.objectNames())
	if err != nil {
		return c, err
	}
	err = query(ctx, tx, func(rows *sql.Rows) (bool, error) {
		var i diagnose.Index
		var text, column string
		err := rows.Scan(&i.Table, &i.Name, &i.Unique, &text, &column)
		i.Table, i.Drop = placeholders[fold(i.Table)], "DROP INDEX "+quote(i.Name)
		if at := strings.LastIndex(fold(text), "where"); at >= 0 {
			i.Where = text[at+len("where"):]
		}
		c.Add(i, column)
		return true, err
	}, s.sql.catalogIndexes, s.objectNames())
	return c, err
}
