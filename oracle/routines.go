package oracle

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	driver "github.com/sijms/go-ora/v2"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
)

// routineMacros holds the placeholders that take arguments.
var routineMacros = []struct {
	pattern *regexp.Regexp
	text    string
}{
	{regexp.MustCompile(`\{UTF-8 (.+)}`), `UTL_I18N.STRING_TO_RAW($1, 'AL32UTF8')`},
	{regexp.MustCompile(`\{is mangled (\w+)}`), `INSTR($1, '[object ') = 1 OR REGEXP_LIKE(TRANSLATE($1, '123456789', '000000000'), '^-?0([.]0+[eE][+]?|[eE][+])0+$$', 'c')`},
	{regexp.MustCompile(`\{refuse (.+)}`), `RAISE_APPLICATION_ERROR(-20000, 'outbox: ' || $1)`},
	{regexp.MustCompile(`\{check (\w+) (\S+) (\d+)}`), `WHEN UTL_RAW.LENGTH(raw_$1) > $3 THEN '$1 has ' || UTL_RAW.LENGTH(raw_$1) || ' bytes, the limit is $3'
        WHEN INSTR($2, CHR(0)) > 0 THEN '$1 contains a NUL character: remove it'`},
	// SQLAlchemy would take the :1 of a dynamic statement for its own parameter, so the literal is split after the colon.
	{regexp.MustCompile(`([ (]):(\d)`), `$1:' || '$2`},
}

// routineParts holds the other text that the routines share.
var routineParts = strings.NewReplacer(
	"{options}", `id VARCHAR2 DEFAULT NULL, headers CLOB DEFAULT NULL, content_type VARCHAR2 DEFAULT NULL, delay NUMBER DEFAULT NULL,
    revision NUMBER DEFAULT NULL, revisions NUMBER DEFAULT NULL, max_payload NUMBER DEFAULT NULL, empty_key NUMBER DEFAULT NULL`,
	"{columns}", "lane, id, topic, key, key_hash, type, content_type, revision, payload_empty",
	"{values}", "lane, raw_id, raw_topic, raw_key, key_hash, raw_type, raw_content_type, given, payload_empty",
	"{shown}", "SUBSTR(header_name, 1, 65)",
	"{zero ids}", "'"+strings.Join(sqlstore.ZeroIDs, "',\n            '")+"'",
	"{now}", now, "{epoch}", epoch,
)

const (
	createFunction = "CREATE OR REPLACE FUNCTION "

	// routinesSQL lists objects of any kind in the namespace of functions, with the line of the mark and the number of the compiler's
	// errors. The status would not do: the server compiles an invalid function again when it is called.
	routinesSQL = `
SELECT o.object_name,
    (SELECT MAX(s.text) FROM all_source s WHERE s.owner = o.owner AND s.name = o.object_name AND s.type = 'FUNCTION' AND s.text LIKE '%outbox routine, %'),
    (SELECT COUNT(*) FROM all_errors e WHERE e.owner = o.owner AND e.name = o.object_name AND e.type = 'FUNCTION' AND e.attribute = 'ERROR')
FROM all_objects o
WHERE o.namespace = 1 AND o.owner = NVL(:1, SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA')) AND o.object_name IN (:2, :3, :4, :5)`

	// compileErrorsSQL lists a function's errors in the compiler's order. "Statement ignored" comes before or after its cause.
	compileErrorsSQL = `
SELECT e.line, e.text FROM all_errors e
WHERE e.owner = NVL(:1, SYS_CONTEXT('USERENV', 'CURRENT_SCHEMA')) AND e.name = :2 AND e.type = 'FUNCTION' AND e.attribute = 'ERROR'
ORDER BY e.sequence`
)

// Routines implements [optional.RoutineHost]. Each statement ends with the semicolon that belongs to its PL/SQL.
func (s *store) Routines() optional.Routines {
	script := sqlstore.Script(files, "schema/routines.sql")
	for _, macro := range routineMacros {
		script = macro.pattern.ReplaceAllString(script, macro.text)
	}
	bare := &store{tables: dialect.Tables{Prefix: s.tables.Prefix, Lanes: s.tables.Lanes}}
	routines := sqlroutine.Parse(routineParts.Replace(script), s.tables, func(text string) string {
		return createFunction + sqlstore.Qualifier(s.tables, quote) + sqlstore.ExpandLiterals(strings.TrimPrefix(text, createFunction), bare.name)
	})
	names := sqlroutine.Names(routines)
	return optional.Routines{
		Lanes: s.tables.Lanes, All: routines,
		Frame: func(statements []string) string { return strings.Join(statements, "\n/\n\n") + "\n/\n" },
		List: func(ctx context.Context, tx *sql.Tx) ([]optional.FoundRoutine, error) {
			return s.listRoutines(ctx, tx, names)
		},
		Read: read,
		Alter: func(ctx context.Context, db dialect.DB, do func(*sql.Tx) error) error {
			return s.alterRoutines(ctx, db, names, do)
		},
		Remedy: routineRemedy, Blind: isDenied,
		Privileges: "CREATE PROCEDURE",
		Enqueue:    s.callEnqueue,
		Cancel: func(ctx context.Context, tx *sql.Tx, id string) (bool, error) {
			var inTime int64
			err := s.call(ctx, tx, "cancel", ":2", driver.Out{Dest: &inTime}, id)
			return inTime == 1, err
		},
		Record: func(ctx context.Context, tx *sql.Tx, consumer, id string) (bool, error) {
			var fresh int64
			err := s.call(ctx, tx, "inbox_record", ":2, :3", driver.Out{Dest: &fresh}, consumer, id)
			return fresh == 1, err
		},
	}
}

var errNotCompiled = errors.New("the server could not compile it")

func (s *store) listRoutines(ctx context.Context, tx *sql.Tx, names []string) (list []optional.FoundRoutine, err error) {
	type object struct {
		name   string
		mark   sql.Null[string]
		errors int
	}
	objects, err := sqlstore.Query(ctx, tx, func(o *object) []any { return []any{&o.name, &o.mark, &o.errors} },
		routinesSQL, fold(s.tables.Schema), fold(names[0]), fold(names[1]), fold(names[2]), fold(names[3]))
	for _, name := range names {
		for _, o := range objects {
			if o.name == fold(name) { // NLS_COMP may ignore case
				list = append(list, optional.FoundRoutine{Name: name, Text: o.mark.V, Broken: o.errors > 0, Drop: "DROP FUNCTION " + sqlstore.Qualifier(s.tables, quote) + quote(name)})
			}
		}
	}
	return list, err
}

// compileError returns the compiler's first errors for a routine.
func (s *store) compileError(ctx context.Context, tx *sql.Tx, name string) error {
	const most = 4
	rows, err := sqlstore.Query(ctx, tx, func(r *[2]string) []any { return []any{&r[0], &r[1]} }, compileErrorsSQL, fold(s.tables.Schema), fold(name))
	if err != nil {
		return err
	}
	var lines []string
	for _, r := range rows[:min(len(rows), most)] {
		lines = append(lines, "line "+r[0]+": "+strings.Join(strings.Fields(r[1]), " "))
	}
	return fmt.Errorf("%s: %w: %s", quote(name), errNotCompiled, strings.Join(lines, "; "))
}

// alterRoutines runs do, and then checks that the routines compiled: the server creates them even if they do not. Like
// Migrate it takes no lock, so it tries again if another process created or dropped a routine meanwhile.
func (s *store) alterRoutines(ctx context.Context, db dialect.DB, names []string, do func(*sql.Tx) error) (err error) {
	for range len(names) + 1 {
		err = s.write(ctx, db, do)
		// The name exists (1, 955), or no longer does (4043).
		if !hasCode(err, 1, 955, 4043) && (engine{}).Classify(err) != dialect.Conflict {
			break
		}
	}
	if err != nil && !hasCode(err, 24344) { // success with compilation error
		return err
	}
	return read(ctx, db, func(tx *sql.Tx) error {
		found, listErr := s.listRoutines(ctx, tx, names)
		for _, f := range found {
			if f.Broken && f.Text != "" {
				return s.compileError(ctx, tx, f.Name)
			}
		}
		return cmp.Or(listErr, err)
	})
}

// unreachable matches the compiler's errors for an object that does not exist, or that the owner may not use.
var unreachable = regexp.MustCompile(`PLS-00201|PLS-00904|ORA-00942|ORA-01031`)

func routineRemedy(err error) string {
	switch {
	case isDenied(err):
		return "unless they exist and this user cannot see them, run `outbox migrate` as the schema's owner with CREATE PROCEDURE, " +
			"or let an administrator run the output of `outbox schema --routines`"
	case errors.Is(err, errNotCompiled) && unreachable.MatchString(err.Error()):
		return "grant the schema's owner EXECUTE on DBMS_LOB, UTL_I18N, UTL_RAW and the JSON types, directly and not through a role, and migrate again"
	case errors.Is(err, errNotCompiled):
		return "report this with the server's version, and use the INSERT in docs/produce/other-languages.md meanwhile"
	}
	return ""
}

func (s *store) callEnqueue(ctx context.Context, tx *sql.Tx, c optional.RoutineCall) (id string, err error) {
	name, empty, payload := "enqueue", "EMPTY_CLOB()", any(driver.Clob{String: string(c.Payload), Valid: true})
	if c.Bytes {
		name, empty, payload = "enqueue_bytes", "EMPTY_BLOB()", driver.Blob{Data: c.Payload, Valid: true}
	}
	list, args := ":2, :3, :4", []any{driver.Out{Dest: &id, Size: 36}, c.Topic.V, c.Key.V, c.Type.V}
	bind := func(name string, value any) {
		args = append(args, value)
		list += fmt.Sprintf(", %s => :%d", name, len(args))
	}
	switch {
	case c.Payload == nil:
		list += ", NULL"
	case len(c.Payload) == 0:
		list += ", " + empty
	default:
		bind("payload", payload)
	}
	if c.Key.Valid && c.Key.V == "" {
		list += ", empty_key => 1"
	}
	for _, o := range c.Options() {
		switch o.Name {
		case "id", "content_type":
			bind(o.Name, o.Text)
		case "headers":
			bind(o.Name, driver.Clob{String: o.Text, Valid: true})
		case "revisions":
			list += ", revisions => 1"
		default: // a number, which would depend on the session's decimal character if it were bound as text
			list += ", " + o.Name + " => " + o.Text
		}
	}
	err = s.call(ctx, tx, name, list, args...)
	return id, err
}

// call calls a routine. The first argument takes the result. It refuses text that the driver would alter.
func (s *store) call(ctx context.Context, tx *sql.Tx, suffix, list string, args ...any) error {
	for _, arg := range args {
		if lob, ok := arg.(driver.Clob); ok {
			arg = lob.String
		}
		if text, ok := arg.(string); ok && !utf8.ValidString(text) {
			return fmt.Errorf("text cannot hold invalid UTF-8: %w", errors.ErrUnsupported)
		}
	}
	return sqlstore.Exec(ctx, tx, "BEGIN :1 := "+sqlstore.Object(s.tables, quote, suffix)+"("+list+"); END;", args...)
}
