package postgres

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
)

// The routines have their own search path, which is the outbox's schema. So they write to the tables beside them,
// whatever the caller's path is. The path is a name. If the schema is renamed and another takes the name, they refuse to run.

// routineParts holds the text that the routines share.
var routineParts = strings.NewReplacer(
	"{options}", `id uuid = NULL, headers jsonb = NULL, content_type text = NULL, delay interval = NULL,
    revision bigint = NULL, revisions boolean = NULL, max_payload integer = NULL`,
	"{types}", "uuid, jsonb, text, interval, bigint, boolean, integer",
	"{passed}", "id, headers, content_type, delay, revision, revisions, max_payload",
	"{columns}", "lane, id, topic, key, key_hash, type, content_type, payload, headers, revision",
	"{values}", `(hash % {lanes} + {lanes} + CASE WHEN hash < 0 THEN {wrap} ELSE 0 END) % {lanes}, id, topic, key, CASE WHEN key IS NOT NULL THEN hash END,
            type, coalesce(nullif(content_type, ''), 'application/json'), payload, coalesce(encoded, '{}'), nullif(revision, 0)`,
)

// checkSchema is the placeholder for the refusal after a rename. Its argument is how the routine's signature begins. The
// stack begins with the routine itself, and qualifies its name only if its search path no longer leads to it.
var checkSchema = regexp.MustCompile(`\{check schema (.+)}`)

// LIKE is much cheaper than ~.
const checkSchemaSQL = `GET DIAGNOSTICS stack = PG_CONTEXT;
    IF split_part(stack, '$1', 1) LIKE '%.%' AND split_part(stack, '$1', 1) ~ '[.]([a-z0-9_]+|"([^"]|"")+")$$' THEN
        RAISE invalid_parameter_value USING MESSAGE =
            'outbox: this routine was made for a schema of another name, and would write there: run ` + "`outbox migrate`" + ` on its own schema';
    END IF;`

const (
	// On Citus, an older routine that inserts with VALUES counts as broken too; see citus.go.
	routinesSQL = `
SELECT p.proname::text, p.prosrc,
    NOT coalesce(starts_with(p.proconfig[1], 'search_path=' || quote_ident(n.nspname) || ','), false)
        OR strpos(p.prosrc, 'VALUES ((hash ') > 0 AND ` + hasCitusSQL + `,
    format('DROP ROUTINE %I.%I(%s)', n.nspname, p.proname, pg_get_function_identity_arguments(p.oid))
FROM pg_catalog.pg_proc AS p JOIN pg_catalog.pg_namespace AS n ON n.oid = p.pronamespace
WHERE p.proname = ANY ($1::text[]::name[]) AND n.nspname = $2::text`

	routinePathSQL = `SELECT set_config('search_path', string_agg(quote_ident(s), ', ') || ', pg_temp', true) FROM unnest($1::text[]) AS s`

	scriptCheckSQL = `-- To replace older routines, drop them first, and apply the grants again afterwards.
DO $$ BEGIN
    IF (SELECT lanes FROM {meta}) <> {lanes} THEN
        RAISE 'the outbox does not have {lanes} lanes: pass its number to outbox schema as --lanes';
    END IF;
END $$`
	scriptBeforeSQL = `-- The routines are created beside the tables, and keep that schema as their search path.
SELECT set_config('outbox.search_path', current_setting('search_path'), false),
    set_config('search_path', relnamespace::regnamespace || ', pg_temp', false)
FROM pg_catalog.pg_class WHERE oid = pg_typeof(NULL::{meta})::text::regclass`
	scriptAfterSQL = `SELECT set_config('search_path', current_setting('outbox.search_path'), false)`
)

// Routines implements [optional.RoutineHost].
func (s *store) Routines() optional.Routines {
	bare := dialect.Tables{Prefix: s.tables.Prefix, Lanes: s.tables.Lanes}
	script := checkSchema.ReplaceAllString(sqlstore.Script(files, "schema/routines.sql"), checkSchemaSQL)
	routines := sqlroutine.Parse(routineParts.Replace(script), bare, func(text string) string { return dialect.Expand(text, bare, escape) })
	return optional.Routines{
		Lanes: s.tables.Lanes, All: routines,
		Before: []string{dialect.Expand(scriptCheckSQL, s.tables, escape), s.name(scriptBeforeSQL)}, After: []string{scriptAfterSQL}, Atomic: true,
		List: func(ctx context.Context, tx *sql.Tx) ([]optional.FoundRoutine, error) {
			p, err := s.locate(ctx, tx)
			if err != nil {
				return nil, err
			}
			return query(ctx, tx, func(f *optional.FoundRoutine) []any { return []any{&f.Name, &f.Text, &f.Broken, &f.Drop} },
				routinesSQL, sqlroutine.Names(routines), p.home())
		},
		Read: func(ctx context.Context, db dialect.DB, do func(*sql.Tx) error) error {
			_, err := inTx(ctx, db, func(tx *sql.Tx) (bool, error) { return false, do(tx) })
			return err
		},
		Alter: s.alterRoutines, Remedy: routineRemedy,
		Privileges: "CREATE on the schema and USAGE on the language plpgsql",
		Replace: func(_ context.Context, _ *sql.Tx, r optional.Routine, _ optional.FoundRoutine) (statements []string, _ bool, _ error) {
			for _, create := range r.Create {
				statements = append(statements, strings.Replace(create, "CREATE FUNCTION ", "CREATE OR REPLACE FUNCTION ", 1))
			}
			return statements, true, nil
		},
		Enqueue: s.callEnqueue,
		Cancel: func(ctx context.Context, tx *sql.Tx, id string) (inTime bool, err error) {
			_, err = query1(ctx, tx, []any{&inTime}, "SELECT "+sqlstore.Object(s.tables, quote, "cancel")+"(nullif($1::text, '')::uuid)", id)
			return inTime, err
		},
		Record: func(ctx context.Context, tx *sql.Tx, consumer, id string) (fresh bool, err error) {
			var args callArgs
			list := args.add(consumer) + ", " + args.add(id)
			_, err = query1(ctx, tx, []any{&fresh}, "SELECT "+sqlstore.Object(s.tables, quote, "inbox_record")+"("+list+")", args...)
			return fresh, err
		},
	}
}

// alterRoutines runs do under the migration lock, with the routines' search path.
func (s *store) alterRoutines(ctx context.Context, db dialect.DB, do func(*sql.Tx) error) error {
	_, err := s.migrating(ctx, db, func(tx *sql.Tx) (bool, error) {
		p, err := s.locate(ctx, tx)
		if err == nil {
			err = run(ctx, tx, routinePathSQL, p.own)
		}
		if err == nil {
			err = do(tx)
		}
		return true, err
	})
	return withoutHint(err)
}

func routineRemedy(err error) string {
	if isDenied(err) {
		return "run `outbox migrate` as a role with CREATE on the schema and USAGE on the language plpgsql, or let one run the output of `outbox schema --routines`; " +
			"only their owner may replace them"
	}
	return ""
}

func (s *store) callEnqueue(ctx context.Context, tx *sql.Tx, c optional.RoutineCall) (id string, err error) {
	var args callArgs
	name, list := "enqueue", ""
	for _, text := range []sql.Null[string]{c.Topic, c.Key, c.Type} {
		value, _ := text.Value() // a string or nil
		list += args.add(value) + ", "
	}
	list += args.add(c.Argument())
	if c.Bytes {
		name, list = "enqueue_bytes", list+"::bytea"
	}
	for _, option := range c.Options() {
		list += ", " + option.Name + " => " + args.add(option.Text)
	}
	_, err = query1(ctx, tx, []any{&id}, "SELECT "+sqlstore.Object(s.tables, quote, name)+"("+list+")::text", args...)
	return id, err
}

// callArgs holds the arguments of a call.
type callArgs []any

// add adds an argument and returns its placeholder. pgdriver drops NUL from a string and replaces invalid
// UTF-8, so such text travels as bytes. The server then sees it with every driver.
func (a *callArgs) add(value any) string {
	placeholder := fmt.Sprint("$", len(*a)+1)
	if text, ok := value.(string); ok && (!utf8.ValidString(text) || strings.Contains(text, "\x00")) {
		value, placeholder = []byte(text), "convert_from("+placeholder+"::bytea, 'UTF8')"
	}
	*a = append(*a, value)
	return placeholder
}
