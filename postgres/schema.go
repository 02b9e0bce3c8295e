package postgres

import (
	"context"
	"embed"
	"fmt"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

//go:embed schema/*.sql
var files embed.FS

// versions are the schema's steps. A step's version is its index plus one.
var versions = []struct {
	name, file string
	// tables and indexes are what it creates, apart from those that the server names.
	tables, indexes []string
	serves          int // the oldest version a program may know and still run after it
}{
	{"the outbox", "schema/001_outbox.sql", []string{"{ready}", "{parked}", "{done}", "{lane}", "{inbox}", "{meta}"}, []string{
		"{name:id}", "{name:parked_due_at}", "{name:parked_blocked}", "{name:parked_key}", "{name:parked_id}", "{name:parked_scheduled_id}",
		"{name:done_id}", "{name:inbox_recorded_at}",
	}, 1},
	{"revisions", "schema/002_revisions.sql", []string{"{revision}", "{progress}"}, nil, 2},
	{"the audit", "schema/003_audit.sql", []string{"{audit}"}, []string{"{name:audit_id}"}, 3},
	{"running relays", "schema/004_relays.sql", []string{"{relay}"}, nil, 3},
	{"identity", "schema/005_identity.sql", nil, nil, 3},
}

// needed is the oldest schema this program runs on.
const needed = 3

// identified is the version that brings the id.
const identified = 5

// Steps returns the DDL. A named schema is not part of it: it must exist.
func (s *store) Steps() []dialect.Step {
	steps := make([]dialect.Step, len(versions))
	for i, v := range versions {
		text := sqlstore.Script(files, v.file)
		whole := strings.ReplaceAll(text, "{lane_fits}", laneFits(s.tables.Lanes))
		steps[i] = dialect.Step{Version: i + 1, Name: v.name, SQL: s.name(whole), Optional: i+1 > needed}
	}
	// The names stand inside dollar quotes here.
	steps[0].SQL += dialect.Expand(sqlstore.Script(files, "schema/compression.sql"), s.tables, escape)
	return steps
}

// laneFits returns the check that a row's lane matches its key hash, if it has one. A power
// of two gets a shorter form, because the server parses checks on every insert and the
// general form makes a one-row insert 25% slower.
func laneFits(lanes int) string {
	if lanes&(lanes-1) == 0 {
		return fmt.Sprintf("lane = coalesce(key_hash & %d, lane & %d)", lanes-1, lanes-1)
	}
	return `lane BETWEEN 0 AND {lanes} - 1 AND (key_hash IS NULL OR
        lane = (key_hash % {lanes} + {lanes} + CASE WHEN key_hash < 0 THEN {wrap} ELSE 0 END) % {lanes})`
}

// name fills names into a text.
func (s *store) name(text string) string { return dialect.Expand(text, s.tables, quote) }

// names fills names into each of the texts.
func (s *store) names(texts []string) []string {
	names := make([]string, len(texts))
	for i, text := range texts {
		names[i] = s.name(text)
	}
	return names
}

// tablesOf returns the tables of a schema version, as placeholders.
func tablesOf(version int) (tables []string) {
	for _, v := range versions[:min(version, len(versions))] {
		tables = append(tables, v.tables...)
	}
	return tables
}

// schema is the state of the tables. Its version is 0 if there are none.
type schema struct {
	place
	version, serves, lanes int
	// id is the random id in meta, if it has one.
	id string
	// missing lists the tables of the version that do not exist, quoted.
	missing []string
	// emptied reports that meta has no row. The numbers then come from the catalog.
	emptied bool
}

// lacksID reports whether the row of meta should have an id and has none.
func (s schema) lacksID() bool { return s.version >= identified && s.id == "" && !s.emptied }

// obstacle returns what keeps a schema from being used or raised to a version, if anything.
func (s schema) obstacle(version int) string {
	if shadows := s.shadows(); len(shadows) > 0 {
		return shadows[0].hides()
	}
	if s.version == 0 {
		version = len(versions) // create nothing unless all fits
	}
	if taken := s.taken(s.version, version); len(taken) > 0 {
		return sqlstore.NotOurs(taken...)
	}
	return ""
}

func (s *store) schema(ctx context.Context, on querier) (found schema, err error) {
	if found.place, err = s.locate(ctx, on); err != nil {
		return found, err
	}
	if meta := found.get("{meta}"); found.ours(meta, "{meta}") {
		text := s.sql.meta
		if meta != found.in("", "{meta}") { // it is hidden
			text = statement(metaSQL, dialect.Tables{Schema: meta.schema, Prefix: s.tables.Prefix, Lanes: 1})
		}
		ok, err := query1(ctx, on, []any{&found.version, &found.serves, &found.lanes, &found.id}, text)
		if err == nil && !ok {
			err = s.infer(ctx, on, &found)
		}
		if err != nil {
			return found, err
		}
	}
	for _, table := range tablesOf(max(found.version, 1)) {
		if found.get(table) == nil {
			found.missing = append(found.missing, s.name(table))
		}
	}
	if len(found.missing) == len(versions[0].tables) && found.version == 0 {
		found.missing = nil
	}
	return found, nil
}

// infer takes the version from the tables that exist, and the lanes from their constraint.
func (s *store) infer(ctx context.Context, on querier, found *schema) error {
	found.emptied, found.lanes = true, s.tables.Lanes
	hasID := slices.Contains(strings.Split(found.get("{meta}").columns, ","), "outbox_id")
	for i, v := range versions {
		if i+1 == identified && hasID && found.version == i || v.tables != nil && found.ours(found.get(v.tables[0]), v.tables[0]) {
			found.version, found.serves = i+1, v.serves
		}
	}
	_, err := query1(ctx, on, sqlstore.One(&found.lanes), s.sql.checkedLanes, s.name("{ready}"), s.tables.Prefix+"_lane_fits")
	return err
}

// SetID implements [sqlstore.Identifier].
func (s *store) SetID(ctx context.Context, db dialect.DB, id [16]byte) error {
	return s.migrateError(ctx, db, run(ctx, s.on(db), s.sql.setID, uuidText(id)))
}
