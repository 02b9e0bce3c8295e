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

type driverError struct{ text string }

func (e *driverError) Error() string { return e.text }

func TestClassifyOtherDrivers(t *testing.T) {
	values := storetest.Values{dialect.Other: {(*driverError)(nil), errors.New("database is locked")}}
	for text, class := range map[string]dialect.Class{
		"database is locked":                                              dialect.Conflict,
		"sqlite3: database is locked":                                     dialect.Conflict,
		"database table is locked: outbox":                                dialect.Conflict,
		"UNIQUE constraint failed: outbox.id":                             dialect.Duplicate,
		"sqlite3: constraint failed: UNIQUE constraint failed: outbox.id": dialect.Duplicate,
		"no such table: outbox":                                           dialect.Missing,
		"table outbox has no column named revision":                       dialect.Missing,
		"sqlite3: SQL logic error: no such table: outbox":                 dialect.Missing,
		"disk I/O error: input/output error":                              dialect.OutcomeUnknown,
		"sqlite3: interrupted":                                            dialect.OutcomeUnknown,
		"interrupted by the user":                                         dialect.Other,
		"status 500: database is locked":                                  dialect.Other,
		"sqlite3: constraint failed: database is locked":                  dialect.Other, // a trigger's RAISE
	} {
		values[class] = append(values[class], &driverError{text})
	}
	values.Check(t, sqlite.New())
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
	if err != nil {
		return nil, mattnError(err)
	}
	return mattnConn{conn}, nil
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
		return &driverError{moderncWords.ReplaceAllString(e.Error(), "")}
	}
	return err
}
