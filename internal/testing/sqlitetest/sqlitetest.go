// Package sqlitetest holds what the tests of SQLite's drivers share.
package sqlitetest

import (
	"database/sql"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

// Engine describes SQLite to the store suite. Its DSNs are paths.
func Engine(open func(path string) (*sql.DB, error)) *storetest.Engine {
	return &storetest.Engine{
		Dialect:    sqlite.New(),
		Quote:      func(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` },
		Open:       open,
		Words:      []string{"{now}", "CAST(round(unixepoch('subsec') * 1000) AS INTEGER) * 1000", "{past}", "978307200000000"},
		AddSeconds: "%s + %d * 1000000",
		Tick:       time.Millisecond,
		TwinReason: "when it became due, a message of the same id was already ready",
	}
}
