// Package embedding shows how to enqueue a message in the transaction of each common
// database library. Every function stores an order and its message in the caller's
// transaction. See docs/produce/libraries.md.
package embedding

//go:generate go run -mod=mod entgo.io/ent/cmd/ent generate --feature sql/execquery ./ent/schema
//go:generate rm -r ent/enttest ent/hook ent/runtime
//go:generate sqlc generate

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jmoiron/sqlx"
	upper "github.com/upper/db/v4"
	"github.com/uptrace/bun"
	zerosqlx "github.com/zeromicro/go-zero/core/stores/sqlx"
	"gorm.io/gorm"
	"xorm.io/xorm"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/postgres"

	"example.com/embedding/ent"
	"example.com/embedding/queries"
)

// Order is a row of the table orders.
type Order struct{ ID int64 }

func placed(id int64) outbox.Message {
	return outbox.Message{
		Topic: "orders", Key: fmt.Sprint(id), Type: "order.placed",
		Payload: fmt.Appendf(nil, `{"id":%d}`, id),
	}
}

// PlaceWithGORM works with and without PrepareStmt.
func PlaceWithGORM(ctx context.Context, box *outbox.Outbox, tx *gorm.DB, id int64) error {
	conn, ok := tx.Statement.ConnPool.(outbox.Tx)
	if !ok {
		return errors.New("not in a transaction: use db.Transaction")
	}
	if err := tx.WithContext(ctx).Create(&Order{ID: id}).Error; err != nil {
		return err
	}
	_, err := box.Enqueue(ctx, conn, placed(id))
	return err
}

// PlaceWithSQLX passes the transaction as it is.
func PlaceWithSQLX(ctx context.Context, box *outbox.Outbox, tx *sqlx.Tx, id int64) error {
	if _, err := tx.NamedExecContext(ctx, `INSERT INTO orders (id) VALUES (:id)`, Order{ID: id}); err != nil {
		return err
	}
	_, err := box.Enqueue(ctx, tx, placed(id))
	return err
}

// PlaceWithBun passes the transaction as it is.
func PlaceWithBun(ctx context.Context, box *outbox.Outbox, tx bun.Tx, id int64) error {
	if _, err := tx.NewInsert().Model(&Order{ID: id}).Exec(ctx); err != nil {
		return err
	}
	_, err := box.Enqueue(ctx, tx, placed(id))
	return err
}

// PlaceWithEnt needs a client generated with --feature sql/execquery.
func PlaceWithEnt(ctx context.Context, box *outbox.Outbox, tx *ent.Tx) error {
	order, err := tx.Order.Create().Save(ctx)
	if err != nil {
		return err
	}
	_, err = box.Enqueue(ctx, tx, placed(int64(order.ID)))
	return err
}

// PlaceWithXorm passes the session's *sql.Tx. Commit through the session, which then runs its hooks.
func PlaceWithXorm(ctx context.Context, box *outbox.Outbox, session *xorm.Session, id int64) error {
	if !session.IsInTx() {
		return errors.New("not in a transaction: call session.Begin")
	}
	if _, err := session.Table("orders").Insert(map[string]any{"id": id}); err != nil {
		return err
	}
	_, err := box.Enqueue(ctx, session.Tx().Tx, placed(id))
	return err
}

// PlaceWithGoZero takes the session that TransactCtx passes.
func PlaceWithGoZero(ctx context.Context, box *outbox.Outbox, session zerosqlx.Session, id int64) error {
	tx, ok := session.(outbox.Tx)
	if !ok {
		return errors.New("not in a transaction: use TransactCtx")
	}
	if _, err := session.ExecCtx(ctx, `INSERT INTO orders (id) VALUES (?)`, id); err != nil {
		return err
	}
	_, err := box.Enqueue(ctx, tx, placed(id))
	return err
}

// PlaceWithUpper takes the session that TxContext passes.
func PlaceWithUpper(ctx context.Context, box *outbox.Outbox, session upper.Session, id int64) error {
	tx, ok := session.Driver().(*sql.Tx)
	if !ok {
		return errors.New("not in a transaction: use TxContext")
	}
	if _, err := session.SQL().InsertInto("orders").Columns("id").Values(id).ExecContext(ctx); err != nil {
		return err
	}
	_, err := box.Enqueue(ctx, tx, placed(id))
	return err
}

// PlaceWithSQLC shares the transaction with the generated queries.
func PlaceWithSQLC(ctx context.Context, box *outbox.Outbox, tx *sql.Tx, id int64) error {
	if err := queries.New(tx).CreateOrder(ctx, id); err != nil {
		return err
	}
	_, err := box.Enqueue(ctx, tx, placed(id))
	return err
}

// PlaceWithPgx adapts pgx's own transaction.
func PlaceWithPgx(ctx context.Context, box *outbox.Outbox, tx pgx.Tx, id int64) error {
	if _, err := tx.Exec(ctx, `INSERT INTO orders (id) VALUES ($1)`, id); err != nil {
		return err
	}
	_, err := box.Enqueue(ctx, postgres.Tx(tx), placed(id))
	return err
}
