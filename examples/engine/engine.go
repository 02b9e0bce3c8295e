// Package engine is an example of a third-party dialect, in its own module, following
// docs/internals/writing-an-engine.md. It runs on SQLite through github.com/ncruces/go-sqlite3.
//
// SQLite has one writer at a time. Every write transaction here uses BEGIN IMMEDIATE,
// so it in effect locks all rows and sees their newest versions. A server with row
// locks would have to take them one by one, starting with the lane's row.
//
// The clock is the machine's, in milliseconds. All processes must run on that machine,
// with the file on a local disk.
//
// It was tested with SQLite 3.54 on Linux, but not on other systems, full disks or
// power cuts.
package engine

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/driver"

	"github.com/outbox-suite/outbox/dialect"
)

// Open opens the file with a busy timeout and in WAL mode, so a writer does not block
// readers.
func Open(file string) (*sql.DB, error) {
	path, err := filepath.Abs(file)
	if err != nil {
		return nil, err
	}
	dsn := url.URL{Scheme: "file", Path: filepath.ToSlash(path), RawQuery: url.Values{
		"_txlock": {"immediate"},
		// The driver applies these in order, and the timeout must come first.
		"_pragma": {"busy_timeout(10000)", "journal_mode(wal)", "synchronous(full)"},
	}.Encode()}
	return driver.Open(dsn.String())
}

// New returns the dialect.
func New() dialect.Dialect { return engine{} }

type engine struct{}

// Name implements [dialect.Dialect].
func (engine) Name() string { return "sqlite-example" }

// Capabilities implements [dialect.Dialect].
func (engine) Capabilities() dialect.Capabilities {
	return dialect.Capabilities{TimeStep: time.Millisecond, SingleWriter: true}
}

// Bind implements [dialect.Dialect].
func (engine) Bind(tables dialect.Tables) (dialect.Store, error) {
	// SQLite does not limit the length of names.
	if err := tables.Validate(1000, len("_parked_scheduled")); err != nil {
		return nil, err
	}
	if tables.Schema != "" {
		return nil, errors.New("schema is set: a file has no schemas, leave it empty")
	}
	if strings.HasPrefix(strings.ToLower(tables.Prefix), "sqlite_") {
		return nil, fmt.Errorf("prefix is %q: SQLite reserves names that begin with sqlite_", tables.Prefix)
	}
	return newStore(tables), nil
}

// Classify implements [dialect.Dialect].
func (engine) Classify(err error) dialect.Class {
	is := func(targets ...error) bool {
		for _, target := range targets {
			if errors.Is(err, target) {
				return true
			}
		}
		return false
	}
	switch {
	case err == nil:
		return dialect.Other
	case is(context.Canceled, context.DeadlineExceeded, sqlite3.INTERRUPT, sql.ErrTxDone):
		// A statement gets ErrTxDone if the context ended its transaction.
		return dialect.OutcomeUnknown
	case is(sqlite3.CONSTRAINT_UNIQUE, sqlite3.CONSTRAINT_PRIMARYKEY):
		return dialect.Duplicate
	case is(sqlite3.BUSY, sqlite3.LOCKED):
		return dialect.Conflict
	case is(sqlite3.READONLY):
		return dialect.ReadOnly
	case is(sqlite3.FULL, sqlite3.NOMEM, sqlite3.CANTOPEN):
		return dialect.Transient
	case is(sqlite3.IOERR):
		return dialect.OutcomeUnknown
	case is(sqlite3.ERROR) && missing(err.Error()):
		return dialect.Missing
	}
	return dialect.Other
}

// missing recognizes a missing table or column by the error text, since SQLite has no
// code for it.
func missing(text string) bool {
	return strings.Contains(text, "no such table") || strings.Contains(text, "no such column") ||
		strings.Contains(text, "has no column named")
}
