// Package standin has what the stand-ins for servers share.
package standin

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
)

// A Database is a stand-in's own database on a PostgreSQL server.
type Database struct {
	// Config connects to it as the superuser. The end of a context cancels a statement, and keeps its connection.
	Config *pgconn.Config
	admin  *pgconn.Config
}

// Create makes a database, given the DSN of a superuser, and runs script in it.
func Create(ctx context.Context, dsn, script string) (*Database, error) {
	admin, err := pgconn.ParseConfig(dsn)
	if err != nil {
		return nil, errors.New("stand-in: the PostgreSQL DSN cannot be parsed")
	}
	d := &Database{Config: admin.Copy(), admin: admin}
	d.Config.Database = "standin_" + strings.ToLower(rand.Text())
	d.Config.BuildContextWatcherHandler = func(conn *pgconn.PgConn) ctxwatch.Handler {
		return &pgconn.CancelRequestContextWatcherHandler{Conn: conn, DeadlineDelay: 5 * time.Second}
	}
	if err = execOnce(ctx, admin, "CREATE DATABASE "+d.Config.Database+" TEMPLATE template0"); err == nil {
		err = d.Exec(ctx, script)
	}
	if err != nil {
		return nil, errors.Join(err, d.Drop(context.WithoutCancel(ctx)))
	}
	return d, nil
}

// Exec runs PostgreSQL's own SQL in the database.
func (d *Database) Exec(ctx context.Context, sql string) error { return execOnce(ctx, d.Config, sql) }

// Drop drops the database, even if PostgreSQL has not yet ended all its sessions.
func (d *Database) Drop(ctx context.Context) error {
	return execOnce(ctx, d.admin, "DROP DATABASE IF EXISTS "+d.Config.Database+" (FORCE)")
}

func execOnce(ctx context.Context, config *pgconn.Config, sql string) error {
	conn, err := pgconn.ConnectConfig(ctx, config)
	if err != nil {
		return err
	}
	return errors.Join(conn.Exec(ctx, sql).Close(), conn.Close(ctx))
}
