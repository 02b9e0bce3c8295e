package integration_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/relay"
)

func TestDeadlockEndsAllBatchesAndIsLogged(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		var log strings.Builder
		c, err := consumer.New(f.Box(f.DB), consumer.Config{
			Name: "stock", Logger: slog.New(slog.NewTextHandler(&log, nil)), Relay: relay.Config{UntilEmpty: true},
			Handlers: consumer.Settings{BatchSize: 2, MaxAttempts: 1, Timeout: await.Patience},
		})
		f.OK(err)
		var batches, singles atomic.Int64
		consumer.HandleBatch(c, storetest.Counted, func(ctx context.Context, tx *sql.Tx, values []int) error {
			if len(values) == 1 {
				singles.Add(1)
				return nil
			}
			first := batches.Add(1) == 1
			for first { // it goes on until its transaction ends, even without the context
				if _, err := tx.ExecContext(context.WithoutCancel(ctx), `SELECT pg_sleep(0.01)`); err != nil {
					return err
				}
			}
			_, err := tx.ExecContext(ctx, `DO $$ BEGIN PERFORM pg_sleep(1); RAISE deadlock_detected; END $$`)
			return consumer.Unavailable(err)
		})
		for key := range 8 {
			f.Receive(c, fmt.Sprint(key), 1, 2)
		}
		f.OK(c.Run(t.Context()))
		f.Is("single messages and dead ones", []any{singles.Load(), f.DeadReasons(c)}, "[16 []]")
		f.Says(log.String(), "met a deadlock", "40P01", "fixed order")
		f.Is("a message has failed", strings.Contains(log.String(), "message failed"), false)
	})
}

// The recipe is that of docs/consume/transactions.md.
func TestHandlerSwitchesToATenantsSchema(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		tenants := []string{"A " + storetest.Random(), "B " + storetest.Random()}
		for _, tenant := range tenants {
			schema := pgx.Identifier{tenant}.Sanitize()
			f.Exec(fmt.Sprintf(`CREATE SCHEMA %s CREATE TABLE invoices (n int)`, schema))
			defer f.Exec(`DROP SCHEMA ` + schema + ` CASCADE`)
		}
		cfg := outbox.Config{Prefix: "outgoing"}
		f.OK(f.DB.QueryRowContext(t.Context(), `SELECT current_schema()`).Scan(&cfg.Schema))
		in := f.Box(f.DB)
		out, err := outbox.New(f.DB, in.Dialect(), cfg)
		f.OK(err)
		_, err = out.Migrate(t.Context())
		f.OK(err)
		c := f.Consumer(in, consumer.Config{Concurrency: 1, Handlers: consumer.Settings{ShareTx: true, MaxAttempts: 1}})
		consumer.Handle(c, storetest.Counted, func(ctx context.Context, tx *sql.Tx, n int) error {
			if _, err := tx.ExecContext(ctx, `SELECT set_config('search_path', quote_ident($1), true)`, tenants[n%2]); err != nil {
				return err
			}
			if _, err := tx.ExecContext(ctx, `INSERT INTO invoices VALUES ($1)`, n); err != nil {
				return err
			}
			_, err := storetest.Counted.Enqueue(ctx, out, tx, "k", n)
			return err
		})
		f.Receive(c, "k", 1, 2, 3, 4)
		f.OK(c.Run(t.Context()))
		f.Is("dead messages", f.DeadReasons(c), "[]")
		for n, tenant := range tenants {
			f.Is("a tenant's invoices", f.Count(fmt.Sprintf(`SELECT count(*) FROM %q.invoices WHERE mod(n, 2) = %d`, tenant, n)), 2)
		}
	})
}
