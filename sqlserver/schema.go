package sqlserver

import (
	"cmp"
	"context"
	"database/sql"
	"embed"
	"encoding/hex"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

//go:embed schema/*.sql
var files embed.FS

// Steps returns the DDL. A named schema is not part of it: it must exist.
func (s *store) Steps() []dialect.Step { return sqlstore.Steps(files, s.name) }

// statementsOf returns the statements of a version.
func (s *store) statementsOf(version int) (list []string) {
	return sqlstore.Statements(sqlstore.StepScript(files, version), s.name)
}

// name fills names into a text.
func (s *store) name(text string) string { return dialect.Expand(text, s.tables, quote) }

// readMeta fills in Version, Serves, Lanes and Identity. It reports whether the meta row exists.
func (s *store) readMeta(ctx context.Context, tx *sql.Tx, in *dialect.Inspection) (bool, error) {
	var step sql.Null[int]
	var id []byte
	var database, schema, table string
	found, err := query1(ctx, tx, []any{&in.Serves, &in.Lanes, &step, &id, &database, &schema, &table}, s.sql.meta, s.name("{meta}"))
	in.Version = max(in.Serves, step.V)
	in.Identity = sqlstore.Identity(hex.EncodeToString(id), database, schema, table)
	return found, err
}

// SetID implements [sqlstore.Identifier].
func (s *store) SetID(ctx context.Context, db dialect.DB, id [16]byte) error {
	return write(ctx, db, func(tx *sql.Tx) error { return sqlstore.Exec(ctx, tx, s.sql.setID, id[:]) })
}

// who returns the session's user and the schema where the tables are or would be.
func (s *store) who(ctx context.Context, tx *sql.Tx) (user, schema string, err error) {
	var name, actual, usual sql.Null[string]
	_, err = query1(ctx, tx, []any{&name, &actual, &usual}, s.sql.who, s.name("{meta}"))
	return name.V, cmp.Or(actual.V, s.tables.Schema, usual.V), err
}

// tableNames are the placeholders of the tables that each version requires. The tables of optional
// steps are not among them: a user with older grants cannot see those.
var tableNames = sqlstore.TableNames[:sqlstore.Required]

// indexNames are the placeholders of the indexes that statements force, by table.
var indexNames = map[string][]string{
	"{ready}":  {"{name:pk}", "{name:id}"},
	"{parked}": {"{name:parked_pk}", "{name:parked_due_at}", "{name:parked_blocked}", "{name:parked_key}", "{name:parked_id}"},
	"{done}":   {"{name:done_pk}", "{name:done_id}"},
	"{lane}":   {"{name:lane_pk}"},
	"{inbox}":  {"{name:inbox_pk}", "{name:inbox_recorded_at}"},
	"{meta}":   {"{name:meta_pk}"},

	"{revision}": {"{name:revision_pk}"},
	"{progress}": {"{name:progress_pk}"},
	"{audit}":    {"{name:audit_pk}", "{name:audit_id}"},
}

// bare returns the unquoted, unqualified name of a placeholder.
func (s *store) bare(placeholder string) string { return sqlstore.Bare(placeholder, s.tables) }

// ids returns the object ids of the tables in tableNames.
func (s *store) ids(ctx context.Context, tx *sql.Tx) (ids [9]sql.Null[int64], err error) {
	into, names := make([]any, len(ids)), make([]any, len(ids))
	for i, placeholder := range sqlstore.UpTo(len(tableNames), tableNames) {
		into[i], names[i] = &ids[i], s.name(placeholder)
	}
	_, err = query1(ctx, tx, into, s.sql.tables, names...)
	return ids, err
}

// missing returns the quoted names of the version's missing tables.
func (s *store) missing(ctx context.Context, tx *sql.Tx, version int) ([]string, error) {
	ids, err := s.ids(ctx, tx)
	var missing []string
	for i, placeholder := range sqlstore.UpTo(version, tableNames) {
		if !ids[i].Valid {
			missing = append(missing, s.name(placeholder))
		}
	}
	return missing, err
}
