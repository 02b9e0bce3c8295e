package storetest

import (
	"database/sql"
	"errors"
	"log/slog"
	"regexp"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
)

// Hooked returns a pool that calls before with the text of each query.
func (f *Fixture) Hooked(before func(query string) error) *sql.DB {
	db := sqlhook.Open(f.DB, sqlhook.Hooks{Before: func(s sqlhook.Statement) error {
		if s.Kind != "query" {
			return nil
		}
		return before(s.SQL)
	}})
	db.SetMaxIdleConns(0) // the fixture needs its connections back
	f.Cleanup(func() { _ = db.Close() })
	return db
}

// outboxOn returns the fixture's outbox on another pool.
func (f *Fixture) outboxOn(db *sql.DB) *outbox.Outbox {
	f.Helper()
	cfg := outbox.Config{Schema: f.Tables.Schema, Prefix: f.Tables.Prefix, Lanes: f.Tables.Lanes, Logger: slog.New(slog.DiscardHandler)}
	box, err := outbox.New(db, f.Engine.Dialect, cfg)
	f.OK(err)
	return box
}

func testProbeReadsOneRow(f *Fixture) {
	var reads []string
	box := f.outboxOn(f.Hooked(func(query string) error {
		if strings.Contains(query, "FROM") {
			reads = append(reads, query)
		}
		return nil
	}))
	f.OK(box.Check(f.Context()))
	reads = nil
	f.OK(readiness.CheckNow(f.Context(), box))
	f.Is("the probe's queries", len(reads), 1)
	f.Says(reads, "SELECT lanes FROM {meta}")

	other := *f
	other.Tables.Prefix = "absent"
	f.Says(readiness.CheckNow(f.Context(), other.outboxOn(f.DB)), "lacks something")
}

// onlyWarns matches the engines' queries that can only lead to a warning.
var onlyWarns = regexp.MustCompile(`(?i)confrelid|pg_stat_activity|key_column_usage|foreign_key|all_constraints|all_policies|sqlite_stat1`)

func testWarningsFailNoCheck(f *Fixture) {
	box := f.outboxOn(f.Hooked(func(query string) error {
		if onlyWarns.MatchString(query) {
			return errors.New("the catalog refuses")
		}
		return nil
	}))
	f.OK(box.Check(f.Context()))
	found, err := box.Inspect(f.Context())
	f.OK(err)
	f.Says(found.Warnings, "cannot look for", "foreign keys", "the catalog refuses")
}
