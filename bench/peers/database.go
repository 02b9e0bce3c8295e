package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	wsql "github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/outbox-suite/outbox/internal/harness/bench/baseline"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// database is a trial's own schema, or its own file on SQLite.
type database struct {
	*engine
	base     *baseline.Baseline
	dsn      string
	schema   string
	admin    *sql.DB // leads to the server; nil on SQLite
	own      *sql.DB // leads to the schema or file
	cleanups []func() error
}

// poolSize equals the pool size that the engines' Open functions set.
const poolSize = 20

func (d *database) create(ctx context.Context, dsn string) (err error) {
	if err := d.reserve(ctx, dsn); err != nil {
		return err
	}
	if d.own, err = d.pool(""); err != nil {
		return err
	}
	if d.base, err = baseline.Of(ctx, d.dialect.Name(), d.own); err != nil {
		return err
	}
	if _, notDurable := baseline.Read(ctx, d.own, d.base.Settings); len(notDurable) > 0 {
		note("this server's commits are not durable: do not quote these figures")
	}
	return nil
}

// reserve creates the schema or the file's folder.
func (d *database) reserve(ctx context.Context, dsn string) error {
	if d.engine == sqliteEngine {
		dir, err := os.MkdirTemp(strings.TrimPrefix(dsn, "sqlite:"), "outbox_peers_")
		if err != nil {
			return err
		}
		d.dsn = filepath.Join(dir, "peers.db")
		d.cleanups = append(d.cleanups, func() error { return os.RemoveAll(dir) })
		return nil
	}
	u, err := url.Parse(dsn)
	if err != nil {
		return errors.New("-dsn is no URL: percent-encode its special characters")
	}
	d.dsn = dsn
	db, err := d.pool("")
	if err != nil {
		return err
	}
	d.admin = db
	name := fmt.Sprintf("outbox_peers_%08x", rand.Uint32())
	if _, err := db.ExecContext(ctx, "CREATE SCHEMA "+name); err != nil {
		return err
	}
	drop, options := "DROP SCHEMA "+name, u.Query()
	if d.engine == postgresEngine {
		drop += " CASCADE"
		options.Set("search_path", name)
	} else {
		u.Path = "/" + name
	}
	u.RawQuery, u.ForceQuery = options.Encode(), true
	d.dsn, d.schema = u.String(), name
	d.dropLater(ctx, drop)
	return nil
}

// dropLater makes close run a statement.
func (d *database) dropLater(ctx context.Context, statement string) {
	d.cleanups = append(d.cleanups, func() error {
		_, err := d.admin.ExecContext(context.WithoutCancel(ctx), statement)
		return err
	})
}

// close closes all pools and removes the database.
func (d *database) close() (err error) {
	for _, cleanup := range slices.Backward(d.cleanups) {
		err = errors.Join(err, cleanup())
	}
	return err
}

// pool opens a pool, with options appended to the DSN.
func (d *database) pool(options string) (*sql.DB, error) {
	db, err := d.open(d.dsn + options)
	if err == nil {
		d.cleanups = append(d.cleanups, db.Close)
	}
	return db, err
}

func (d *database) pgxPool(ctx context.Context) (*pgxpool.Pool, error) {
	pool, err := pgxpool.New(ctx, fmt.Sprintf("%s&pool_max_conns=%d", d.dsn, poolSize))
	if err == nil {
		d.cleanups = append(d.cleanups, func() error { pool.Close(); return nil })
	}
	return pool, err
}

// fastPool opens a pool on the fastest driver: native pgx on PostgreSQL.
func (d *database) fastPool(ctx context.Context, options string) (wsql.Beginner, error) {
	if d.engine == postgresEngine {
		pool, err := d.pgxPool(ctx)
		return wsql.BeginnerFromPgx(pool), err
	}
	db, err := d.pool(options)
	return wsql.BeginnerFromStdSQL(db), err
}

// tidy does the housekeeping that would otherwise disturb a measure.
func (d *database) tidy(ctx context.Context) error {
	var table string
	var tables []string
	if err := trial.InTx(ctx, trial.PoolOf(d.own.BeginTx), sql.TxOptions{}, func(tx trial.Tx) error {
		return tx.Each(ctx, d.tables, func() { tables = append(tables, table) }, &table)
	}); err != nil {
		return err
	}
	return d.base.Tidy(ctx, d.own, tables)
}
