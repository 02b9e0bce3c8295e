package main

import (
	"context"
	"database/sql"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestRelayTakesOverFromHandlers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "ledger.db")
	runHandlers := func() {
		db, err := sqlite.Open(file)
		if err != nil {
			t.Fatal(err)
		}
		c, err := consumer.Open(t.Context(), db, sqlite.New(), consumer.Config{Name: "ledger", Relay: relay.Config{UntilEmpty: true}})
		if err != nil {
			t.Fatal(err)
		}
		consumer.Handle(c, outbox.Event[int]{Type: "t"}, func(context.Context, *sql.Tx, int) error { return nil })
		if err := errors.Join(c.Run(t.Context()), db.Close()); err != nil {
			t.Fatal(err)
		}
	}
	ledger := cmdtest.With(t, map[string]string{"OUTBOX_DSN": "sqlite:" + file, "OUTBOX_PREFIX": "ledger"})
	byFlag := func(name string) []string {
		return []string{"relay", "--until-empty", "--dsn", "sqlite:" + file, "--prefix", "ledger", "--publish", "discard:", "--take-over", name}
	}
	byFile := func(name string) []string {
		path := saveShop(t, dir, "outboxes: {a: {dsn: 'sqlite:ledger.db', prefix: ledger, publish: 'discard:', take-over: "+name+"}}")
		return []string{"relay", "--until-empty", "--config", path}
	}
	s := cmdtest.With(t, nil)
	for i, args := range []func(string) []string{byFlag, byFile} {
		runHandlers()
		ledger.EnqueueKeys("orders", 1, "a")
		r := s.Run(nil, args("another")...)
		if r.Code != 1 || !strings.Contains(r.Err, "--take-over ledger") || ledger.Status("ready") != 1 {
			t.Errorf("want a refusal with its remedy, and the message left; got %v", r)
		}
		s.OK("", args("ledger")...)
		audit := ledger.OK("", "audit")
		if strings.Count(audit, "--take-over ledger") != i+1 || ledger.Status("ready") != 0 {
			t.Errorf("want the message published and %d takeovers, got %s", i+1, audit)
		}
	}
}
