package mysql

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
)

// This file keeps producers working when the routines are replaced or lost.

const (
	routineGrantsSQL = `
SELECT user, host, proc_priv FROM mysql.procs_priv
WHERE db = IF(@@lower_case_table_names = 0, ?, LOWER(?)) AND routine_name = ? AND routine_type = 'PROCEDURE' AND proc_priv <> ''`

	triggersSQL = `SELECT trigger_name, action_statement FROM information_schema.triggers WHERE event_object_schema = ?`
)

var errGrantsLost = errors.New("this user cannot create the routines again with their grants, so the old routines stay")

// replaceRoutine implements [optional.Routines.Replace]. MySQL can only drop a procedure and create it again, so
// its grants are copied. If the user may not copy them, the old routine stays, unless it has another number of lanes.
func (s *store) replaceRoutine(ctx context.Context, tx *sql.Tx, r optional.Routine, old optional.FoundRoutine) ([]string, bool, error) {
	var st standing
	if err := s.readSession(ctx, tx, &st); err != nil {
		return nil, false, err
	}
	if strings.Contains(st.server, "MariaDB") {
		return []string{strings.Replace(r.Create[0], "CREATE ", "CREATE OR REPLACE ", 1)}, true, nil
	}
	replace := append([]string{old.Drop}, r.Create...)
	grants, err := sqlstore.Query(ctx, tx, func(g *grant) []any { return []any{&g.user, &g.host, &g.rights} }, routineGrantsSQL, st.schema, st.schema, r.Name)
	if err == nil {
		err = s.rehearse(ctx, tx, grants)
	}
	if !isDenied(err) && !hasNumber(err, 1044, 1370) { // ER_DBACCESS_DENIED_ERROR, ER_PROCACCESS_DENIED_ERROR
		return append(replace, grantAll(grants, strings.TrimPrefix(old.Drop, "DROP PROCEDURE "))...), true, err
	}
	if sqlroutine.Fits(old, s.tables.Lanes) {
		return nil, false, fmt.Errorf("%w (%w)", errGrantsLost, err)
	}
	if err := s.rehearse(ctx, tx, nil); err == nil {
		return replace, false, nil
	}
	switch {
	case s.checksLanes(ctx, tx):
	case strings.HasPrefix(r.Name, s.tables.Prefix+"_enqueue"):
		// Failing calls are better than a key in two lanes. Drop the routine now, because the first creation will fail.
		return r.Create, false, sqlstore.Exec(ctx, tx, old.Drop)
	default:
		err = fmt.Errorf("except those that enqueue, which had another number of lanes: %w", err)
	}
	return nil, false, fmt.Errorf("%w (%w)", errGrantsLost, err)
}

// checksLanes reports whether the tables are known to refuse a message in the wrong lane. The routines do not check that.
func (s *store) checksLanes(ctx context.Context, tx *sql.Tx) bool {
	create, err := s.definition(ctx, tx)
	return err == nil && laneCheck.MatchString(create)
}

// rehearse proves on a procedure of its own that the user may create one and make the grants. A grant on the
// old routine would prove nothing, because the user's rights on it end with it.
func (s *store) rehearse(ctx context.Context, tx *sql.Tx, grants []grant) error {
	name := s.object("try_" + rand.Text()[:8])
	err := sqlstore.Exec(ctx, tx, "CREATE PROCEDURE "+name+"() SQL SECURITY INVOKER DO 0")
	if err != nil {
		return err
	}
	for _, statement := range grantAll(grants, name) {
		err = sqlstore.Exec(ctx, tx, statement)
		if err != nil {
			break
		}
	}
	again, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	return cmp.Or(err, sqlstore.Exec(again, tx, "DROP PROCEDURE "+name))
}

// A grant is a row of mysql.procs_priv. Its rights are some of Execute, Alter Routine and Grant.
type grant struct{ user, host, rights string }

// grantAll returns the statements that make the grants on a procedure.
func grantAll(grants []grant, procedure string) (statements []string) {
	for _, g := range grants {
		rights := strings.Replace(g.rights, "Grant", "GRANT OPTION", 1)
		statements = append(statements, fmt.Sprintf("GRANT %s ON PROCEDURE %s TO %s@%s", rights, procedure, quote(g.user), quote(g.host)))
	}
	return statements
}

// procedureCall matches a call with arguments, and captures its schema, if it names one, and its procedure. It also
// matches strings and comments, without a capture, so that no call is found inside them.
var procedureCall = regexp.MustCompile(strings.ReplaceAll(
	`(?is)'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|/\*.*?\*/|(?:#|--\s)[^\n]*|\bCALL\s*(?:NAME\s*[.]\s*)?NAME\s*\(`,
	"NAME", "(`(?:[^`]|``)+`|[^\\s`.(]+)"))

// findCallers implements [optional.Routines.Callers]. Like [store.foreignKeys], it searches the outbox's database and the
// session's. The server shows only the triggers of tables that the user has the TRIGGER privilege on.
func (s *store) findCallers(ctx context.Context, tx *sql.Tx, names []string) (callers []optional.Caller, err error) {
	var st standing
	if err := s.readSession(ctx, tx, &st); err != nil {
		return nil, err
	}
	is := func(written, name string) bool {
		return strings.EqualFold(written, name) || strings.EqualFold(written, quote(name))
	}
	triggerOf := make(map[string]string)
	for _, schema := range slices.Compact([]string{st.schema, st.current}) {
		triggers, err := sqlstore.Query(ctx, tx, func(t *[2]string) []any { return []any{&t[0], &t[1]} }, triggersSQL, schema)
		if err != nil {
			return nil, err
		}
		for _, t := range triggers {
			for _, call := range procedureCall.FindAllStringSubmatch(t[1], -1) {
				i := slices.IndexFunc(names, func(name string) bool { return is(call[2], name) })
				if i >= 0 && (is(call[1], st.schema) || call[1] == "" && schema == st.schema) {
					triggerOf[names[i]] = quote(schema) + "." + quote(t[0])
				}
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(triggerOf)) {
		// The user's own procedure may have this name in another case, and must not be called.
		listed, err := sqlstore.QueryRow(ctx, tx, []any{new(string), new(string)}, routinesSQL, st.schema, name, name, name, name)
		if err != nil {
			return nil, err
		} else if listed {
			continue
		}
		// Only a call tells a missing routine from a hidden one. The user may not run a hidden one.
		err = sqlstore.Exec(ctx, tx, "CALL "+quote(st.schema)+"."+quote(name)+"()")
		callers = append(callers, optional.Caller{Trigger: triggerOf[name], Routine: name, Fails: hasNumber(err, 1305)}) // ER_SP_DOES_NOT_EXIST
	}
	return callers, nil
}
