package sqlserver

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
)

// routineMacros holds the placeholders that take arguments or contain others. COLLATE must precede the cast to varchar, which would
// otherwise use the database's code page.
var routineMacros = []struct {
	pattern *regexp.Regexp
	text    string
}{
	{regexp.MustCompile(`\{UTF-8 (@\w+)}`), `CAST(CAST($1 COLLATE Latin1_General_100_BIN2_UTF8 AS varchar(max)) AS varbinary(max))`},
	{regexp.MustCompile(`\{denied (\w+) (@\w+)}`), `COALESCE(HAS_PERMS_BY_NAME($2, N'OBJECT', N'$1'), 0) = 0`},
	{regexp.MustCompile(`\{check (\w+) (\d+)}`), `WHEN DATALENGTH(@raw_$1) > $2 THEN CONCAT(N'$1 has ', DATALENGTH(@raw_$1), N' bytes, the limit is $2')
        WHEN CHARINDEX(NCHAR(0), @$1 {binary}) > 0 THEN N'$1 contains a NUL character: remove it'`},
	{regexp.MustCompile(`\{is mangled (@\w+)}`), `SUBSTRING($1, 1, 8) {binary} = N'[object ' AND DATALENGTH($1) > 16 OR PATINDEX(N'%[^-0-9.eE+]%', $1 {binary}) = 0
            AND PATINDEX(N'%[0-9][eE][+0-9]%', $1 {binary}) > 0 AND PATINDEX(N'%[.+]%', $1 {binary}) > 0
            AND SUBSTRING(REPLACE($1 {binary}, N'-', N''), 2, 1) IN (N'.', N'e', N'E')`},
	{regexp.MustCompile(`\{check hex}`), `WHEN DATALENGTH(@hex) <> 64 OR PATINDEX(N'%[^0-9A-Fa-f]%', @hex {binary}) > 0 ` +
		`THEN N'id is not a UUID: pass it as text or as a uniqueidentifier'`},
}

// routineParts holds the other text that the routines share. The id has one parameter for each direction. With a
// single one, a loop would pass the last message's id to the next.
var routineParts = strings.NewReplacer(
	"{options}", `@id nvarchar(max) = NULL, @headers nvarchar(max) = NULL, @content_type nvarchar(max) = NULL, @delay float = NULL,
    @revision bigint = NULL, @revisions bit = NULL, @max_payload bigint = NULL, @message_id varchar(36) = NULL OUTPUT`,
	"{columns}", "lane, id, topic, [key], key_hash, type, content_type, payload, headers, revision",
	"{values}", "@lane, @raw_id, @raw_topic, @raw_key, @hash, @raw_type, @raw_content_type, @payload, @raw_headers, NULLIF(@revision, 0)",
	"{binary}", "COLLATE Latin1_General_BIN2",
	"{name of h}", "STRING_ESCAPE(SUBSTRING(h.[key], 1, 65), 'json')",
	"{zero ids}", "N'"+strings.Join(sqlstore.ZeroIDs, "',\n            N'")+"'",
	"{now}", now, "{epoch}", epoch, "{due}", after("@now", "@micros"),
	"{cancel}", cancelText("@raw_id", "@in_time"),
)

const (
	createProcedure = "CREATE OR ALTER PROCEDURE "

	// routinesSQL lists objects of any kind, because they all share one namespace. Type P is a procedure in T-SQL.
	routinesSQL = `
SELECT o.name, CASE WHEN o.type = 'P' THEN OBJECT_DEFINITION(o.object_id) ELSE N'' END
FROM sys.objects AS o WHERE o.schema_id = SCHEMA_ID(@p1) AND o.name IN (@p2, @p3, @p4, @p5)`
)

// Routines implements [optional.RoutineHost]. The procedures need SQL Server 2019, the first with UTF-8 collations.
func (s *store) Routines() optional.Routines {
	script := sqlstore.Script(files, "schema/routines.sql")
	for _, macro := range routineMacros {
		script = macro.pattern.ReplaceAllString(script, macro.text)
	}
	bare := &store{tables: dialect.Tables{Prefix: s.tables.Prefix, Lanes: s.tables.Lanes}}
	routines := sqlroutine.Parse(routineParts.Replace(script), s.tables, func(text string) string {
		return createProcedure + sqlstore.Qualifier(s.tables, quote) + sqlstore.ExpandLiterals(strings.TrimPrefix(text, createProcedure), bare.name)
	})
	return optional.Routines{
		Lanes: s.tables.Lanes, All: routines,
		// A procedure keeps these settings. With sqlcmd's default, it could not write to a table that has a filtered index.
		Frame: func(statements []string) string {
			return "SET QUOTED_IDENTIFIER ON;\nSET ANSI_NULLS ON;\nGO\n\n" + strings.Join(statements, ";\nGO\n\n") + ";\nGO\n"
		},
		// A procedure must be alone in its batch.
		Embed: func(statement string) string { return "EXEC (" + literal(statement) + ")" },
		List: func(ctx context.Context, tx *sql.Tx) ([]optional.FoundRoutine, error) {
			return s.listRoutines(ctx, tx, sqlroutine.Names(routines))
		},
		Read: read, Alter: s.alterRoutines, Remedy: routineRemedy,
		Privileges: "CREATE PROCEDURE and ALTER on the schema",
		Enqueue:    s.callEnqueue,
		Cancel: func(ctx context.Context, tx *sql.Tx, id string) (inTime bool, err error) {
			err = call(ctx, tx, &inTime, "DECLARE @result bit; EXEC "+sqlstore.Object(s.tables, quote, "cancel")+
				" @id = @p1, @in_time = @result OUTPUT; SELECT @result", sql.NullString{String: id, Valid: id != ""})
			return inTime, err
		},
		Record: func(ctx context.Context, tx *sql.Tx, consumer, id string) (fresh bool, err error) {
			err = call(ctx, tx, &fresh, "DECLARE @result bit; EXEC "+sqlstore.Object(s.tables, quote, "inbox_record")+
				" @consumer = @p1, @message_id = @p2, @is_new = @result OUTPUT; SELECT @result", consumer, id)
			return fresh, err
		},
	}
}

func literal(text string) string { return "N'" + strings.ReplaceAll(text, "'", "''") + "'" }

func (s *store) listRoutines(ctx context.Context, tx *sql.Tx, names []string) (list []optional.FoundRoutine, err error) {
	_, schema, err := s.who(ctx, tx)
	if err != nil {
		return nil, err
	}
	err = sqlstore.Each(ctx, tx, func(rows *sql.Rows) error {
		var name string
		var text sql.Null[string]
		if err := rows.Scan(&name, &text); err != nil {
			return err
		}
		qualified := quote(schema) + "." + quote(name)
		// The collation may ignore more than case.
		i := slices.IndexFunc(names, func(ours string) bool { return strings.EqualFold(ours, name) })
		switch {
		case i < 0:
			return fmt.Errorf("the server does not distinguish %s from a routine's name: rename it", qualified)
		case !text.Valid:
			return fmt.Errorf("%s exists, but this user cannot read it: if it is the outbox's, run the output of `outbox schema --grants`", qualified)
		}
		list = append(list, optional.FoundRoutine{Name: names[i], Text: text.V, Drop: "DROP PROCEDURE " + qualified})
		return nil
	}, routinesSQL, schema, names[0], names[1], names[2], names[3])
	return list, err
}

// alterRoutines runs do under the migration lock. The server creates an unqualified procedure in the user's default
// schema, so that must be the tables' schema.
func (s *store) alterRoutines(ctx context.Context, db dialect.DB, do func(*sql.Tx) error) error {
	return write(ctx, db, func(tx *sql.Tx) error {
		var actual, usual sql.Null[string]
		if _, err := sqlstore.QueryRow(ctx, tx, []any{new(sql.Null[string]), &actual, &usual}, s.sql.who, s.name("{meta}")); err != nil {
			return err
		}
		if s.tables.Schema == "" && actual.Valid && actual != usual {
			return fmt.Errorf("the tables are in %s, but the user's default schema is %s: name the outbox's schema with --schema or Config.Schema",
				quote(actual.V), quote(usual.V))
		}
		if err := s.lock(ctx, tx); err != nil {
			return err
		}
		return do(tx)
	})
}

func routineRemedy(err error) string {
	if _, ok := reported(err, 448); ok { // invalid collation
		return "they need the UTF-8 collations of SQL Server 2019: upgrade the server, or use the INSERT in docs/produce/other-languages.md"
	}
	// Error 2714 is a name that exists, and 3701 an object that cannot be altered.
	if _, ok := reported(err, 2714, 3701); ok || isDenied(err) {
		return "unless they exist and this user cannot see them, run `outbox migrate` as a user with CREATE PROCEDURE and ALTER on the schema, " +
			"or let one run the output of `outbox schema --routines`"
	}
	return ""
}

func (s *store) callEnqueue(ctx context.Context, tx *sql.Tx, c optional.RoutineCall) (id string, err error) {
	// The driver needs the type of a NULL.
	text := func(v sql.Null[string]) any { return sql.NullString{String: v.V, Valid: v.Valid} }
	name, payload := "enqueue", text(sql.Null[string]{V: string(c.Payload), Valid: c.Payload != nil})
	if c.Bytes {
		name, payload = "enqueue_bytes", c.Payload
	}
	list, args := " @topic = @p1, @key = @p2, @type = @p3, @payload = @p4", []any{text(c.Topic), text(c.Key), text(c.Type), payload}
	for _, o := range c.Options() {
		var value any = o.Text
		switch o.Name {
		case "delay":
			value = c.Delay.Seconds()
		case "revision":
			value = c.Revision
		case "revisions":
			value = int32(1)
		case "max_payload":
			value = c.MaxPayload
		}
		args = append(args, value)
		list += fmt.Sprintf(", @%s = @p%d", o.Name, len(args))
	}
	err = call(ctx, tx, &id, "DECLARE @result varchar(36); EXEC "+sqlstore.Object(s.tables, quote, name)+list+", @message_id = @result OUTPUT; SELECT @result", args...)
	return id, err
}

// call runs a batch that calls a routine and selects its result. It refuses text that the driver would alter.
func call(ctx context.Context, tx *sql.Tx, result any, batch string, args ...any) error {
	for _, arg := range args {
		if nullable, ok := arg.(sql.NullString); ok {
			arg = nullable.String
		}
		if text, ok := arg.(string); ok && !utf8.ValidString(text) {
			return fmt.Errorf("nvarchar cannot hold invalid UTF-8: %w", errors.ErrUnsupported)
		}
	}
	_, err := sqlstore.QueryRow(ctx, tx, []any{result}, batch, args...)
	return err
}
