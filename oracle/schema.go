package oracle

import (
	"context"
	"database/sql"
	"embed"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/diagnose"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

//go:embed schema/*.sql
var files embed.FS

// Steps returns the DDL. The schema's user is not part of it: it must exist.
func (s *store) Steps() []dialect.Step { return sqlstore.Steps(files, s.name) }

// statementsOf returns the statements of a version, without comments. It splits the text
// before filling in names, which may contain anything.
func (s *store) statementsOf(version int) (list []string) {
	var b strings.Builder
	for line := range strings.Lines(sqlstore.StepScript(files, version)) {
		if !strings.HasPrefix(strings.TrimSpace(line), "--") {
			b.WriteString(line)
		}
	}
	for part := range strings.SplitSeq(b.String(), ";\n") {
		if part = strings.TrimSpace(part); part != "" {
			list = append(list, s.name(part))
		}
	}
	return list
}

// name fills names into a text.
func (s *store) name(text string) string { return expand(text, s.tables) }

// indexNames lists the placeholders of the unique keys and of the indexes that statements rely on, grouped by the
// schema version that adds them.
var indexNames = [][]string{{
	"{name:pk}", "{name:id}",
	"{name:parked_pk}", "{name:parked_due_at}", "{name:parked_blocked}", "{name:parked_key}", "{name:parked_id}", "{name:parked_scheduled_id}",
	"{name:done_pk}", "{name:done_pos}", "{name:done_id}",
	"{name:lane_pk}", "{name:inbox_pk}", "{name:inbox_recorded_at}", "{name:meta_pk}",
}, {
	"{name:revision_key}", "{name:progress_key}",
}, {
	"{name:audit_pk}", "{name:audit_id}",
}, {
	"{name:relay_pk}",
}, nil, {
	"{name:receiver_pk}",
}, {
	"{name:control_pk}",
}}

// standing is the state of the schema in the database.
type standing struct {
	diagnose.Facts
	product, release string // of the server
	role             string // of the database
	database         string // the names of the database and its container
	owner, user      string // the tables' owner and the session's user
	// sees reports whether the user can see all of the owner's tables. Only then is a table that was not found really
	// missing. Without a grant, the dictionary hides a table and the server reports ORA-00942.
	sees   bool
	tables map[string]bool
	// deferred marks the tables without segments, and temporary those that keep no rows.
	deferred, temporary map[string]bool
	indexes             map[string]string // the status of each, by name
	id                  []byte
}

func (st standing) standby() bool { return isStandby(st.role) }

func isStandby(role string) bool { return role != "" && role != "PRIMARY" }

// standing reads the state of the schema. Another process may be migrating, so it reads meta first and the tables
// afterwards. If meta had no row but other tables exist, it reads meta again. It looks for messages only if it is migrating.
func (s *store) standing(ctx context.Context, db dialect.DB, migrating bool) (st standing, err error) {
	err = read(ctx, db, func(tx *sql.Tx) error {
		st.Facts = diagnose.Facts{Lanes: s.tables.Lanes, Name: s.name, Resumes: true, Tables: make(map[string]diagnose.Presence)}
		if _, err := sqlstore.QueryRow(ctx, tx, []any{&st.product, &st.release, &st.role, &st.owner, &st.user, &st.sees, &st.database}, s.sql.session); err != nil {
			return err
		}
		if s.tables.Schema != "" {
			st.owner = fold(s.tables.Schema)
		}
		st.sees = st.sees || st.owner == st.user
		err := s.standingNames(ctx, tx, &st)
		if err == nil && st.tables[s.bare("{meta}")] && st.Tables["{meta}"] == diagnose.Absent { // it is not taken
			if err = s.standingMeta(ctx, tx, &st); err == nil {
				err = s.standingTables(ctx, tx, &st)
			}
			if err == nil && st.Row == nil && len(st.tables) > 1 {
				err = s.standingMeta(ctx, tx, &st)
			}
		}
		if err != nil {
			return err
		}
		s.notePresence(&st)
		return st.Read(s.queries(ctx, tx, st.owner, migrating))
	})
	return st, err
}

// notePresence marks the tables that exist, and those that the user's grants may hide. Older grants leave out the tables of optional steps.
func (s *store) notePresence(st *standing) {
	required := sqlstore.UpTo(sqlstore.Required, sqlstore.TableNames)
	for _, table := range slices.Concat(sqlstore.TableNames...) {
		switch {
		case st.Tables[table] != diagnose.Absent:
		case st.tables[s.bare(table)]:
			st.Tables[table] = diagnose.Present
		case !slices.Contains(required, table), !st.sees && st.Row != nil:
			st.Tables[table] = diagnose.Unseen
		}
	}
}

// lastLane finds the number of lanes in the check lane_fits.
var lastLane = regexp.MustCompile(`(\d+) - 1`)

func (s *store) queries(ctx context.Context, tx *sql.Tx, owner string, migrating bool) diagnose.Queries {
	q := diagnose.Queries{
		CheckedLanes: func() (int, error) {
			var check string
			_, err := sqlstore.QueryRow(ctx, tx, []any{&check}, s.sql.condition, owner, s.bare("{name:lane_fits}"))
			if match := lastLane.FindStringSubmatch(check); match != nil {
				return strconv.Atoi(match[1])
			}
			return 0, err
		},
		LaneRows: func(lanes int) (inRange, outside int, err error) {
			_, err = sqlstore.QueryRow(ctx, tx, []any{&inRange, &outside}, s.sql.lanes, lanes, lanes)
			return inRange, outside, err
		},
	}
	if migrating {
		q.InUse = func() (bool, error) {
			var empty bool
			_, err := sqlstore.QueryRow(ctx, tx, []any{&empty}, s.sql.empty)
			return !empty, err
		}
	}
	return q
}

// standingMeta reads meta's row.
func (s *store) standingMeta(ctx context.Context, tx *sql.Tx, st *standing) error {
	var m diagnose.Meta
	found, err := sqlstore.QueryRow(ctx, tx, []any{&m.Serves, &m.Lanes}, s.sql.meta)
	if err != nil {
		return err
	}
	_, err = sqlstore.QueryRow(ctx, tx, []any{&st.id}, s.sql.id)
	if st.IDColumn = err == nil; err != nil && !hasCode(err, 904) {
		return err
	}
	if m.Serves >= sqlstore.Required {
		if _, err := sqlstore.QueryRow(ctx, tx, []any{&m.Version}, s.sql.step); err != nil && !hasCode(err, 904) {
			return err
		}
	}
	if m.Version, m.HasID = max(m.Serves, m.Version), len(st.id) > 0; found {
		st.Row = &m
	}
	return nil
}

// SetID implements [optional.Identifier].
func (s *store) SetID(ctx context.Context, db dialect.DB, id [16]byte) error {
	return s.exec(ctx, db, s.sql.setID, id[:])
}

// ownerAndTables returns the arguments of a dictionary query.
func (s *store) ownerAndTables(owner string) []any {
	args := []any{owner}
	for _, placeholder := range slices.Concat(sqlstore.TableNames...) {
		args = append(args, s.bare(placeholder))
	}
	return args
}

// standingTables reads which tables and indexes exist.
func (s *store) standingTables(ctx context.Context, tx *sql.Tx, st *standing) error {
	st.tables, st.indexes = make(map[string]bool), make(map[string]string)
	st.deferred, st.temporary = make(map[string]bool), make(map[string]bool)
	args := s.ownerAndTables(st.owner)
	// Callers compare the names again, because NLS_COMP may ignore case.
	tables, err := sqlstore.Query(ctx, tx, func(t *[3]string) []any { return []any{&t[0], &t[1], &t[2]} }, s.sql.tables, args...)
	if err != nil {
		return err
	}
	for _, t := range tables {
		if name := t[0]; slices.Contains(args, any(name)) {
			st.tables[name], st.temporary[name] = true, t[2] == "Y"
			st.deferred[name] = t[1] == "NO" && !st.temporary[name]
		}
	}
	indexes, err := sqlstore.Query(ctx, tx, func(i *[2]string) []any { return []any{&i[0], &i[1]} }, s.sql.indexes, args...)
	for _, i := range indexes {
		st.indexes[i[0]] = i[1]
	}
	return err
}

// bare is the unquoted, unqualified name of a placeholder, as the server keeps it.
func (s *store) bare(placeholder string) string {
	return dialect.Expand(placeholder, dialect.Tables{Prefix: s.tables.Prefix, Lanes: s.tables.Lanes}, fold)
}

// unmade returns the quoted names of a version's missing tables and indexes, if the user could see them.
func (s *store) unmade(st standing, version int) (names []string) {
	for _, placeholder := range append(sqlstore.UpTo(version, sqlstore.TableNames), sqlstore.UpTo(version, indexNames)...) {
		if _, index := st.indexes[s.bare(placeholder)]; st.sees && !index && !st.tables[s.bare(placeholder)] {
			names = append(names, s.name(placeholder))
		}
	}
	return names
}
