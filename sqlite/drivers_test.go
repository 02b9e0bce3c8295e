package sqlite_test

// These tests imitate other drivers. The module test/sqlitedrivers runs the real ones.

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"regexp"
	"testing"

	modernc "modernc.org/sqlite"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/sqlitetest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

// Error is like mattn's error.
type Error struct {
	ExtendedCode int
	text         string
}

func (e Error) Error() string { return e.text }

// ExtendedErrorCode is like ncruces's error without details.
type ExtendedErrorCode uint16 //nolint:errname // the driver's name

func (ExtendedErrorCode) Error() string { return "sqlite3: database is locked" }

// detailedError is like ncruces's error with details.
type detailedError struct {
	code ExtendedErrorCode
	text string
}

func (e *detailedError) Error() string                   { return e.text }
func (e *detailedError) ExtendedCode() ExtendedErrorCode { return e.code }

// paymentError is a handler's error that has a code of its own.
type paymentError struct{ ExtendedCode int }

func (paymentError) Error() string { return "database is locked" }

func TestClassifyOtherDrivers(t *testing.T) {
	storetest.Values{
		dialect.Conflict: {Error{5, "database is locked"}, ExtendedErrorCode(5), ExtendedErrorCode(517)},
		dialect.Duplicate: {
			Error{2067, "UNIQUE constraint failed: outbox.id"},
			&detailedError{2067, "sqlite3: constraint failed: UNIQUE constraint failed: outbox.id"},
		},
		dialect.Missing: {Error{1, "no such table: outbox"}, &detailedError{1, "sqlite3: SQL logic error: no such table: outbox"}},
		dialect.Other: {
			errors.New("database is locked"), errors.New("sqlite3: database is locked"),
			paymentError{5},
			(*detailedError)(nil),
			Error{1811, "database is locked"}, // a trigger's RAISE
		},
	}.Check(t, sqlite.New())
}

func TestOwnPool(t *testing.T) {
	for name, open := range map[string]func(dsn string) (*sql.DB, error){
		"modernc.org/sqlite": func(dsn string) (*sql.DB, error) { return sql.Open("sqlite", dsn) },
		"mattn/go-sqlite3":   func(dsn string) (*sql.DB, error) { return sql.OpenDB(likeMattn(dsn)), nil },
	} {
		t.Run(name, func(t *testing.T) {
			sqlitetest.Pool(t, func(path string) (*sql.DB, error) {
				dsn, err := sqlitetest.ManualDSN("..", name, path)
				if err != nil {
					return nil, err
				}
				return open(dsn)
			})
		})
	}
}

// likeMattn connects to a DSN. Like mattn's driver, it ignores ReadOnly and has only SQLite's words in its errors.
type likeMattn string

func (likeMattn) Driver() driver.Driver { return nil }

func (dsn likeMattn) Connect(context.Context) (driver.Conn, error) {
	conn, err := new(modernc.Driver).Open(string(dsn))
	return mattnConn{conn}, mattnError(err)
}

type mattnConn struct{ driver.Conn }

func (c mattnConn) BeginTx(ctx context.Context, _ driver.TxOptions) (driver.Tx, error) {
	tx, err := c.Conn.(driver.ConnBeginTx).BeginTx(ctx, driver.TxOptions{})
	return tx, mattnError(err)
}

func (c mattnConn) ExecContext(ctx context.Context, text string, args []driver.NamedValue) (driver.Result, error) {
	result, err := c.Conn.(driver.ExecerContext).ExecContext(ctx, text, args)
	return result, mattnError(err)
}

var moderncWords = regexp.MustCompile(`^(constraint failed|SQL logic error): | \(\d+\).*`)

func mattnError(err error) error {
	if e, ok := errors.AsType[*modernc.Error](err); ok {
		return Error{e.Code(), moderncWords.ReplaceAllString(e.Error(), "")}
	}
	return err
}
