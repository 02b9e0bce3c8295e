package integration_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

func TestOnlyBeginItselfIsShared(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		c := f.Consumer(f.Box(f.DB), consumer.Config{Handlers: consumer.Settings{ShareTx: true}})
		own := func(ctx context.Context, db *sql.DB, opts *sql.TxOptions) (pgx.Tx, outbox.Tx, error) { //nolint:gocritic // it must be another function
			return postgres.Begin(ctx, db, opts)
		}
		nothing := func(context.Context, pgx.Tx, int) error { return nil }
		consumer.HandleWith(c, postgres.Begin, outbox.Event[int]{Type: "plain"}, nothing)
		consumer.HandleWith(c, postgres.Begin, outbox.Event[int]{Type: "plain"}, nothing)
		consumer.HandleWith(c, own, outbox.Event[int]{Type: "own"}, nothing)
		f.Is("sharing with Begin", c.Classify("", "plain").Rules.Shares, true)
		f.Is("sharing with its caller", c.Classify("", "own").Rules.Shares, false)
	})
}

func TestSecondHandlerNamesOpenRows(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		c := f.Consumer(f.Box(f.DB), consumer.Config{Handlers: consumer.Settings{MaxAttempts: 1}})
		for range 2 {
			consumer.Handle(c, storetest.Counted, func(ctx context.Context, tx *sql.Tx, _ int) error {
				return tx.QueryRowContext(ctx, `SELECT generate_series(1, 1000)`).Err()
			})
		}
		f.Receive(c, "k", 1)
		f.OK(c.Run(t.Context()))
		f.Says(f.DeadReasons(c), "left rows open")
	})
}

// A preparedTx keeps its statements on the connection, as GORM does with PrepareStmt.
type preparedTx struct {
	*sql.Tx
	conn       *sql.Conn
	statements map[string]*sql.Stmt
}

func (t preparedTx) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	if t.statements[query] == nil {
		statement, err := t.conn.PrepareContext(ctx, query) //nolint:sqlclosecheck // it ends with the connection
		if err != nil {
			return nil, err
		}
		t.statements[query] = statement
	}
	return t.statements[query].ExecContext(ctx, args...)
}

func TestOpenRowsBeforeAPreparedStatement(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		conn, err := f.DB.Conn(t.Context())
		f.OK(err)
		defer conn.Close()
		statements := make(map[string]*sql.Stmt)
		begin := func(ctx context.Context, _ *sql.DB, opts *sql.TxOptions) (*sql.Tx, outbox.Tx, error) {
			tx, err := conn.BeginTx(ctx, opts)
			return tx, preparedTx{tx, conn, statements}, err
		}
		c := f.Consumer(f.Box(f.DB), consumer.Config{Handlers: consumer.Settings{MaxAttempts: 1}})
		calls := 0
		consumer.HandleWith(c, begin, storetest.Counted, func(ctx context.Context, tx *sql.Tx, n int) error {
			calls++
			if n == 1 { // the consumer's statements get prepared
				return nil
			}
			return tx.QueryRowContext(ctx, `SELECT generate_series(1, 1000)`).Err()
		})
		f.Receive(c, "k", 1, 2)
		f.OK(c.Run(t.Context()))
		f.Is("calls and dead messages", []any{calls, f.DeadReasons(c)}, "[2 []]")
	})
}
