package embedding

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"

	entsql "entgo.io/ent/dialect/sql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/jmoiron/sqlx"
	_ "github.com/lib/pq"
	upper "github.com/upper/db/v4"
	uppermysql "github.com/upper/db/v4/adapter/mysql"
	upperpostgres "github.com/upper/db/v4/adapter/postgresql"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/mysqldialect"
	"github.com/uptrace/bun/dialect/pgdialect"
	"github.com/uptrace/bun/driver/pgdriver"
	"github.com/zeromicro/go-zero/core/logx"
	zerosqlx "github.com/zeromicro/go-zero/core/stores/sqlx"
	gormmysql "gorm.io/driver/mysql"
	gormpostgres "gorm.io/driver/postgres"
	"gorm.io/gorm"
	"xorm.io/xorm"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/postgres"

	"example.com/embedding/ent"
)

func TestGORM(t *testing.T) {
	for _, prepare := range []bool{false, true} {
		t.Run(fmt.Sprint("PrepareStmt=", prepare), func(t *testing.T) {
			onBoth(t, func(t *testing.T, d database) {
				open := gormpostgres.Open
				if d.isMySQL() {
					open = gormmysql.Open
				}
				verifyGORM(t, d, open(d.dsn), &gorm.Config{PrepareStmt: prepare})
			})
		})
	}
}

func verifyGORM(t *testing.T, d database, dialector gorm.Dialector, cfg *gorm.Config) *outbox.Outbox {
	db, err := gorm.Open(dialector, cfg)
	check(t, err)
	pool, err := db.DB()
	check(t, err)
	t.Cleanup(func() { _ = pool.Close() })
	box := d.outbox(t, pool)
	if PlaceWithGORM(t.Context(), box, db, 1) == nil {
		t.Error("PlaceWithGORM succeeded outside a transaction, want an error")
	}
	verify(t, box, func(ctx context.Context, then more) error {
		return db.Transaction(func(tx *gorm.DB) error {
			return errors.Join(PlaceWithGORM(ctx, box, tx, 1), then(tx.Statement.ConnPool.(outbox.Tx)))
		})
	})
	verifyHandler(t, box, func(c *consumer.Consumer) { HandleWithGORM(c, box, db) })
	return box
}

func TestSQLX(t *testing.T) {
	onBoth(t, func(t *testing.T, d database) {
		d.driver = d.dialect.Name() // "postgres" is lib/pq
		db := sqlx.NewDb(d.open(t), d.driver)
		box := d.outbox(t, db.DB)
		verify(t, box, func(ctx context.Context, then more) error {
			tx := db.MustBeginTx(ctx, nil)
			return finish(tx, PlaceWithSQLX(ctx, box, tx, 1), then(tx))
		})
		verifyHandler(t, box, func(c *consumer.Consumer) { HandleWithSQLX(c, box, db) })
	})
}

func TestBun(t *testing.T) {
	type unitOfWork struct{ bun.Tx }
	onBoth(t, func(t *testing.T, d database) {
		var db *bun.DB
		if d.isMySQL() {
			db = bun.NewDB(d.open(t), mysqldialect.New())
		} else {
			db = bun.NewDB(sql.OpenDB(pgdriver.NewConnector(pgdriver.WithDSN(d.dsn))), pgdialect.New())
		}
		defer func() { _ = db.Close() }()
		box := d.outbox(t, db.DB)
		verify(t, box, func(ctx context.Context, then more) error {
			return db.RunInTx(ctx, nil, func(ctx context.Context, tx bun.Tx) error {
				return errors.Join(PlaceWithBun(ctx, box, tx, 1), then(&unitOfWork{tx}))
			})
		})
		verifyHandler(t, box, func(c *consumer.Consumer) { HandleWithBun(c, box, db) })
	})
}

func TestEnt(t *testing.T) {
	onBoth(t, func(t *testing.T, d database) {
		db := d.open(t)
		client := ent.NewClient(ent.Driver(entsql.OpenDB(d.dialect.Name(), db)))
		box := d.outbox(t, db)
		verify(t, box, func(ctx context.Context, then more) error {
			tx, err := client.Tx(ctx)
			check(t, err)
			return finish(tx, PlaceWithEnt(ctx, box, tx), then(tx))
		})
		verifyHandler(t, box, func(c *consumer.Consumer) { HandleWithEnt(c, box, client) })
	})
}

func TestXorm(t *testing.T) {
	test := func(t *testing.T, d database) {
		engine := d.xorm(t)
		box := d.outbox(t, engine.DB().DB)
		if PlaceWithXorm(t.Context(), box, engine.NewSession(), 1) == nil {
			t.Error("PlaceWithXorm succeeded outside a transaction, want an error")
		}
		verify(t, box, func(ctx context.Context, then more) error {
			_, err := engine.Transaction(func(session *xorm.Session) (any, error) {
				return nil, errors.Join(PlaceWithXorm(ctx, box, session, 1), then(session.Tx().Tx))
			})
			return err
		})
		verifyHandler(t, box, func(c *consumer.Consumer) { HandleWithXorm(c, box, engine) })
	}
	onBoth(t, test)
	t.Run("sqlite", func(t *testing.T) { test(t, onSQLite(t)) })
}

func TestGoZero(t *testing.T) {
	logx.Disable()
	d := onMySQL(t)
	conn := zerosqlx.NewSqlConnFromDB(d.open(t))
	pool, err := conn.RawDB()
	check(t, err)
	box := d.outbox(t, pool)
	if PlaceWithGoZero(t.Context(), box, conn, 1) == nil {
		t.Error("PlaceWithGoZero succeeded outside a transaction, want an error")
	}
	verify(t, box, func(ctx context.Context, then more) error {
		return conn.TransactCtx(ctx, func(ctx context.Context, session zerosqlx.Session) error {
			return errors.Join(PlaceWithGoZero(ctx, box, session, 1), then(session.(outbox.Tx)))
		})
	})
}

func TestUpper(t *testing.T) {
	onBoth(t, func(t *testing.T, d database) {
		wrap := upperpostgres.New
		if d.isMySQL() {
			wrap = uppermysql.New
		}
		db, err := wrap(d.open(t))
		check(t, err)
		box := d.outbox(t, db.Driver().(*sql.DB))
		if PlaceWithUpper(t.Context(), box, db, 1) == nil {
			t.Error("PlaceWithUpper succeeded outside a transaction, want an error")
		}
		verify(t, box, func(ctx context.Context, then more) error {
			return db.TxContext(ctx, func(session upper.Session) error {
				return errors.Join(PlaceWithUpper(ctx, box, session, 1), then(session.Driver().(*sql.Tx)))
			}, nil)
		})
	})
}

func TestSQLC(t *testing.T) {
	d := onPostgres(t)
	box := d.outbox(t, d.open(t))
	verify(t, box, func(ctx context.Context, then more) error {
		return box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
			return errors.Join(PlaceWithSQLC(ctx, box, tx, 1), then(tx))
		})
	})
	verifyHandler(t, box, func(c *consumer.Consumer) { HandleWithSQLC(c, box) })
}

func TestPgxpool(t *testing.T) {
	d := onPostgres(t)
	pool, err := pgxpool.New(t.Context(), d.dsn)
	check(t, err)
	defer pool.Close()
	box := d.outbox(t, stdlib.OpenDBFromPool(pool))
	verify(t, box, func(ctx context.Context, then more) error {
		return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
			return errors.Join(PlaceWithPgx(ctx, box, tx, 1), then(postgres.Tx(tx)))
		})
	})
	verifyHandler(t, box, func(c *consumer.Consumer) { HandleWithPgx(c, box) })
}
