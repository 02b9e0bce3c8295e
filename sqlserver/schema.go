package sqlserver

import (
	"cmp"
	"context"
	"database/sql"
	"embed"
	"encoding/hex"
	"regexp"
	"slices"
	"strconv"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/diagnose"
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

// standing is the state of the schema in the database.
type standing struct {
	diagnose.Facts
	objects  objects
	identity string
}

// standing reads the state of the schema. It looks for messages only if it is migrating.
func (s *store) standing(ctx context.Context, tx *sql.Tx, migrating bool) (st standing, err error) {
	st.Facts = diagnose.Facts{Lanes: s.tables.Lanes, Name: s.name, Tables: make(map[string]diagnose.Presence)}
	if st.objects, err = s.objects(ctx, tx); err != nil {
		return st, err
	}
	for _, table := range everyTable {
		switch o, ok := st.objects[table]; {
		case ok && (o.view || !sqlstore.Resembles(table, o.columns)):
			st.Take(table)
		case ok:
			st.Tables[table] = diagnose.Present
		case !slices.Contains(requiredTables, table):
			st.Tables[table] = diagnose.Unseen
		}
	}
	for _, table := range []string{"{meta}", "{lane}"} {
		if o := st.objects[table]; o.inMemory { // a READ COMMITTED transaction may not read it (error 41368)
			st.Barred = s.inMemory(table, o)
			return st, nil
		}
	}
	if st.Tables["{meta}"] == diagnose.Present {
		if st.Row, st.identity, err = s.readMeta(ctx, tx); err != nil {
			return st, err
		}
	}
	q := diagnose.Queries{
		CheckedLanes: func() (int, error) {
			check, err := value[string](ctx, tx, s.sql.laneCheck, s.name("{ready}"), s.bare("{name:lane_fits}"))
			if match := modulus.FindStringSubmatch(check.V); match != nil {
				return strconv.Atoi(match[1])
			}
			return 0, err
		},
		LaneRows: func(lanes int) (inRange, outside int, err error) {
			_, err = query1(ctx, tx, []any{&inRange, &outside}, s.sql.lanes, number(lanes))
			return inRange, outside, err
		},
	}
	if migrating {
		q.InUse = func() (bool, error) {
			used, err := value[bool](ctx, tx, s.sql.anyMessage)
			return used.V, err
		}
	}
	err = st.Read(q)
	return st, err
}

// modulus finds the number of lanes in the definition of the check lane_fits.
var modulus = regexp.MustCompile(`%[ (]*(\d+)`)

// readMeta returns the row of the meta table, or nil, and the outbox's identity.
func (s *store) readMeta(ctx context.Context, tx *sql.Tx) (_ *diagnose.Meta, identity string, err error) {
	var m diagnose.Meta
	var step sql.Null[int]
	var id []byte
	var database, schema, table string
	found, err := query1(ctx, tx, []any{&m.Serves, &m.Lanes, &step, &id, &database, &schema, &table}, s.sql.meta, s.name("{meta}"))
	if !found {
		return nil, "", err
	}
	m.Version, m.HasID = max(m.Serves, step.V), len(id) > 0
	return &m, sqlstore.Identity(hex.EncodeToString(id), database, schema, table), err
}

// SetID implements [optional.Identifier].
func (s *store) SetID(ctx context.Context, db dialect.DB, id [16]byte) error {
	return write(ctx, db, func(tx *sql.Tx) error { return sqlstore.Exec(ctx, tx, s.sql.setID, id[:]) })
}

// who returns the session's user and the schema where the tables are or would be.
func (s *store) who(ctx context.Context, tx *sql.Tx) (user, schema string, err error) {
	var name, actual, usual sql.Null[string]
	_, err = query1(ctx, tx, []any{&name, &actual, &usual}, s.sql.who, s.name("{meta}"))
	return name.V, cmp.Or(actual.V, s.tables.Schema, usual.V), err
}

// requiredTables holds the placeholders of the tables that every user can see. Older grants leave out those of optional steps.
var requiredTables = sqlstore.UpTo(sqlstore.Required, sqlstore.TableNames)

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

// ids returns the object ids of the required tables.
func (s *store) ids(ctx context.Context, tx *sql.Tx) (ids [9]sql.Null[int64], err error) {
	into, names := make([]any, len(ids)), make([]any, len(ids))
	for i, placeholder := range requiredTables {
		into[i], names[i] = &ids[i], s.name(placeholder)
	}
	_, err = query1(ctx, tx, into, s.sql.tables, names...)
	return ids, err
}
