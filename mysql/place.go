package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// findStrangers finds the tables and views that have the outbox's names but not its columns. It does not check the tables
// of the recorded schema version, or tables that the user may not read.
func (s *store) findStrangers(ctx context.Context, tx *sql.Tx, st *standing) error {
	for _, tables := range sqlstore.TableNames[st.recorded():] {
		for _, table := range tables {
			engine, ok := st.engines[table]
			if !ok {
				continue
			}
			columns, err := columnsOf(ctx, tx, s.name(table))
			switch {
			case engine == "", err == nil && !sqlstore.Resembles(table, columns):
				st.Take(table)
			case err != nil && !isDenied(err) && !isMissing(err):
				return err
			case table == "{meta}":
				st.IDColumn = slices.Contains(columns, "outbox_id")
			}
		}
	}
	return nil
}

// columnsOf returns the names of a table's columns in lower case.
func columnsOf(ctx context.Context, tx *sql.Tx, table string) ([]string, error) {
	rows, err := tx.QueryContext(ctx, "SELECT * FROM "+table+" LIMIT 0") //nolint:unqueryvet // whatever it has
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }()
	names, err := rows.Columns()
	for i, name := range names {
		names[i] = strings.ToLower(name)
	}
	return names, cmp.Or(err, rows.Err())
}
