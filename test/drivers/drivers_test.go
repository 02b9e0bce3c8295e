// These tests run the PostgreSQL engine with the drivers of lib/pq and bun as well as pgx, and behind PgBouncer.
package drivers_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	_ "github.com/lib/pq"
	_ "github.com/uptrace/bun/driver/pgdriver"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/pgcluster"
	"github.com/outbox-suite/outbox/internal/testing/pgtest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

func TestMain(m *testing.M) { os.Exit(enginetest.Main(m, pgtest.Engine)) }

// onEach runs test on every server with a new outbox.
func onEach(t *testing.T, test func(t *testing.T, f *storetest.Fixture)) {
	t.Helper()
	enginetest.EachServer(t, "postgres", func(t *testing.T, server *containers.Server) {
		f := pgtest.New(t, server.DSN)
		f.Migrate()
		test(t, f)
	})
}

// onEachDriver is onEach for every driver.
func onEachDriver(t *testing.T, test func(t *testing.T, f *storetest.Fixture)) {
	t.Helper()
	enginetest.EachServer(t, "postgres", func(t *testing.T, server *containers.Server) {
		for _, driver := range []string{"pgx", "pq", "pgdriver"} {
			t.Run(driver, func(t *testing.T) {
				f := pgtest.New(t, server.DSN+"#"+driver)
				f.Migrate()
				test(t, f)
			})
		}
	})
}

func TestDrivers(t *testing.T) {
	level.Gate(t, "an ordinary service depends on it")
	onEachDriver(t, func(_ *testing.T, f *storetest.Fixture) { pgtest.Everything(f) })
}

func TestStoreDrivers(t *testing.T) {
	level.Long(t, "repeats the store suite")
	server := optin.Servers(t, "postgres")[0]
	for _, driver := range []string{"pq", "pgdriver"} {
		t.Run(driver, func(t *testing.T) {
			storetest.Run(t, func(t *testing.T) *storetest.Fixture { return pgtest.New(t, server.DSN+"#"+driver) })
		})
	}
}

func TestHiddenRollback(t *testing.T) {
	level.Gate(t, "an ordinary service depends on it")
	onEachDriver(t, func(_ *testing.T, f *storetest.Fixture) { f.CheckHiddenRollback() })
}

// TestDriversKeepText uses names and values that look like the syntax of SQL or of arrays.
func TestDriversKeepText(t *testing.T) {
	onEachDriver(t, func(t *testing.T, f *storetest.Fixture) {
		f.Tables.Prefix = "$1 o'x\\\n-- \"y"
		f.Bind()
		f.Migrate()
		var messages []dialect.Message
		for _, text := range []string{"", "NULL", "null", " a ", "\va\f", "\ta\r\n", `{"a",b}`, `\`, `'; --`, "$2", "\u00a0ü\u0085"} {
			m := storetest.Message(text, "")
			m.Payload = []byte(text)
			messages = append(messages, m)
		}
		f.Insert(messages...)
		for _, m := range messages {
			m = again(m)
			f.Insert(m)
			messages = append(messages, m)
		}
		rows, err := f.Store.Ready(t.Context(), f.DB, 1, 0, dialect.Limit{Rows: 100})
		f.OK(err)
		f.Is("rows", len(rows), len(messages))
		for i, r := range rows {
			if !storetest.Same(r.Message, messages[i]) {
				t.Errorf("the message with topic %q was read back as %+v, want it unchanged", messages[i].Topic, r.Message)
			}
		}
	})
}

func TestFormatsOfValues(t *testing.T) {
	enginetest.EachServer(t, "postgres", func(t *testing.T, server *containers.Server) {
		for driver, options := range map[string][]string{
			"pq":       {"bytea_output", "escape", "standard_conforming_strings", "off"},
			"pgdriver": {"bytea_output", "escape", "DateStyle", "German"},
		} {
			t.Run(driver, func(t *testing.T) {
				f := pgtest.New(t, server.DSN)
				enginetest.Journey(f, f.Open(dsns.With(server.DSN, options...)+"#"+driver))
			})
		}
	})
}

func TestConformanceDrivers(t *testing.T) {
	level.Long(t, "repeats scenarios of the conformance suite")
	server := optin.Servers(t, "postgres")[0]
	for _, driver := range []string{"pq", "pgdriver"} {
		t.Run(driver, func(t *testing.T) {
			enginetest.OtherSessions(t, pgtest.Target(server, server.DSN+"#"+driver))
		})
	}
}

func TestOnlyTheIDIsADuplicate(t *testing.T) {
	onEachDriver(t, func(t *testing.T, f *storetest.Fixture) {
		dsn, _, _ := strings.Cut(f.DSN, "#")
		conn, err := pgx.Connect(t.Context(), dsn)
		f.OK(err)
		defer conn.Close(t.Context())
		refused := func(m dialect.Message, want dialect.Class, text string) {
			t.Helper()
			for _, err := range []error{f.TryInsert(m), postgres.InTx(t.Context(), conn, func(_ pgx.Tx, last dialect.Tx) error {
				return f.Store.Insert(t.Context(), last, []dialect.Message{m})
			})} {
				f.Says(err, text)
				f.Is("class", postgres.New().Classify(err), want)
			}
		}
		m := storetest.Message("a", "")
		f.Insert(m, storetest.Message("b", ""))
		refused(m, dialect.Duplicate, "outbox_id")
		f.Exec(`CREATE UNIQUE INDEX order_id ON {ready} (topic)`)
		refused(again(m), dialect.Other, "order_id")
		f.Exec(`ALTER TABLE {ready} ALTER seq RESTART`)
		refused(storetest.Message("c", ""), dialect.Other, "outbox migrate")
	})
}

func TestForeignKey(t *testing.T) {
	onEachDriver(t, func(t *testing.T, f *storetest.Fixture) {
		f.Insert(storetest.Message("named", ""))
		lease := f.Claim(1, "me")
		for _, kind := range []string{"", "ON DELETE RESTRICT", "ON DELETE SET NULL", "INITIALLY DEFERRED"} {
			f.Exec(`CREATE TABLE {schema}.event (id uuid NOT NULL CONSTRAINT names REFERENCES {ready} (id) ` + kind + `)`)
			f.Exec(`INSERT INTO {schema}.event SELECT id FROM {ready}`)
			found := f.Inspect()
			f.Is("problems", found.Problems, "[]")
			f.Says(found.Warnings, `.event DROP CONSTRAINT "names"`)
			for _, s := range []dialect.Settlement{{Published: f.Refs("named")}, {Failed: []dialect.Failure{{Ref: f.Ref("named")}}}} {
				ok, err := f.Store.Settle(t.Context(), f.DB, lease, time.Hour, s)
				if ok || !errors.Is(err, dialect.ErrConstraint) || postgres.New().Classify(err) != dialect.Other {
					t.Errorf("%s: Settle = %t, %v, want false and ErrConstraint of class Other", kind, ok, err)
				}
			}
			f.Exec(`DROP TABLE {schema}.event`)
		}
	})
}

// TestSerializableDefault builds the dependency cycle that can abort a serializable producer. First another
// transaction changes a row that the producer has read. Then a relay reads the table that the producer writes.
func TestSerializableDefault(t *testing.T) {
	onEachDriver(t, func(t *testing.T, f *storetest.Fixture) {
		f.DB = f.Open(dsns.With(f.DSN, "default_transaction_isolation", "serializable"))
		f.Is("problems", f.Inspect().Problems, "[]")
		f.Exec(`CREATE TABLE {schema}.stock AS SELECT 1 AS n`)
		producer := f.Begin()
		_, err := producer.ExecContext(t.Context(), f.SQL(`SELECT n FROM {schema}.stock`))
		f.OK(err)
		f.Exec(`UPDATE {schema}.stock SET n = 2`)

		_, err = f.Store.Poll(t.Context(), f.DB, "me", 1)
		f.OK(err)
		_, err = f.Store.Ready(t.Context(), f.DB, 1, 0, dialect.Limit{Rows: 1})
		f.OK(err)
		_, err = f.Store.Stats(t.Context(), f.DB, 1)
		f.OK(err)
		f.Inspect()

		f.OK(f.Store.Insert(t.Context(), producer, []dialect.Message{storetest.Message("a", "")}))
		f.OK(producer.Commit())
		f.Clear()
		pgtest.Everything(f)
		f.Is("the session's level", f.List(`SHOW transaction_isolation`), "[serializable]")
	})
}

// TestReadsFailOnAStandby runs a relay's reads on a standby, where a proxy might route them. It does
// so with and without ready messages.
func TestReadsFailOnAStandby(t *testing.T) {
	f := pgtest.New(t, pgcluster.Primary(t))
	f.Migrate()
	lease, standby := f.Claim(1, "me"), pgcluster.Follower(t, f.DSN)
	ctx, limit := t.Context(), dialect.Limit{Rows: 9}
	for messages := range 2 {
		f.Await("the standby to catch up", func() bool {
			g := *f
			g.DB = f.Open(standby)
			defer g.DB.Close()
			return g.Count(`SELECT count(*) FROM {ready}`) == int64(messages)
		})
		for _, driver := range []string{"pgx", "pq", "pgdriver"} {
			db, errs := f.Open(standby+"#"+driver), map[string]error{}
			_, errs["Poll"] = f.Store.Poll(ctx, db, "me", 9)
			_, errs["Horizon"] = f.Store.(dialect.Sweeper).Horizon(ctx, db, dialect.Floors{})
			_, _, errs["Pending"] = f.Store.Pending(ctx, db, "me")
			_, _, errs["Surface"] = f.Store.Surface(ctx, db, lease, 9)
			_, errs["Due"] = f.Store.Due(ctx, db, 1, limit)
			_, errs["Ready"] = f.Store.Ready(ctx, db, 1, 0, limit)
			_, errs["Ready with Except"] = f.Store.Ready(ctx, db, 1, 0, dialect.Limit{Rows: 9, Except: []int64{1}})
			_, _, errs["ReadRound"] = f.Store.(dialect.Rounder).ReadRound(ctx, db, dialect.Round{Lanes: []int{1}, Rows: 9, Bytes: 999})

			session, err := db.Conn(ctx)
			f.OK(err)
			w, err := postgres.New().(dialect.Watcher).Watch(ctx, session)
			f.OK(err)
			if messages > 0 {
				f.Await("a look within its time limit", func() bool {
					_, errs["Look"] = w.Look(ctx, []dialect.Tables{f.Tables})
					return postgres.New().Classify(errs["Look"]) != dialect.Transient
				})
			}
			f.OK(session.Close())

			for name, err := range errs {
				if text := fmt.Sprint(err); postgres.New().Classify(err) != dialect.ReadOnly || !strings.Contains(text, "standby") || !strings.Contains(text, "proxy") {
					t.Errorf("%s with %s and %d messages: got %v, want a ReadOnly error that mentions a standby and a proxy", name, driver, messages, err)
				}
			}
		}
		f.Insert(storetest.Message("a", ""))
	}
	found, err := f.Store.Inspect(ctx, f.Open(standby))
	f.OK(err)
	f.Says(found.Problems, "standby", "proxy")
}

// again returns a copy of m with a new id.
func again(m dialect.Message) dialect.Message {
	m.ID = storetest.Message("", "").ID
	return m
}
