package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
)

// headersPattern matches valid headers in the server's JSON text. MariaDB keeps the escapes that the caller wrote, even invalid ones.
const (
	headerName     = `"(?:[!#-9;-\[\]-~]++|\\["\\/]|\\u00(?!20|3[aA]|7[fF])[2-7])++"`
	headerValue    = `"(?:[^"\\]++|\\["\\/bft]|\\u(?!000[0aAdD]))*+"`
	headersPattern = `^[{](?:` + headerName + `: ` + headerValue + `(?:, )?)*+[}]$`
)

// pattern returns SQL for a regular expression that has no @. It avoids backslashes, which would not survive
// pasting into a program's string.
func pattern(text string) string {
	return "REPLACE('" + strings.ReplaceAll(text, `\`, "@") + "', '@', CHAR(92 USING ascii))"
}

// routineParts holds the text that the routines share.
var routineParts = strings.NewReplacer(
	"{not text}", "is not UTF-8 without NUL: connect with the character set utf8mb4, or pass CONVERT(value USING utf8mb4)",
	"{uuid}", pattern(`^[0-9a-fA-F]{8}(-?[0-9a-fA-F]{4}){3}-?[0-9a-fA-F]{12}\z`),
	"{RFC 3339}", pattern(`^[0-9]{4}-(0[1-9]|1[0-2])-(0[1-9]|[1-3][0-9])T([01][0-9]|2[0-3])(:[0-5][0-9]){2}([.][0-9]+)?(Z|[+-]([01][0-9]|2[0-3]):[0-5][0-9])\z`),
	"{headers}", pattern(headersPattern),
	"{columns}", "lane, id, topic, {key}, key_hash, type, content_type, payload, headers, revision",
	"{values}", `hash % {lanes}, raw_id, topic, {key}, IF({key} IS NULL, NULL, CAST(hash AS SIGNED)), type,
            COALESCE(content_type, 'application/json'), payload, COALESCE(headers, '{}'), revision`,
)

// These placeholders stand for the condition that a value is not text, and for a member of the options.
var (
	invalidPart = regexp.MustCompile(`\{invalid:(.+?)}`)
	optionPart  = regexp.MustCompile(`\{option:(.+?)}`)
)

// routinesScript returns the file of the routines, with their shared text filled in. The two routines
// that enqueue have one body, so that neither pays for a nested call.
func routinesScript() string {
	body := strings.TrimSpace(sqlstore.Script(files, "schema/enqueue.sql"))
	script := routineParts.Replace(strings.NewReplacer(
		"{enqueue text}", strings.Replace(body, "{, payload}", ", payload", 1),
		"{enqueue bytes}", strings.Replace(body, "{, payload}", "", 1),
	).Replace(sqlstore.Script(files, "schema/routines.sql")))
	script = invalidPart.ReplaceAllString(script, "INSTR($1, X'00') OR NOT (CAST(CONVERT($1 USING utf8mb4) AS BINARY) <=> $1)")
	return optionPart.ReplaceAllString(script, "JSON_UNQUOTE(JSON_EXTRACT(given, '$$.$1'))")
}

const routinesSQL = `
SELECT routine_name, routine_comment FROM information_schema.routines
WHERE routine_schema = COALESCE(?, DATABASE()) AND routine_type = 'PROCEDURE' AND routine_name IN (?, ?, ?, ?)`

// A routine keeps the sql_mode and the collation of the session that creates it. In a strict mode, MariaDB would
// fail the checks for UTF-8 with an error that names no argument.
const (
	plainSessionSQL = `SET @outbox_sql_mode = @@SESSION.sql_mode, @outbox_collation = @@SESSION.collation_connection,
    SESSION sql_mode = '', collation_connection = 'utf8mb4_general_ci'`
	restoreSessionSQL = `SET SESSION sql_mode = @outbox_sql_mode, collation_connection = @outbox_collation`
	clearVariablesSQL = `SET @outbox_sql_mode = NULL, @outbox_collation = NULL`
)

// scriptCheckSQL begins a script. Outside a routine, only an invalid setting can raise an error on a condition.
const scriptCheckSQL = `-- To replace older routines, drop them first, and apply the grants again afterwards.
SET SESSION sql_mode = IF((SELECT lanes FROM {meta}) = {lanes}, @@SESSION.sql_mode, 'the outbox does not have {lanes} lanes: pass its number to outbox schema as --lanes')`

// hideFromSqlc lets the script stand among migrations that sqlc reads. The last line is sql-migrate's mark for a rollback,
// which the tools in [sqlroutine.Tools] take for a comment.
const hideFromSqlc = `-- sqlc cannot read stored procedures. The next line only makes it skip the rest of this file.
-- +migrate Down

`

// Routines implements [optional.RoutineHost].
func (s *store) Routines() optional.Routines {
	bare := dialect.Tables{Prefix: s.tables.Prefix, Lanes: s.tables.Lanes}
	routines := sqlroutine.Parse(routinesScript(), bare, func(text string) string {
		_, text, _ = strings.Cut(text, "{routine:")
		suffix, text, _ := strings.Cut(text, "}")
		return "CREATE PROCEDURE " + s.object(suffix) + expand(text, bare)
	})
	return optional.Routines{
		Lanes: s.tables.Lanes, All: routines, Preface: hideFromSqlc,
		Before: []string{s.name(scriptCheckSQL), plainSessionSQL}, After: []string{restoreSessionSQL},
		Frame: func(statements []string) string {
			return "DELIMITER //\n\n" + strings.Join(statements, " //\n\n") + " //\n\nDELIMITER ;\n"
		},
		List: func(ctx context.Context, tx *sql.Tx) ([]optional.FoundRoutine, error) {
			return s.listRoutines(ctx, tx, sqlroutine.Names(routines))
		},
		Read:  readCommitted,
		Alter: s.alterRoutines, Replace: s.replaceRoutine, Callers: s.findCallers,
		Remedy: routineRemedy, Blind: func(err error) bool { return hasNumber(err, 1044) }, // ER_DBACCESS_DENIED_ERROR
		Privileges: "CREATE ROUTINE",
		Enqueue:    s.callEnqueue,
		Cancel: func(ctx context.Context, tx *sql.Tx, id string) (inTime bool, err error) {
			err = s.call(ctx, tx, "cancel", &inTime, sql.Null[string]{V: id, Valid: id != ""})
			return inTime, err
		},
		Record: func(ctx context.Context, tx *sql.Tx, consumer, id string) (fresh bool, err error) {
			err = s.call(ctx, tx, "inbox_record", &fresh, consumer, id)
			return fresh, err
		},
	}
}

// alterRoutines runs do under the migration lock, in a session that is set up as for a script.
func (s *store) alterRoutines(ctx context.Context, db dialect.DB, do func(*sql.Tx) error) error {
	return s.alter(ctx, db, tableWait, migrateWait, func(tx *sql.Tx) error {
		if err := sqlstore.Exec(ctx, tx, plainSessionSQL); err != nil {
			return err
		}
		err := do(tx)
		again, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		return cmp.Or(err, sqlstore.Exec(again, tx, restoreSessionSQL), sqlstore.Exec(again, tx, clearVariablesSQL))
	})
}

func (s *store) listRoutines(ctx context.Context, tx *sql.Tx, names []string) (list []optional.FoundRoutine, err error) {
	found, err := sqlstore.Query(ctx, tx, func(f *optional.FoundRoutine) []any { return []any{&f.Name, &f.Text} },
		routinesSQL, s.names()[0], names[0], names[1], names[2], names[3])
	for _, f := range found {
		if slices.Contains(names, f.Name) { // the server ignores case and accents
			f.Drop = "DROP PROCEDURE " + s.object(strings.TrimPrefix(f.Name, s.tables.Prefix+"_"))
			list = append(list, f)
		}
	}
	return list, err
}

func routineRemedy(err error) string {
	switch {
	case errors.Is(err, errGrantsLost):
		return "run `outbox migrate` as a user with CREATE ROUTINE and the GRANT OPTION on the database, and SELECT on mysql.procs_priv; or drop the routines, migrate, and grant them again"
	case hasNumber(err, 1044, 1370): // ER_DBACCESS_DENIED_ERROR, ER_PROCACCESS_DENIED_ERROR
		return "unless they exist and this user cannot see them, run `outbox migrate` as a user with CREATE ROUTINE, and ALTER ROUTINE to replace one, " +
			"or let one run the output of `outbox schema --routines`"
	case hasNumber(err, 1227): // ER_SPECIFIC_ACCESS_DENIED_ERROR
		return "an administrator created them, so run `outbox migrate` as one"
	case hasNumber(err, 1304): // ER_SP_ALREADY_EXISTS
		return "this user cannot see that procedure, or its name differs only in case; if it is not the outbox's, rename it and migrate again"
	}
	return ""
}

func (s *store) callEnqueue(ctx context.Context, tx *sql.Tx, c optional.RoutineCall) (id string, err error) {
	var members []string
	for _, o := range c.Options() {
		if !o.IsJSON {
			quoted, _ := json.Marshal(o.Text) // a string always encodes
			o.Text = string(quoted)
		}
		members = append(members, `"`+o.Name+`": `+o.Text)
	}
	options := sql.Null[string]{V: "{" + strings.Join(members, ", ") + "}", Valid: len(members) > 0}
	name := "enqueue"
	if c.Bytes {
		name = "enqueue_bytes"
	}
	err = s.call(ctx, tx, name, &id, c.Topic, c.Key, c.Type, c.Argument(), options)
	return id, err
}

// call calls a routine, and scans its last parameter into result.
func (s *store) call(ctx context.Context, tx *sql.Tx, suffix string, result any, args ...any) error {
	err := sqlstore.Exec(ctx, tx, "CALL "+s.object(suffix)+"("+strings.Repeat("?, ", len(args))+"@outbox_result)", args...)
	if err == nil {
		_, err = sqlstore.QueryRow(ctx, tx, []any{result}, "SELECT @outbox_result")
	}
	return err
}
