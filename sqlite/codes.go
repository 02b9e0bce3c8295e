package sqlite

import (
	"errors"
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/sqlite/internal/code"
)

// resultCode returns the extended result code in err, or 0. modernc's driver and its forks have a Code method, and
// repeat the code in the text. Importing any other driver would link it into every program, so its text must do.
//
// Reflection could find the code in mattn's errors, but it would serve only the drivers that we know.
func resultCode(err error) int {
	var e interface {
		error
		Code() int
	}
	if errors.As(err, &e) && strings.Contains(e.Error(), fmt.Sprintf(" (%d)", e.Code())) {
		return e.Code()
	}
	return findCode(err)
}

// words lists how SQLite's messages begin. The first match counts. ncruces's driver puts the code's own text before them.
var words = []struct {
	prefix string
	code   int
}{
	{"database is locked", code.Busy},
	{"database table is locked", code.Locked},
	{"database schema is locked", code.Locked},
	{"attempt to write a readonly database", code.ReadOnly},
	{"database or disk is full", code.Full},
	{"unable to open database file", code.CantOpen},
	{"locking protocol", code.Protocol},
	{"disk I/O error", code.IOErr},
	{"sqlite3: interrupted", code.Interrupt},
	{"UNIQUE constraint failed", code.ConstraintUnique},
	{"sqlite3: constraint failed: UNIQUE", code.ConstraintUnique},
	{"sqlite3: constraint failed", code.Constraint},
	{"CHECK constraint failed", code.Constraint},
	{"NOT NULL constraint failed", code.Constraint},
	{"FOREIGN KEY constraint failed", code.Constraint},
	{"sqlite3: database schema has changed", code.Schema},
	{"sqlite3: SQL logic error", code.Error},
	{"no such table: ", code.Error},
	{"no such column: ", code.Error},
	{"cannot start a transaction within a transaction", code.Error},
	{"cannot rollback - no transaction is active", code.Error},
}

// findCode returns the code of the first error in err's tree that is a driver's, or 0.
func findCode(err error) int {
	if err == nil {
		return 0
	}
	if n := codeInWords(err); n != 0 {
		return n
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, err := range joined.Unwrap() {
			if n := findCode(err); n != 0 {
				return n
			}
		}
	}
	return findCode(errors.Unwrap(err))
}

// codeInWords returns the code of an error that has a type of its own and begins with SQLite's words, or 0.
// So a handler's error has no code if it only quotes them.
func codeInWords(err error) int {
	if kind := fmt.Sprintf("%T", err); strings.HasPrefix(kind, "*errors.") || strings.HasPrefix(kind, "*fmt.") {
		return 0
	}
	text := fmt.Sprint(err) // a handler may return a nil pointer, whose Error panics
	bare := strings.TrimPrefix(text, "sqlite3: ")
	for _, w := range words {
		if strings.HasPrefix(text, w.prefix) || strings.HasPrefix(bare, w.prefix) {
			return w.code
		}
	}
	if strings.HasPrefix(text, "table ") && strings.Contains(text, " has no column named ") {
		return code.Error
	}
	return 0
}
