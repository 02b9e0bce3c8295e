package main

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"strings"

	mysqldriver "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	gormmysql "gorm.io/driver/mysql"
	gormpostgres "gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/mysql"
	"github.com/outbox-suite/outbox/postgres"
)

const poolSize = 10

// An app is a service's own pool, with its database library and its outbox.
type app struct {
	db      *sql.DB
	pgx     *pgxpool.Pool // nil with other libraries
	gorm    *gorm.DB      // nil with other libraries
	dialect dialect.Dialect
	box     *outbox.Outbox
	wire    wire
}

func open(ctx context.Context, library, dsn string) *app {
	a := new(app)
	var orm gorm.Dialector
	if strings.HasPrefix(dsn, "postgres") {
		a.openPostgres(ctx, library, dsn)
		orm = gormpostgres.New(gormpostgres.Config{Conn: a.db})
	} else {
		a.openMySQL(dsn)
		orm = gormmysql.New(gormmysql.Config{Conn: a.db})
	}
	if library != "pgxpool" {
		a.db.SetMaxOpenConns(poolSize)
		a.db.SetMaxIdleConns(poolSize)
	}
	if library == "gorm" {
		a.gorm = must(gorm.Open(orm, &gorm.Config{Logger: logger.Discard}))
	}
	a.box = must(outbox.New(a.db, a.dialect, outbox.Config{}))
	return a
}

func (a *app) openPostgres(ctx context.Context, library, dsn string) {
	a.dialect = postgres.New()
	cfg := must(pgxpool.ParseConfig(dsn))
	cfg.MaxConns = poolSize
	cfg.ConnConfig.TLSConfig = nil
	cfg.ConnConfig.DialFunc = a.wire.dialer(a.wire.countPostgres)
	if library == "pgxpool" {
		a.pgx = must(pgxpool.NewWithConfig(ctx, cfg))
		a.db = stdlib.OpenDBFromPool(a.pgx)
	} else {
		a.db = stdlib.OpenDB(*cfg.ConnConfig)
	}
}

func (a *app) openMySQL(dsn string) {
	a.dialect = mysql.New()
	u := must(url.Parse(dsn))
	cfg := must(mysqldriver.ParseDSN("tcp(" + u.Host + ")" + u.Path + "?parseTime=true"))
	cfg.User = u.User.Username()
	cfg.Passwd, _ = u.User.Password()
	cfg.DialFunc = a.wire.dialer(a.wire.countMySQL)
	a.db = sql.OpenDB(must(mysqldriver.NewConnector(cfg)))
}

// An Entry is a row of the services' only table, and the payload of their events.
type Entry struct {
	Account string
	Cents   int
}

func (e Entry) insert() string {
	return fmt.Sprintf("INSERT INTO entries (account, cents) VALUES ('%s', %d)", e.Account, e.Cents)
}

// entries returns an account's amounts, in the order of their inserts.
func (a *app) entries(ctx context.Context, account string) []string {
	return column(a.db.QueryContext(ctx, "SELECT cents FROM entries WHERE account = '"+account+"' ORDER BY id"))
}

func column(rows *sql.Rows, err error) (values []string) {
	check(err)
	defer rows.Close()
	for rows.Next() {
		var v string
		check(rows.Scan(&v))
		values = append(values, v)
	}
	check(rows.Err())
	return values
}

// A transaction is one of any library.
type transaction struct {
	outbox outbox.Tx
	save   func(Entry) error
}

func fromSQL(ctx context.Context, tx *sql.Tx) transaction {
	return transaction{tx, func(e Entry) error {
		_, err := tx.ExecContext(ctx, e.insert())
		return err
	}}
}

func fromPgx(ctx context.Context, tx pgx.Tx) transaction {
	return transaction{postgres.Tx(tx), func(e Entry) error {
		_, err := tx.Exec(ctx, e.insert())
		return err
	}}
}

func fromGORM(tx *gorm.DB) transaction {
	own, _ := tx.Statement.ConnPool.(outbox.Tx)
	return transaction{own, func(e Entry) error { return tx.Create(&e).Error }}
}

// inTx runs f in a transaction of the service's library.
func (a *app) inTx(ctx context.Context, f func(transaction) error) error {
	switch {
	case a.pgx != nil:
		return pgx.BeginFunc(ctx, a.pgx, func(tx pgx.Tx) error { return f(fromPgx(ctx, tx)) })
	case a.gorm != nil:
		return a.gorm.WithContext(ctx).Transaction(func(tx *gorm.DB) error { return f(fromGORM(tx)) })
	default:
		return a.box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error { return f(fromSQL(ctx, tx)) })
	}
}

// handle adds a handler that gets a transaction of the service's library.
func (a *app) handle(c *consumer.Consumer, event outbox.Event[Entry], f func(context.Context, transaction, Entry) error) {
	switch {
	case a.pgx != nil:
		consumer.HandleWith(c, postgres.Begin, event, func(ctx context.Context, tx pgx.Tx, e Entry) error {
			return f(ctx, fromPgx(ctx, tx), e)
		})
	case a.gorm != nil:
		begin := func(ctx context.Context, _ *sql.DB, opts *sql.TxOptions) (transaction, outbox.Tx, error) {
			session := a.gorm.WithContext(ctx).Begin(opts)
			tx := fromGORM(session)
			return tx, tx.outbox, session.Error
		}
		consumer.HandleWith(c, begin, event, f)
	default:
		consumer.Handle(c, event, func(ctx context.Context, tx *sql.Tx, e Entry) error {
			return f(ctx, fromSQL(ctx, tx), e)
		})
	}
}
