package drivers_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/DATA-DOG/go-txdb"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/postgres"
)

// inOneTransaction returns an outbox and a consumer on a pool of go-txdb.
func inOneTransaction(t *testing.T, f *storetest.Fixture) (*outbox.Outbox, *consumer.Consumer) {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	db := sql.OpenDB(txdb.New("pgx", f.DSN))
	t.Cleanup(func() { _ = db.Close() })
	open := func(prefix string) *outbox.Outbox {
		cfg := outbox.Config{Schema: f.Tables.Schema, Prefix: prefix}
		o, err := outbox.New(f.DB, postgres.New(), cfg)
		must(err)
		_, err = o.Migrate(t.Context())
		must(err)
		o, err = outbox.New(db, postgres.New(), cfg)
		must(err)
		return o
	}
	c, err := consumer.New(open("billing"), consumer.Config{Name: "billing"})
	must(err)
	return open("invoices"), c
}

func TestDeliverInOneTransaction(t *testing.T) {
	level.Long(t, "runs a hundred relays")
	onEach(t, func(t *testing.T, f *storetest.Fixture) {
		box, c := inOneTransaction(t, f)
		errBusy := errors.New("busy")
		for name, result := range map[string]error{"good": nil, "bad": errBusy, "away": consumer.Unavailable(errBusy)} {
			consumer.Handle(c, outbox.Event[struct{}]{Type: name}, func(ctx context.Context, tx *sql.Tx, _ struct{}) error {
				_, err := box.Enqueue(ctx, tx, outbox.Message{Topic: "invoices", Type: "created"})
				return errors.Join(err, result)
			})
		}
		for _, first := range []string{"good", "bad", "away"} {
			messages := []outbox.Message{{Type: first}}
			for i := range 20 {
				messages = append(messages, outbox.Message{Type: "good", Key: fmt.Sprint(i % 7)})
			}
			effects, want := len(messages)-1, errBusy
			if first == "good" {
				effects, want = len(messages), nil
			}
			if err := outboxtest.Deliver(t.Context(), c, messages...); !errors.Is(err, want) {
				t.Fatalf("%s: got %v, want %v", first, err, want)
			}
			if got := len(outboxtest.Published(t, box)); got != effects {
				t.Errorf("%s: got %d effects, want %d", first, got, effects)
			}
		}
		if limit := box.DB().Stats().MaxOpenConnections; limit != 0 {
			t.Errorf("the pool is left with a limit of %d", limit)
		}
	})
}

func TestDeliverInOneTransactionNamesAQueryOfThePool(t *testing.T) {
	level.Long(t, "waits for a handler's timeout")
	onEach(t, func(t *testing.T, f *storetest.Fixture) {
		box, c := inOneTransaction(t, f)
		consumer.Handle(c, outbox.Event[struct{}]{Type: "placed"}, func(ctx context.Context, _ *sql.Tx, _ struct{}) error {
			return box.DB().PingContext(ctx)
		})
		c.Configure("placed", consumer.Settings{Timeout: 3 * time.Second})
		err := outboxtest.Deliver(t.Context(), c, outbox.Message{Type: "placed"})
		if err == nil || !strings.Contains(err.Error(), "through its tx") {
			t.Errorf("got %v, want advice to use the handler's transaction", err)
		}
	})
}

func TestDeliverInOneTransactionRetriesAHandlerWithoutTx(t *testing.T) {
	level.Long(t, "waits for a handler's timeout")
	onEach(t, func(t *testing.T, f *storetest.Fixture) {
		box, c := inOneTransaction(t, f)
		consumer.HandleWithoutTx(c, outbox.Event[struct{}]{Type: "placed"}, func(ctx context.Context, _ struct{}) error {
			if consumer.Message(ctx).Attempt == 1 {
				<-ctx.Done()
				return ctx.Err()
			}
			return box.DB().PingContext(ctx)
		})
		c.Configure("placed", consumer.Settings{Timeout: 3 * time.Second})
		if err := outboxtest.Deliver(t.Context(), c, outbox.Message{Type: "placed"}); err != nil {
			t.Error(err)
		}
	})
}
