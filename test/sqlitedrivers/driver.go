// Package sqlitedrivers tests the SQLite engine on a driver that registers as "sqlite3". Two drivers
// want that name, so each has a test package of its own.
package sqlitedrivers

import (
	"database/sql"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/sqlitetest"
	"github.com/outbox-suite/outbox/internal/testing/sqlitetest/filetarget"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

// A Driver is a driver's name in the manual's table of DSNs.
type Driver string

// DSN returns the manual's DSN for a file.
func (d Driver) DSN(path string) (string, error) {
	return sqlitetest.ManualDSN("../../..", string(d), path)
}

// Open opens a file as the manual says.
func (d Driver) Open(path string) (*sql.DB, error) {
	dsn, err := d.DSN(path)
	if err != nil {
		return nil, err
	}
	return sql.Open("sqlite3", dsn)
}

// Main runs the tests, or a child process of the conformance suite.
func (d Driver) Main(m *testing.M) {
	conformance.Child(func(path string) (dialect.Dialect, *sql.DB, error) {
		db, err := d.Open(path)
		return sqlite.New(), db, err
	})
	m.Run()
}

// Run runs all tests that the drivers share.
func (d Driver) Run(t *testing.T) {
	t.Helper()
	t.Run("Pool", func(t *testing.T) { sqlitetest.Pool(t, d.Open) })
	t.Run("BusyWriters", func(t *testing.T) { BusyWriters(t, d.Open) })
	t.Run("Cancelled", func(t *testing.T) { cancelled(sqlitetest.Unmigrated(t, d.Open)) })
	t.Run("Store", func(t *testing.T) {
		storetest.Run(t, func(t *testing.T) *storetest.Fixture {
			t.Helper()
			return sqlitetest.Unmigrated(t, d.Open)
		})
	})
	t.Run("Conformance", func(t *testing.T) { conformance.Run(t, filetarget.New(t.TempDir(), d.Open)) })
}
