package postgres_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/pgcluster"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

// TestReadsFailOnAStandby runs a relay's reads where a proxy might send them, with and
// without messages to find.
func TestReadsFailOnAStandby(t *testing.T) {
	f := unmigrated(t, pgcluster.Primary(t))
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
					t.Errorf("%s with %s and %d messages: %v", name, driver, messages, err)
				}
			}
		}
		f.Insert(storetest.Message("a", ""))
	}
	found, err := f.Store.Inspect(ctx, f.Open(standby))
	f.OK(err)
	f.Says(found.Problems, "standby", "proxy")
}

// TestStatementsAskForThePrimary checks the mark that Pgpool-II looks for, on each path to
// the server.
func TestStatementsAskForThePrimary(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		ctx, name := t.Context(), storetest.Random()
		db := f.Open(with(f.DSN, "application_name", name))
		db.SetMaxOpenConns(1)
		marked := func(what string, err error) {
			t.Helper()
			f.OK(err)
			f.Is(what, f.List(`SELECT left(query, 19) FROM pg_stat_activity WHERE application_name = $1`, name), "[/*NO LOAD BALANCE*/]")
		}
		_, err := f.Store.Poll(ctx, db, "me", 9)
		marked("Poll", err)
		_, _, err = f.Store.Pending(ctx, db, "me")
		marked("Pending", err)
		_, err = f.Store.Ready(ctx, db, 1, 0, dialect.Limit{Rows: 9})
		marked("Ready", err)
		marked("Wake", f.Store.(dialect.Waker).Wake(ctx, db))

		session, err := db.Conn(ctx)
		f.OK(err)
		defer session.Close()
		w, err := postgres.New().(dialect.Watcher).Watch(ctx, session)
		f.OK(err)
		f.Await("a look within its time limit", func() bool {
			_, err = w.Look(ctx, []dialect.Tables{f.Tables})
			return postgres.New().Classify(err) != dialect.Transient
		})
		marked("Look", err)
	})
}
