package integration_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestSettleBehindItself repeats a settle while the first attempt, whose client has disconnected, is still running.
func TestSettleBehindItself(t *testing.T) {
	level.Gate(t, "tests leases")
	onEach(t, func(t *testing.T, f *fixture) {
		f.InsertRun(storetest.Key(0), 3)
		lease := f.Claim(1, "me")
		settlement := dialect.Settlement{Archive: true, Published: f.Refs(f.ReadyTopics()...)}
		// The first settle keeps its transaction open.
		first, pid := f.begin()
		ok, err := f.Store.Settle(t.Context(), conn{first, f.DB}, lease, time.Hour, settlement)
		f.OK(err)
		f.Is("first", ok, true)
		done := storetest.Go(func() error {
			ok, err := f.Store.Settle(context.WithoutCancel(t.Context()), f.DB, lease, time.Hour, settlement)
			if err == nil && !ok {
				err = errors.New("the lease is lost")
			}
			return err
		})
		f.blocked(pid, 1)
		f.OK(first.Commit())
		f.OK(<-done)
		f.Is("archived", f.Count(`SELECT count(*) FROM {done}`), 3)
	})
}

// conn runs single statements in a transaction.
type conn struct {
	*sql.Tx
	db *sql.DB
}

func (c conn) BeginTx(ctx context.Context, opts *sql.TxOptions) (*sql.Tx, error) {
	return c.db.BeginTx(ctx, opts)
}

// TestRaisedIsolation runs the store in sessions whose default isolation is higher.
func TestRaisedIsolation(t *testing.T) {
	level.Gate(t, "tests leases")
	onEach(t, func(t *testing.T, f *fixture) {
		for _, level := range []string{"repeatable read", "serializable"} {
			t.Run(level, func(t *testing.T) {
				g := unmigrated(t, with(f.DSN, "default_transaction_isolation", level))
				g.Migrate()
				g.everything()

				// A statement that waited for a row lock must continue with the row's new version.
				g.Clear()
				for _, name := range slices.Sorted(maps.Keys(g.Writes(g.PrepareWrites()))) {
					g.Clear()
					writes := g.Writes(g.PrepareWrites())
					tx, pid := g.begin()
					g.ExecIn(tx, `UPDATE {lane} SET lease_until = lease_until + interval '1 s' WHERE lane = 1`)
					done := storetest.Go(func() error { _, err := writes[name](); return err })
					g.blocked(pid, 1)
					g.OK(tx.Commit())
					if err := <-done; err != nil {
						t.Errorf("%s: %v", name, err)
					}
					g.Invariant()
				}
			})
		}
	})
}

// TestSilentSessionIsEnded checks that multi-statement writes set an idle timeout. Otherwise a
// relay cut off in a transaction would keep its lane locked.
func TestSilentSessionIsEnded(t *testing.T) {
	level.Gate(t, "tests kills")
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`CREATE TABLE {schema}.bound (what text, idle interval)`)
		f.Exec(`CREATE FUNCTION {schema}.note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			INSERT INTO {schema}.bound VALUES (TG_TABLE_NAME || ' ' || TG_OP, current_setting('idle_in_transaction_session_timeout')::interval);
			RETURN NULL;
		END $$`)
		key := storetest.Key(0)
		delayed := storetest.Message("delayed", key)
		delayed.Delay = time.Microsecond
		f.Insert(storetest.Message("ready", key), delayed)
		lease := f.Claim(1, "a")
		f.Exec(`CREATE TRIGGER note AFTER INSERT OR UPDATE OR DELETE ON {parked} EXECUTE FUNCTION {schema}.note()`)
		f.Exec(`CREATE TRIGGER note AFTER INSERT ON {ready} EXECUTE FUNCTION {schema}.note()`)
		moved, ok, err := f.Store.Surface(f.Context(), f.DB, lease, 10)
		f.OK(err)
		f.Is("surfaced", fmt.Sprint(moved, ok), "1 true")
		f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: f.Ref("ready"), Attempts: 1, Blocking: true}}})
		f.Is("bounds", f.List(`SELECT DISTINCT what || ' ' || extract(epoch FROM idle)::int FROM {schema}.bound ORDER BY 1`),
			[]string{"outbox INSERT 30", "outbox_parked DELETE 30", "outbox_parked INSERT 30", "outbox_parked UPDATE 30"})
		f.Is("the session keeps its own timeout", f.List(`SELECT setting = reset_val FROM pg_settings WHERE name = 'idle_in_transaction_session_timeout'`), []string{"true"})
	})
}
