package sqlroutine

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// A Host is a store whose engine has stored routines.
type Host interface {
	Routines() Engine
}

// Of returns the routines of a store, and reports whether it has any.
func Of(store dialect.Store) (Engine, bool) {
	if host, ok := dialect.As[Host](store); ok {
		return host.Routines(), true
	}
	return Engine{}, false
}

// Engine describes the routines of one outbox.
type Engine struct {
	Lanes int
	// Routines is in the order of creation.
	Routines []Routine
	// Before and After are statements that prepare and restore the session that runs a script. Alter needs neither.
	Before, After []string
	// Atomic reports whether a client should run the script in a transaction, so that it does not go on after an error.
	Atomic bool
	// Frame joins statements into a script for the engine's command-line client. If it is nil, a semicolon ends each.
	Frame func(statements []string) string
	// Embed, if set, wraps a statement so that it can share a batch with others.
	Embed func(statement string) string

	// List returns the routines in the outbox's schema that have one of the names in Routines.
	List func(ctx context.Context, tx *sql.Tx) ([]Found, error)
	// Read runs a transaction that only lists. Alter runs one that also creates and drops, under the migration lock.
	Read, Alter sqlstore.Reader
	// Replace returns the statements that replace a routine and keep its grants. If it is nil, those that create the
	// routine do so. No overload is dropped, because programs may call any that was released.
	Replace func(ctx context.Context, tx *sql.Tx, r Routine, old Found) ([]string, error)
	// Caller, if set, returns the quoted name of a trigger that calls a routine, or "". It is for engines whose
	// dumps can keep the trigger and leave out the routine.
	Caller func(ctx context.Context, tx *sql.Tx, name string) (string, error)
	// Remedy returns the remedy for an error of Alter, or "".
	Remedy func(err error) string
	// Blind, if set, reports whether an error of Alter comes from a user that can see only the routines that it may call.
	Blind func(err error) bool

	// Enqueue, Cancel and Record call the routines as a program in another language would. Only the suites use them.
	// Cancel takes an id as Enqueue returns it, and passes NULL for an empty one.
	Enqueue func(ctx context.Context, tx *sql.Tx, c Call) (id string, err error)
	Cancel  func(ctx context.Context, tx *sql.Tx, id string) (inTime bool, err error)
	Record  func(ctx context.Context, tx *sql.Tx, consumer, id string) (fresh bool, err error)
}

// Routine is one name, with all its overloads.
type Routine struct {
	// Name is unquoted and unqualified.
	Name string
	// Create holds statements without terminators. Each overload contains the mark once.
	Create []string
}

// Names returns the names of routines.
func Names(routines []Routine) (names []string) {
	for _, r := range routines {
		names = append(names, r.Name)
	}
	return names
}

// Found is a routine, or one overload, in the server's catalog.
type Found struct {
	// Name equals that of a [Routine].
	Name string
	// Text is the part of the definition that would contain the mark.
	Text string
	// Broken reports whether the routine must be replaced even if its mark is current.
	Broken bool
	// Drop is the statement that drops it.
	Drop string
}

// version rises with each change to a released routine, so that [Install] replaces older ones.
const version = 3

const markStart = "outbox routine, version "

// Mark returns the text that identifies a routine as ours, and says what it was made for.
func Mark(lanes int) string { return fmt.Sprintf("%s%d, %d lanes", markStart, version, lanes) }

// Fits reports whether the routine writes to this outbox's lanes, even if it is out of date.
func (f Found) Fits(lanes int) bool {
	return !f.Broken && strings.Contains(f.Text, fmt.Sprintf(", %d lanes", lanes))
}

// sharedParts holds the text that the routines of all engines share. A driver may turn different values into the
// same text: an object into "[object Object]", a long number into 1.79e18, and a missing field into one of {no ids}.
var sharedParts = strings.NewReplacer(
	"{no ids}", "'undefined', 'null', 'None', 'NaN', 'Array', 'System.Byte[]'",
	"{mangled id}", "message_id looks like an object, a rounded number or a missing value: pass the id itself, as text",
	"{mangled key}", "key looks like an object or a rounded number: pass the key itself, as text",
)

// Parse splits an engine's file into routines. A line "-- routine: SUFFIX" begins each routine, and a
// line "/" ends each statement. Parse fills in {mark} and the text that engines share, and then calls expand on each statement.
func Parse(script string, t dialect.Tables, expand func(string) string) (routines []Routine) {
	script = sharedParts.Replace(strings.ReplaceAll(script, "{mark}", Mark(t.Lanes)))
	for _, section := range strings.Split(script, "\n-- routine: ")[1:] {
		suffix, text, _ := strings.Cut(section, "\n")
		r := Routine{Name: t.Prefix + "_" + suffix}
		for statement := range strings.SplitSeq(text, "\n/\n") {
			if statement = strings.TrimSpace(statement); statement != "" {
				r.Create = append(r.Create, expand(statement))
			}
		}
		routines = append(routines, r)
	}
	return routines
}
