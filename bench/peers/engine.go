package main

import (
	"database/sql"
	"errors"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/sqlite"
)

// engine holds what differs between databases, besides their baselines.
type engine struct {
	dialect dialect.Dialect
	open    func(dsn string) (*sql.DB, error)
	tables  string // selects the names of a trial's tables
}

var (
	postgresEngine = &engine{postgres.New(), postgres.Open, `SELECT quote_ident(tablename) FROM pg_tables WHERE schemaname = current_schema`}
	mysqlEngine    = &engine{mysql.New(), mysql.Open, `SELECT table_name FROM information_schema.tables WHERE table_schema = DATABASE()`}
	sqliteEngine   = &engine{sqlite.New(), sqlite.Open, `SELECT name FROM sqlite_schema WHERE type = 'table'`}
)

func engineOf(dsn string) (*engine, error) {
	switch scheme, _, _ := strings.Cut(dsn, ":"); scheme {
	case "postgres", "postgresql":
		return postgresEngine, nil
	case "mysql":
		return mysqlEngine, nil
	case "sqlite":
		return sqliteEngine, nil
	}
	return nil, errors.New("-dsn names no engine: give postgres://…, mysql://… or sqlite:DIRECTORY")
}
