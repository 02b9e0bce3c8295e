package postgres

import (
	"database/sql/driver"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/outbox-suite/outbox/dialect"
)

// This file hides the differences between pgx, lib/pq and bun's pgdriver. A *sql.Tx
// does not reveal its driver, so all three get the same statements and arguments.

// portable replaces, in place, the arguments that drivers disagree about.
func portable(args []any) []any {
	for i, arg := range args {
		switch v := arg.(type) {
		case []byte:
			if v == nil {
				args[i] = nil // lib/pq may send an empty value instead of NULL
			}
		case []bool:
			args[i] = array[bool]{v}
		case []int32:
			args[i] = array[int32]{v}
		case []int64:
			args[i] = array[int64]{v}
		case []*int64:
			args[i] = array[*int64]{v}
		case []string:
			args[i] = array[string]{v}
		case []*string:
			args[i] = array[*string]{v}
		case [][]byte:
			args[i] = array[[]byte]{v}
		case []pgtype.UUID:
			args[i] = array[pgtype.UUID]{v}
		}
	}
	return args
}

// array is an array argument. pgx sends it in binary form, as a [pgtype.ArrayGetter].
// Other drivers send its Value.
type array[T any] struct{ pgtype.FlatArray[T] }

// typeMaps holds pgx's encoders, which are not safe for concurrent use.
var typeMaps = sync.Pool{New: func() any { return pgtype.NewMap() }}

// Value returns the array as text.
func (a array[T]) Value() (driver.Value, error) {
	m := typeMaps.Get().(*pgtype.Map)
	defer typeMaps.Put(m)
	text, err := m.Encode(0, pgtype.TextFormatCode, []T(a.FlatArray), nil)
	if text == nil {
		return nil, err
	}
	return string(text), err
}

// statement fills the table names into a statement. pgdriver substitutes arguments itself and recognizes no quoted
// names, nor comments before its version 1.3, so an apostrophe, a $1 or a -- in either could mislead it.
// statement therefore drops the comments and escapes such names.
func statement(text string, t dialect.Tables) string {
	lines := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool {
		return strings.HasPrefix(strings.TrimLeft(line, " "), "--")
	})
	parts := strings.Split(strings.Join(lines, "\n"), laneOID)
	for i, part := range parts {
		parts[i] = dialect.Expand(part, t, escape)
	}
	return strings.Join(parts, regclass(dialect.Expand("{lane}", t, quote)))
}

// laneOID stands for the lane table's OID in a statement. The server looks it up only when it parses the statement.
const laneOID = "{lane oid}"

// regclass returns the OID of a quoted name as a literal, which holds no apostrophe and no dollar sign.
func regclass(name string) string { return "E'" + literalEscapes.Replace(name) + "'::regclass" }

var literalEscapes = strings.NewReplacer(`\`, `\x5c`, `'`, `\x27`, `$`, `\x24`)

// escape quotes an identifier so that it holds no apostrophe, no dollar sign and no start of a comment.
func escape(name string) string {
	if !strings.ContainsAny(name, `'$`) && !strings.Contains(name, "--") {
		return quote(name)
	}
	return "U&" + quote(escapes.Replace(name))
}

var escapes = strings.NewReplacer(`\`, `\\`, `'`, `\0027`, `$`, `\0024`, `--`, `-\002d`)

// serverError returns what the server reported in err, whatever the driver. Its Code is
// empty if err is not from the server.
func serverError(err error) *pgconn.PgError {
	fields := func(field func(byte) string) *pgconn.PgError {
		return &pgconn.PgError{Code: field('C'), Message: field('M'), TableName: field('t'), ConstraintName: field('n'), Routine: field('R')}
	}
	var (
		pgx      *pgconn.PgError
		pq       interface{ Get(byte) string }
		pgdriver interface{ Field(byte) string }
		other    interface{ SQLState() string }
	)
	switch {
	case errors.As(err, &pgx):
		return pgx
	case errors.As(err, &pq):
		return fields(pq.Get)
	case errors.As(err, &pgdriver):
		return fields(pgdriver.Field)
	case errors.As(err, &other):
		return &pgconn.PgError{Code: other.SQLState()}
	}
	return &pgconn.PgError{}
}
