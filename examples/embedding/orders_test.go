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
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/mysqldialect"
	"github.com/uptrace/bun/dialect/pgdialect"
	"github.com/uptrace/bun/driver/pgdriver"
	gormmysql "gorm.io/driver/mysql"
	gormpostgres "gorm.io/driver/postgres"
	"gorm.io/gorm"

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
