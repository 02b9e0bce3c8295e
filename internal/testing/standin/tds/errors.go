package tds

import (
	"cmp"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// A serverError is an error with SQL Server's number.
type serverError struct {
	number  int64
	message string
}

func (e *serverError) Error() string { return e.message }

var (
	errUntypedNull = errors.New("NULL has no type")
	errNoPlan      = &serverError{8622, "the hints allow no plan"}
)

const (
	syntaxError    = 102
	deadlock       = 1205
	truncated      = 2628
	updateConflict = 3960
)

// numbers maps PostgreSQL's error codes to SQL Server's.
var numbers = map[string]int64{
	"22003": 8115,  // overflow
	"23502": 515,   // NOT NULL
	"23503": 547,   // foreign key
	"23505": 2601,  // unique index
	"23514": 547,   // check
	"25006": 3906,  // read-only
	"28P01": 18456, // password
	"3F000": 2760,  // no schema
	"40001": updateConflict,
	"40P01": deadlock,
	"42501": 229,   // permission
	"42703": 207,   // no column
	"42P01": 208,   // no table
	"53300": 10928, // too many sessions
	"55P03": 1222,  // lock timeout
	"P0001": 50000, // THROW
	"TS308": 308,   // no index; see catalog.sql
}

// numbered returns err as SQL Server would number it. Anything unknown is a syntax error.
func numbered(err error) *serverError {
	if e, ok := errors.AsType[*serverError](err); ok {
		return e
	}
	e, ok := errors.AsType[*pgconn.PgError](err)
	switch {
	case !ok:
		return &serverError{syntaxError, err.Error()}
	case strings.HasPrefix(e.ConstraintName, "length_of_"):
		return &serverError{truncated, e.Message}
	}
	return &serverError{cmp.Or(numbers[e.Code], syntaxError), e.Message}
}
