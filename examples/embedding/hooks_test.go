package embedding

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"testing"

	entsql "entgo.io/ent/dialect/sql"
	glebarez "github.com/glebarez/sqlite"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	"gorm.io/gorm"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"

	"example.com/embedding/ent"
)

// request gives a consumer one message, and returns the result of that attempt.
func request(t *testing.T, c *consumer.Consumer, id byte) error {
	m, err := Requested.Message("", Order{ID: int64(id)})
	check(t, err)
	m.ID = [16]byte{id}
	return c.Publish(t.Context(), []relay.Message{{Message: m}})[0]
}

// orders counts the committed orders.
func orders(t *testing.T, db *sql.DB) (n int) {
	check(t, db.QueryRow(`SELECT count(*) FROM orders`).Scan(&n))
	return n
}

// verifyHook handles two messages. Each must call hook once, after its order is committed.
func verifyHook(t *testing.T, box *outbox.Outbox, add func(c *consumer.Consumer, hook func())) {
	var seen []int
	c := outboxtest.NewConsumer(t, box, consumer.Config{Name: "shop"})
	add(c, func() { seen = append(seen, orders(t, box.DB())) })
	check(t, request(t, c, 1))
	check(t, request(t, c, 2))
	if want := []int{1, 2}; !slices.Equal(seen, want) {
		t.Errorf("the hooks saw %v orders, want %v", seen, want)
	}
}

// A hookedOrder has one of the methods that xorm calls after a commit.
type hookedOrder struct {
	ID   int64  `xorm:"'id'"`
	hook func() `xorm:"-"`
}

func (o *hookedOrder) AfterInsert() { o.hook() }

func TestXormHooks(t *testing.T) {
	d := onSQLite(t)
	engine := d.xorm(t)
	box := d.outbox(t, engine.DB().DB)
	verifyHook(t, box, func(c *consumer.Consumer, hook func()) {
		consumer.HandleWith(c, BeginXorm(engine), Requested, func(ctx context.Context, tx XormTx, o Order) error {
			if _, err := tx.Session.Table("orders").Insert(&hookedOrder{o.ID, hook}); err != nil {
				return err
			}
			_, err := box.Enqueue(ctx, tx, placed(o.ID))
			return err
		})
	})
	if got := len(drain(t, box)); got != 2 {
		t.Errorf("got %d follow-up events, want 2", got)
	}
}

// xorm's Commit returns nil after a rollback. The message must not count as handled then.
func TestXormHandlerRollsBack(t *testing.T) {
	test := func(t *testing.T, d database) {
		engine := d.xorm(t)
		c := outboxtest.NewConsumer(t, d.outbox(t, engine.DB().DB), consumer.Config{Name: "shop"})
		var ended XormTx
		consumer.HandleWith(c, BeginXorm(engine), Requested, func(_ context.Context, tx XormTx, _ Order) error {
			ended = tx
			return tx.Session.Rollback()
		})
		if request(t, c, 1) == nil {
			t.Error("the message counts as handled, want an error")
		}
		if err := ended.Commit(); !errors.Is(err, sql.ErrTxDone) {
			t.Errorf("Commit returned %v after the rollback, want sql.ErrTxDone", err)
		}
	}
	onBoth(t, test)
	t.Run("sqlite", func(t *testing.T) { test(t, onSQLite(t)) })
}

func TestEntHooks(t *testing.T) {
	d := onPostgres(t)
	db := d.open(t)
	box := d.outbox(t, db)
	verifyHook(t, box, func(c *consumer.Consumer, hook func()) {
		after := func(next ent.Committer) ent.Committer {
			return ent.CommitFunc(func(ctx context.Context, tx *ent.Tx) error {
				defer hook()
				return next.Commit(ctx, tx)
			})
		}
		client := ent.NewClient(ent.Driver(entsql.OpenDB(d.dialect.Name(), db)))
		client.Use(func(next ent.Mutator) ent.Mutator {
			return ent.MutateFunc(func(ctx context.Context, m ent.Mutation) (ent.Value, error) {
				tx, err := m.(*ent.OrderMutation).Tx()
				if err != nil {
					return nil, err
				}
				tx.OnCommit(after)
				return next.Mutate(ctx, m)
			})
		})
		HandleWithEnt(c, box, client)
	})
}

// afterCommit is a query hook of bun.
type afterCommit func()

func (afterCommit) BeforeQuery(ctx context.Context, _ *bun.QueryEvent) context.Context { return ctx }

func (hook afterCommit) AfterQuery(_ context.Context, e *bun.QueryEvent) {
	if e.Query == "COMMIT" {
		hook()
	}
}

func TestBunHooks(t *testing.T) {
	d := onPostgres(t)
	box := d.outbox(t, d.open(t))
	verifyHook(t, box, func(c *consumer.Consumer, hook func()) {
		HandleWithBun(c, box, bun.NewDB(box.DB(), pgdialect.New()).WithQueryHook(afterCommit(hook)))
	})
}

// GORM has no hook after a commit. A plugin can add one by wrapping the pool and its transactions, as these types do.
type (
	hookedPool struct {
		*sql.DB
		hook func()
	}
	hookedTx struct {
		*sql.Tx
		hook func()
	}
)

func (p hookedPool) BeginTx(ctx context.Context, opts *sql.TxOptions) (gorm.ConnPool, error) {
	tx, err := p.DB.BeginTx(ctx, opts)
	return &hookedTx{tx, p.hook}, err
}

func (tx *hookedTx) Commit() error {
	defer tx.hook()
	return tx.Tx.Commit()
}

func TestGORMHooks(t *testing.T) {
	d := onSQLite(t)
	box := d.outbox(t, d.open(t))
	verifyHook(t, box, func(c *consumer.Consumer, hook func()) {
		db, err := gorm.Open(&glebarez.Dialector{Conn: hookedPool{box.DB(), hook}})
		check(t, err)
		HandleWithGORM(c, box, db)
	})
}
