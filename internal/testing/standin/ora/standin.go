// Package ora executes Oracle statements on PostgreSQL 15 or newer, for tests.
//
// Its driver translates the text of each statement. It behaves as go-ora and Oracle do
// where the dialect relies on them:
//
//   - Slices are array binds, and the rows after a failed one still run.
//   - Numbers come back as text, and an empty value is NULL.
//   - Errors have ORA numbers, and a failed statement undoes only itself.
//   - DDL commits, and BeginTx refuses options.
//   - A user owns a schema of the same name, and sees only what was granted.
//   - Segments are deferred. At SERIALIZABLE, an insert fails if it creates one or splits an index.
//   - With parallel DML, a transaction cannot touch a table again that it has changed.
//   - A function's PL/SQL becomes PL/pgSQL, with imitations of the packages that it calls.
//
// It is not Oracle. Locks, plans, LOBs, JSON, character sets and interrupts are PostgreSQL's, and it accepts
// some text that Oracle would refuse.
package ora

import (
	"context"
	"crypto/rand"
	"database/sql/driver"
	_ "embed"
	"errors"
	"net"
	"net/url"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	goora "github.com/sijms/go-ora/v2"
)

//go:embed dictionary.sql
var dictionary string

//go:embed plsql.sql
var packages string

// Create makes a database for the stand-in, given the URL of a PostgreSQL superuser. It
// returns the URL of that database and a function that drops it.
func Create(ctx context.Context, server string) (dsn string, drop func(context.Context) error, err error) {
	u, err := url.Parse(server)
	if err != nil {
		return "", nil, errors.New("the PostgreSQL DSN is not a URL")
	}
	name := "standin_" + strings.ToLower(rand.Text())
	if err := script(ctx, server, "CREATE DATABASE "+name); err != nil {
		return "", nil, err
	}
	drop = func(ctx context.Context) error { return script(ctx, server, "DROP DATABASE "+name+" (FORCE)") }
	u.Path = "/" + name
	if err := script(ctx, u.String(), dictionary+packages); err != nil {
		return "", nil, errors.Join(err, drop(ctx))
	}
	return u.String(), drop, nil
}

func script(ctx context.Context, dsn, text string) error {
	pg, err := pgconn.Connect(ctx, dsn)
	if err != nil {
		return err
	}
	return errors.Join(pg.Exec(ctx, text).Close(), pg.Close(ctx))
}

// A Connector connects to a database that [Create] made.
type Connector struct {
	DSN string
	// Dial, if set, makes the sockets.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Executed, if set, receives the original text of each statement that succeeds.
	Executed func(text string)
}

// Driver implements [driver.Connector].
func (Connector) Driver() driver.Driver { return goora.GetDefaultDriver() }

// Connect implements [driver.Connector].
func (c Connector) Connect(ctx context.Context) (driver.Conn, error) {
	config, err := pgconn.ParseConfig(c.DSN)
	if err != nil {
		return nil, err
	}
	if c.Dial != nil {
		config.DialFunc = c.Dial
	}
	config.RuntimeParams = map[string]string{
		"search_path":        `"$user", public, pg_catalog`, // the dictionary's operators take precedence
		"synchronous_commit": "off",
		"enable_seqscan":     "off", // replaces Oracle's index hints
		"jit":                "off",
	}
	pg, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return nil, oracleError(err)
	}
	return &conn{pg: pg, executed: c.Executed, prepared: make(map[string]string)}, nil
}
