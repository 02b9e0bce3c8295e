package main

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// inOrder fails unless events are the first n revisions of each key, once each and in order.
func inOrder(t *testing.T, events []cmdtest.Event, n int, keys ...string) {
	t.Helper()
	last := make(map[string]int)
	for _, e := range events {
		if last[e.Subject]++; e.Revision != fmt.Sprint(last[e.Subject]) {
			t.Fatalf("key %s got revision %s, want %d", e.Subject, e.Revision, last[e.Subject])
		}
	}
	for _, key := range keys {
		if last[key] != n {
			t.Errorf("key %s got %d messages, want %d", key, last[key], n)
		}
	}
}

// waiting counts the messages that are still to be published.
func waiting(s *cmdtest.Shell) int {
	s.T.Helper()
	var n struct{ Ready, Retry, Held int }
	s.JSON(&n, "status")
	return n.Ready + n.Retry + n.Held
}

// dsnOf returns the shell's outbox as a publisher.
func dsnOf(s *cmdtest.Shell) string {
	if prefix := s.Env["OUTBOX_PREFIX"]; prefix != "" {
		return s.Env["OUTBOX_DSN"] + "#prefix=" + prefix
	}
	return s.Env["OUTBOX_DSN"]
}

func TestRelayToDatabase(t *testing.T) {
	t.Parallel()
	onEveryEngine(t, func(t *testing.T, middle *cmdtest.Shell) {
		first, last := cmdtest.Migrated(t), cmdtest.New(t)
		last.OK("", "migrate", "--lanes", "3")
		first.EnqueueKeys("orders", 5, "a", "b")
		first.OK("", "relay", "--publish", dsnOf(middle), "--source", "/orders", "--until-empty")
		middle.OK("", "relay", "--publish", dsnOf(last), "--until-empty") // OUTBOX_PREFIX is not the target's
		first.OK("", "replay", "--all")
		first.OK("", "relay", "--publish", dsnOf(last), "--until-empty")

		r := last.Run(nil, "relay", "--publish", "stdout:", "--until-empty")
		inOrder(t, cmdtest.Events(t, r.Out), 5, "a", "b")
		if !strings.Contains(r.Out, "/orders") || !strings.Contains(r.Err, "--inbox-retention") {
			t.Errorf("want the origin /orders in the events and a warning about the inbox in the log, got %v", r)
		}
		if log := last.Says(cli.ExitOK, "relay --publish discard: --until-empty --inbox-retention 0"); strings.Contains(log, "for ever") {
			t.Errorf("the relay warns although the flag is given: %s", log)
		}
	})
}

func TestRelayWaitsForDatabase(t *testing.T) {
	t.Parallel()
	from, to := cmdtest.Migrated(t), cmdtest.New(t)
	from.EnqueueKeys("orders", 3, "a")
	if r := from.RunUntilSaid("broker is not ready", "relay", "--publish", "postgres://app:hunter2@"+hangsUp(t)+"/billing"); r.Code != cli.ExitOK || strings.Contains(r.Err, "hunter2") {
		t.Errorf("want exit code 0 and no password in the log, got %v", r)
	}
	p := from.Go("relay", "--publish", dsnOf(to)+"#prefix=billing", "--until-empty", "--max-attempts", "1", "--breaker-min", "10ms", "--breaker-max", "50ms")
	p.Logs("run `outbox migrate")
	if _, err := os.Stat(fileOf(to)); err == nil {
		t.Error("the relay created the consumer's database")
	}
	to.Env["OUTBOX_PREFIX"] = "billing"
	to.OK("", "migrate", "--lanes", "2")
	p.Await("all are stored", func() bool { return to.Status("ready") == 3 || p.Ended() })
	p.Stop()
	from.OK("", "relay", "--publish", dsnOf(to), "--until-empty")
	inOrder(t, to.Deliver(), 3, "a")
}

func TestRelayRefusesItself(t *testing.T) {
	t.Parallel()
	onEveryEngine(t, func(t *testing.T, s *cmdtest.Shell) {
		s.EnqueueKeys("orders", 2, "a")
		scheme, rest, _ := strings.Cut(dsnOf(s), ":")
		for _, publish := range []string{dsnOf(s), strings.ToUpper(scheme) + ":" + rest} {
			for _, more := range [][]string{nil, {"--sleep", "1h"}} {
				s.Fails(cli.ExitUsage, "", append([]string{"relay", "--publish", publish, "--timeout", "1m", "--until-empty"}, more...), "the outbox itself")
			}
		}
		if n := waiting(s); n != 2 {
			t.Errorf("%d messages wait, want 2", n)
		}
	})
}

// A pattern may match the publisher's schema, or any schema but that one.
func TestPatternRefusesItself(t *testing.T) {
	t.Parallel()
	everyDatabase(t, func(t *testing.T, engine string, s *cmdtest.Shell, _ *sql.DB) {
		if engine != "PostgreSQL" {
			t.Skip("the test creates schemas as PostgreSQL does")
		}
		execSQL(s, "CREATE SCHEMA t1")
		tenant := cmdtest.With(t, map[string]string{"OUTBOX_DSN": s.Env["OUTBOX_DSN"], "OUTBOX_SCHEMA": "t1"})
		tenant.OK("", "migrate")
		s.OK("", "migrate")
		tenant.EnqueueKeys("orders", 2, "a")
		dir := t.TempDir()
		shop := func(pattern string) string {
			return saveShop(t, dir, "outboxes: {all: {dsn-env: OUTBOX_DSN, schema: '"+pattern+"', publish-env: OUTBOX_DSN}}")
		}
		p := s.Go("relay", "--config", shop("[tp]*"))
		p.Logs("the outbox itself")
		shop("t*")
		p.Await("all are stored", func() bool { return s.Status("ready") == 2 })
	})
}

func TestShopPublishesToDatabase(t *testing.T) {
	t.Parallel()
	s, dir := cmdtest.With(t, nil), t.TempDir()
	path := saveShop(t, dir, `
outboxes:
  orders: {dsn: 'sqlite:orders.db', source: /orders, publish: 'sqlite:billing.db#prefix=billing'}
  loop: {dsn: 'sqlite:loop.db', publish: 'SQLITE:loop.db'}
  billing: {dsn: 'sqlite:billing.db', prefix: billing, publish: none}`)
	s.OK("", "migrate", "--config", path, "--all-outboxes")
	at := func(file, prefix string) *cmdtest.Shell {
		return cmdtest.With(t, map[string]string{"OUTBOX_DSN": "sqlite:" + filepath.Join(dir, file), "OUTBOX_PREFIX": prefix})
	}
	loop, billing := at("loop.db", ""), at("billing.db", "billing")
	loop.EnqueueKeys("orders", 1, "a")
	p := s.Go("relay", "--config", path)
	p.Logs("the outbox itself")
	at("orders.db", "").EnqueueKeys("orders", 3, "a")
	p.Await("all are stored", func() bool { return billing.Status("ready") == 3 })
	if r := p.Stop(); r.Code != cli.ExitOK || waiting(loop) != 1 {
		t.Errorf("want exit code 0 and the looping message left, got %v", r)
	}
	if out := billing.OK("", "relay", "--publish", "stdout:", "--until-empty"); strings.Count(out, "/orders") != 3 {
		t.Errorf("want 3 events with the origin /orders, got %s", out)
	}
}
