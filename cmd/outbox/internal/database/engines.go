// Package database turns a DSN and flags into an open outbox.
package database

import (
	"database/sql"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/login"
	"github.com/outbox-suite/outbox/internal/helpers/secret"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/oracle"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/sqlite"
	"github.com/outbox-suite/outbox/sqlserver"
)

// Engine describes a database engine and its DSNs. Nothing else maps schemes to engines.
type Engine struct {
	Name    string // the dialect's; a further engine may share it with a built-in one
	schemes []string
	form    string // DSN syntax, for the help
	pairs   pairs
	Dialect func() dialect.Dialect
	Open    func(dsn string) (*sql.DB, error)
	// File returns the path of an embedded database, or "" for one in memory. File is nil for a server.
	File func(dsn string) (string, error)
	// Savepoints reports whether the standard statements for savepoints can undo a failed insert.
	Savepoints bool
	further    bool // it is not built in
}

// OpenUnbounded opens a pool for callers that choose their own concurrency.
func (e Engine) OpenUnbounded(dsn string) (*sql.DB, error) {
	db, err := e.Open(dsn)
	if err == nil && e.File == nil {
		db.SetMaxOpenConns(0)
	}
	return db, err
}

var engines = []Engine{
	{ //nolint:gosec // a form, not a password
		Name: "postgres", schemes: []string{"postgres", "postgresql"}, form: "postgres://user:password@host:5432/database?option=value",
		pairs: postgresPairs, Savepoints: true, Dialect: postgres.New, Open: lowered(bounded(OpenPostgres, postgresFiles, secret.Patience)),
	},
	{
		Name: "sqlite", schemes: []string{"sqlite", "file"}, form: "sqlite:path/to/file.db", Savepoints: true,
		Dialect: func() dialect.Dialect { return sqlite.New() },
		Open:    func(dsn string) (*sql.DB, error) { return sqlite.Open(sqlitePath(dsn)) },
		File:    func(dsn string) (string, error) { return sqlite.File(sqlitePath(dsn)) },
	},
	{ //nolint:gosec // a form, not a password
		Name: "mysql", schemes: []string{"mysql", "mariadb"}, form: "mysql://user:password@host:3306/database?option=value",
		Savepoints: true, Dialect: mysql.New, Open: lowered(openMySQL),
	},
	{
		Name: "sqlserver", schemes: []string{"sqlserver"}, form: "sqlserver://user:password@host:1433?database=name&option=value",
		pairs: sqlserverPairs, Dialect: sqlserver.New, Open: lowered(bounded(sqlserver.Open, sqlserverFiles, secret.Patience)),
	},
	{ //nolint:gosec // a form, not a password
		Name: "oracle", schemes: []string{"oracle"}, form: "oracle://user:password@host:1521/service?option=value",
		Savepoints: true, Dialect: oracle.New, Open: lowered(bounded(oracle.Open, oracleFiles, secret.Patience)),
	},
}

// lowered wraps open to lowercase the DSN's scheme, as the drivers require.
func lowered(open func(dsn string) (*sql.DB, error)) func(dsn string) (*sql.DB, error) {
	return func(dsn string) (*sql.DB, error) {
		if mysqlDriverForm(dsn) || login.FormOf(dsn) != login.Query {
			return open(dsn)
		}
		scheme, rest, _ := strings.Cut(dsn, ":")
		return open(strings.ToLower(scheme) + ":" + rest)
	}
}

// mysqlDriverForm reports whether dsn looks like user:password@tcp(host:port)/database, or like user:password@/database.
func mysqlDriverForm(dsn string) bool {
	scheme, rest, _ := strings.Cut(dsn, ":")
	if strings.HasPrefix(rest, "//") || strings.EqualFold(scheme, "sqlite") || login.FormOf(dsn) != login.Query {
		return false
	}
	return mysqlAddress.MatchString(dsn) || mysqlDefaultAddress.MatchString(dsn) && !strings.EqualFold(scheme, "file")
}

var (
	mysqlAddress        = regexp.MustCompile(`(^|@)(tcp[46]?|unix)?\(.*\)/`)
	mysqlDefaultAddress = regexp.MustCompile(`@(tcp|unix)?/[^/?]*(\?|$)`)
)

// sqlitePath returns what follows sqlite: or sqlite://. A file: URI stays whole.
func sqlitePath(dsn string) string {
	scheme, path, _ := strings.Cut(dsn, ":")
	if strings.EqualFold(scheme, "file") {
		return "file:" + path
	}
	return strings.TrimPrefix(path, "//")
}

// TrimDSN drops surrounding white space, unless it belongs to the name of an existing SQLite
// file. Such a file may be a stored outbox with messages.
func TrimDSN(dsn string) string {
	if strings.HasPrefix(strings.ToLower(dsn), "sqlite:") {
		if _, err := os.Stat(sqlitePath(dsn)); err == nil {
			return dsn
		}
	}
	return secret.Trim(dsn)
}

// DSNForms returns the syntax of each DSN, one per line.
func DSNForms() string {
	var b strings.Builder
	for _, e := range engines {
		fmt.Fprintf(&b, "  %s\n", e.form)
	}
	return b.String()
}

// EngineOf finds the engine of a DSN. No error shows the DSN.
func EngineOf(dsn string) (Engine, error) {
	scheme, _, found := strings.Cut(dsn, ":")
	if dsn == "" {
		return Engine{}, cli.Usagef("no database: set OUTBOX_DSN or give --dsn, for example sqlite:orders.db")
	}
	if mysqlDriverForm(dsn) {
		return EngineNamed("mysql")
	}
	if login.FormOf(dsn) != login.Query {
		return engineOfPairs(dsn)
	}
	if !found {
		return Engine{}, cli.Usagef("dsn has no scheme: write a file as sqlite:path/to/file.db, a server as one of\n%s", DSNForms())
	}
	for _, e := range engines {
		if slices.ContainsFunc(e.schemes, func(s string) bool { return strings.EqualFold(scheme, s) }) {
			return e, nil
		}
	}
	return Engine{}, cli.Usagef("dsn does not begin with a scheme this program knows: write it as one of\n%s", DSNForms())
}

// EngineNamed finds an engine by its name or by a scheme.
func EngineNamed(name string) (Engine, error) {
	for _, e := range engines {
		if e.Name == name || slices.Contains(e.schemes, name) {
			return e, nil
		}
	}
	return Engine{}, cli.Usagef("engine %s is unknown: use one of %s", cli.Shown(name), strings.Join(EngineNames(), ", "))
}

// EngineNames returns a name for each engine: its first scheme.
func EngineNames() (names []string) {
	for _, e := range engines {
		names = append(names, e.schemes[0])
	}
	return names
}

// Reopen opens a DSN's database for callers that choose their own concurrency.
func Reopen(dsn string) (dialect.Dialect, *sql.DB, error) {
	e, err := EngineOf(dsn)
	if err != nil {
		return nil, nil, err
	}
	db, err := e.OpenUnbounded(dsn)
	return e.Dialect(), db, err
}
