package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/secret"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/oracle"
	"github.com/outbox-suite/outbox/postgres"
	"github.com/outbox-suite/outbox/sqlite"
	"github.com/outbox-suite/outbox/sqlserver"
)

// engine describes a database engine and its DSNs. Nothing else maps schemes to engines.
type engine struct {
	name    string
	schemes []string
	form    string // DSN syntax, for the help
	dialect func() dialect.Dialect
	open    func(dsn string) (*sql.DB, error)
	// file returns the path of an embedded database, "" in memory. It is nil for a server.
	file func(dsn string) (string, error)
	// savepoint and rollbackTo replace the standard statements, if set.
	savepoint, rollbackTo string
}

// path returns the file of an embedded database, or "" for a server.
func (e engine) path(dsn string) (string, error) {
	if e.file == nil {
		return "", nil
	}
	path, err := e.file(dsn)
	switch {
	case err != nil:
		return "", asUsage(err)
	case path == "":
		return "", usagef("a database in memory is not durable and is gone when the command ends: name a file")
	}
	return path, nil
}

// openUnbounded opens a pool for callers that choose their own concurrency.
func (e engine) openUnbounded(dsn string) (*sql.DB, error) {
	db, err := e.open(dsn)
	if err == nil && e.file == nil {
		db.SetMaxOpenConns(0)
	}
	return db, err
}

var engines = []engine{
	{ //nolint:gosec // a form, not a password
		name: "postgres", schemes: []string{"postgres", "postgresql"}, form: "postgres://user:password@host:5432/database?option=value",
		dialect: postgres.New, open: lowered(bounded(openPostgres, postgresFiles, secret.Patience)),
	},
	{
		name: "sqlite", schemes: []string{"sqlite", "file"}, form: "sqlite:path/to/file.db",
		dialect: func() dialect.Dialect { return sqlite.New() },
		open:    func(dsn string) (*sql.DB, error) { return sqlite.Open(sqlitePath(dsn)) },
		file:    func(dsn string) (string, error) { return sqlite.File(sqlitePath(dsn)) },
	},
	{ //nolint:gosec // a form, not a password
		name: "mysql", schemes: []string{"mysql", "mariadb"}, form: "mysql://user:password@host:3306/database?option=value",
		dialect: mysql.New, open: lowered(openMySQL),
	},
	{
		name: "sqlserver", schemes: []string{"sqlserver"}, form: "sqlserver://user:password@host:1433?database=name&option=value",
		dialect: sqlserver.New, open: lowered(bounded(sqlserver.Open, sqlserverFiles, secret.Patience)),
		savepoint: "SAVE TRANSACTION", rollbackTo: "ROLLBACK TRANSACTION",
	},
	{ //nolint:gosec // a form, not a password
		name: "oracle", schemes: []string{"oracle"}, form: "oracle://user:password@host:1521/service?option=value",
		dialect: oracle.New, open: lowered(bounded(oracle.Open, oracleFiles, secret.Patience)),
	},
}

// lowered wraps open to lowercase the DSN's scheme, as the drivers require.
func lowered(open func(dsn string) (*sql.DB, error)) func(dsn string) (*sql.DB, error) {
	return func(dsn string) (*sql.DB, error) {
		if mysqlDriverForm(dsn) {
			return open(dsn)
		}
		scheme, rest, _ := strings.Cut(dsn, ":")
		return open(strings.ToLower(scheme) + ":" + rest)
	}
}

// mysqlDriverForm reports whether dsn looks like user:password@tcp(host:port)/database.
func mysqlDriverForm(dsn string) bool {
	scheme, rest, _ := strings.Cut(dsn, ":")
	return !strings.HasPrefix(rest, "//") && !strings.EqualFold(scheme, "sqlite") && mysqlAddress.MatchString(dsn)
}

var mysqlAddress = regexp.MustCompile(`(^|@)(tcp[46]?|unix)\(.*\)/`)

// sqlitePath returns what follows sqlite: or sqlite://. A file: URI stays whole.
func sqlitePath(dsn string) string {
	scheme, path, _ := strings.Cut(dsn, ":")
	if strings.EqualFold(scheme, "file") {
		return "file:" + path
	}
	return strings.TrimPrefix(path, "//")
}

// trimDSN drops surrounding white space, unless it belongs to the name of an existing SQLite
// file. Version 0.1.0 created such files, and they may hold messages.
func trimDSN(dsn string) string {
	if strings.HasPrefix(strings.ToLower(dsn), "sqlite:") {
		if _, err := os.Stat(sqlitePath(dsn)); err == nil {
			return dsn
		}
	}
	return secret.Trim(dsn)
}

func dsnForms() string {
	var b strings.Builder
	for _, e := range engines {
		fmt.Fprintf(&b, "  %s\n", e.form)
	}
	return b.String()
}

// engineOf finds the engine of a DSN. No error shows the DSN.
func engineOf(dsn string) (engine, error) {
	scheme, _, found := strings.Cut(dsn, ":")
	if dsn == "" {
		return engine{}, usagef("no database: set OUTBOX_DSN or give --dsn, for example sqlite:orders.db")
	}
	if mysqlDriverForm(dsn) {
		return engineNamed("mysql")
	}
	if !found {
		return engine{}, usagef("dsn has no scheme: write a file as sqlite:path/to/file.db, a server as one of\n%s", dsnForms())
	}
	for _, e := range engines {
		for _, s := range e.schemes {
			if strings.EqualFold(scheme, s) {
				return e, nil
			}
		}
	}
	return engine{}, usagef("dsn does not begin with a scheme this program knows: write it as one of\n%s", dsnForms())
}

func engineNamed(name string) (engine, error) {
	for _, e := range engines {
		if e.name == name || slices.Contains(e.schemes, name) {
			return e, nil
		}
	}
	return engine{}, usagef("engine %s is unknown: use one of %s", shown(name), strings.Join(engineNames(), ", "))
}

func engineNames() (names []string) {
	for _, e := range engines {
		names = append(names, e.name)
	}
	return names
}

// target holds the flags that identify an outbox.
type target struct {
	dsn, schema, prefix string
	lanes               int
	limits              outbox.Limits
	revisions           bool
	log                 *slog.Logger // gets the warnings of Check; nil drops them
}

func (t *target) flags(fs *flag.FlagSet) {
	fs.Func("dsn", "the database, for example `sqlite:orders.db`; prefer OUTBOX_DSN, which the process list does not show", func(s string) error {
		if t.dsn = trimDSN(s); t.dsn == "" {
			return errors.New("it is empty: give a database, or leave the flag out and set OUTBOX_DSN")
		}
		return nil
	})
	fs.StringVar(&t.schema, "schema", "", "the `name` of the schema that holds the tables; default: the session's")
	fs.StringVar(&t.prefix, "prefix", "", "the `name` that the tables begin with; default: outbox")
	fs.Func("lanes", "the `number` of lanes of the schema; default: read from the database; a new schema has 8, on SQLite 4", func(s string) error {
		var err error
		t.lanes, err = parseLanes(s)
		return err
	})
}

func parseLanes(s string) (int, error) {
	n, err := strconv.Atoi(s)
	if err != nil || n < 1 || n > dialect.MaxLanes {
		return 0, fmt.Errorf("give a number from 1 to %d", dialect.MaxLanes)
	}
	return n, nil
}

// fromEnv fills in unset flags from the environment.
func (t *target) fromEnv(getenv func(string) string) error {
	for _, v := range []struct {
		name  string
		value *string
	}{{"OUTBOX_DSN", &t.dsn}, {"OUTBOX_SCHEMA", &t.schema}, {"OUTBOX_PREFIX", &t.prefix}} {
		if *v.value == "" {
			*v.value = getenv(v.name)
		}
	}
	t.dsn = trimDSN(t.dsn)
	if s := getenv("OUTBOX_LANES"); t.lanes == 0 && s != "" {
		n, err := parseLanes(s)
		if err != nil {
			return usagef("OUTBOX_LANES: %w", err)
		}
		t.lanes = n
	}
	return nil
}

// opened is an outbox with the result of inspecting its database.
type opened struct {
	*outbox.Outbox
	engine engine
	found  dialect.Inspection
	name   string // in its shop, if it has one
}

// reserve raises the bound of a server's pool to n connections.
func (o *opened) reserve(n int) {
	if bound := o.DB().Stats().MaxOpenConnections; o.engine.file == nil && 0 < bound && bound < n {
		o.DB().SetMaxOpenConns(n)
		o.DB().SetMaxIdleConns(n)
	}
}

// close closes the database. It ignores the error because no write is pending.
func (o *opened) close() { _ = o.DB().Close() }

// inspect opens the outbox with its stored number of lanes, even if the database is not ready.
func (t *target) inspect(ctx context.Context, p *process) (*opened, error) {
	e, err := t.engine(p)
	if err != nil {
		return nil, err
	}
	if _, err := e.path(t.dsn); err != nil {
		return nil, err
	}
	db, err := e.open(t.dsn)
	if err != nil {
		return nil, asUsage(err)
	}
	o, err := t.bind(ctx, db, e)
	if err != nil {
		_ = db.Close()
		return nil, err
	}
	return o, nil
}

// bind creates the outbox and inspects the database.
func (t *target) bind(ctx context.Context, db *sql.DB, e engine) (*opened, error) {
	cfg := outbox.Config{Schema: t.schema, Prefix: t.prefix, Lanes: t.lanes, Limits: t.limits, Revisions: t.revisions}
	cfg.Logger = cmp.Or(t.log, slog.New(slog.DiscardHandler))
	o, err := outbox.New(db, e.dialect(), cfg)
	if err != nil {
		return nil, err
	}
	found, err := o.Inspect(ctx)
	if err != nil {
		return nil, err
	}
	if t.lanes == 0 && found.Lanes > 0 && found.Lanes != o.Tables().Lanes {
		// Inspect again: with the wrong number of lanes, an engine may look no further.
		right := *t
		right.lanes = found.Lanes
		return right.bind(ctx, db, e)
	}
	return &opened{Outbox: o, engine: e, found: found}, nil
}

// open opens an outbox whose database is ready.
func (t *target) open(ctx context.Context, p *process) (*opened, error) {
	o, err := t.examine(ctx, p)
	if err != nil {
		return nil, err
	}
	return o.checked(ctx)
}

// examine opens an outbox that exists, for commands that report its problems.
func (t *target) examine(ctx context.Context, p *process) (*opened, error) {
	e, err := t.engine(p)
	if err = cmp.Or(err, e.exists(t.dsn)); err != nil {
		return nil, err
	}
	o, err := t.inspect(ctx, p)
	if err != nil || o.found.Version > 0 {
		return o, err
	}
	return o.checked(ctx) // names what is missing
}

// checked returns o if its database is ready, and closes it otherwise.
func (o *opened) checked(ctx context.Context) (*opened, error) {
	if err := o.Check(ctx); err != nil {
		o.close()
		return nil, err
	}
	return o, nil
}

// exists fails if an embedded database's file is missing, since opening would create it.
func (e engine) exists(dsn string) error {
	path, err := e.path(dsn)
	if path == "" {
		return err
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return errors.New("the database file does not exist: run `outbox migrate`, or check the path in the dsn")
	}
	return nil
}

// engine fills in unset flags from the environment, and returns the engine of the DSN.
func (t *target) engine(p *process) (engine, error) {
	if err := t.fromEnv(p.getenv); err != nil {
		return engine{}, err
	}
	return engineOf(t.dsn)
}
