package embedding

import (
	"context"
	"database/sql"

	"github.com/jackc/pgx/v5"
	"github.com/jmoiron/sqlx"
	"github.com/uptrace/bun"
	"gorm.io/gorm"
	"xorm.io/xorm"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/postgres"

	"example.com/embedding/ent"
)

// Requested asks for an order. Each function below adds a handler for it that gets the library's own transaction, places
// the order, and enqueues a follow-up event in box. The library must use the consumer's pool.
var Requested = outbox.Event[Order]{Topic: "orders", Type: "order.requested"}

// HandleWithGORM works with and without PrepareStmt.
func HandleWithGORM(c *consumer.Consumer, box *outbox.Outbox, db *gorm.DB) {
	begin := func(ctx context.Context, _ *sql.DB, opts *sql.TxOptions) (*gorm.DB, outbox.Tx, error) {
		tx := db.WithContext(ctx).Begin(opts)
		own, _ := tx.Statement.ConnPool.(outbox.Tx)
		return tx, own, tx.Error
	}
	consumer.HandleWith(c, begin, Requested, func(ctx context.Context, tx *gorm.DB, o Order) error {
		return PlaceWithGORM(ctx, box, tx, o.ID)
	})
}

// HandleWithSQLX returns the transaction in both roles.
func HandleWithSQLX(c *consumer.Consumer, box *outbox.Outbox, db *sqlx.DB) {
	begin := func(ctx context.Context, _ *sql.DB, opts *sql.TxOptions) (*sqlx.Tx, outbox.Tx, error) {
		tx, err := db.BeginTxx(ctx, opts)
		return tx, tx, err
	}
	consumer.HandleWith(c, begin, Requested, func(ctx context.Context, tx *sqlx.Tx, o Order) error {
		return PlaceWithSQLX(ctx, box, tx, o.ID)
	})
}

// HandleWithBun returns the transaction in both roles.
func HandleWithBun(c *consumer.Consumer, box *outbox.Outbox, db *bun.DB) {
	begin := func(ctx context.Context, _ *sql.DB, opts *sql.TxOptions) (bun.Tx, outbox.Tx, error) {
		tx, err := db.BeginTx(ctx, opts)
		return tx, tx, err
	}
	consumer.HandleWith(c, begin, Requested, func(ctx context.Context, tx bun.Tx, o Order) error {
		return PlaceWithBun(ctx, box, tx, o.ID)
	})
}

// HandleWithEnt needs a client generated with --feature sql/execquery.
func HandleWithEnt(c *consumer.Consumer, box *outbox.Outbox, client *ent.Client) {
	begin := func(ctx context.Context, _ *sql.DB, opts *sql.TxOptions) (*ent.Tx, outbox.Tx, error) {
		tx, err := client.BeginTx(ctx, opts)
		return tx, tx, err
	}
	consumer.HandleWith(c, begin, Requested, func(ctx context.Context, tx *ent.Tx, _ Order) error {
		return PlaceWithEnt(ctx, box, tx)
	})
}

// HandleWithXorm gives the handler the session.
func HandleWithXorm(c *consumer.Consumer, box *outbox.Outbox, engine *xorm.Engine) {
	consumer.HandleWith(c, BeginXorm(engine), Requested, func(ctx context.Context, tx XormTx, o Order) error {
		return PlaceWithXorm(ctx, box, tx.Session, o.ID)
	})
}

// HandleWithSQLC is for queries generated for database/sql, which need no other transaction.
func HandleWithSQLC(c *consumer.Consumer, box *outbox.Outbox) {
	consumer.Handle(c, Requested, func(ctx context.Context, tx *sql.Tx, o Order) error {
		return PlaceWithSQLC(ctx, box, tx, o.ID)
	})
}

// HandleWithPgx also suits sqlc's queries for pgx: pass tx to their New or WithTx.
func HandleWithPgx(c *consumer.Consumer, box *outbox.Outbox) {
	consumer.HandleWith(c, postgres.Begin, Requested, func(ctx context.Context, tx pgx.Tx, o Order) error {
		return PlaceWithPgx(ctx, box, tx, o.ID)
	})
}
