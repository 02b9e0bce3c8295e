//go:build unix

package main

import (
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/optin"
)

// TestRelayTail kills a relay that polls hourly and stops the next one gracefully. Neither relay
// leaves its replication slot behind.
func TestRelayTail(t *testing.T) {
	server := optin.Servers(t, "postgres")[0]
	s := onServer(t, server)
	db := openDB(t, server.DSN)
	t.Cleanup(func() { execOn(t, server.DSN, "DROP PUBLICATION "+s.Env["OUTBOX_PREFIX"]+"_tail") })
	s.Env["OUTBOX_TAIL_DSN"] = server.DSN // as if OUTBOX_DSN went through a pooler
	for _, end := range []func(p *cmdtest.Running){
		func(p *cmdtest.Running) { p.Signal(os.Kill) },
		func(p *cmdtest.Running) {
			p.Signal(os.Interrupt)
			if code := p.Wait().Code; code != 0 {
				t.Errorf("exit code %d, want 0:\n%s", code, p.Err.String())
			}
		},
	} {
		url, arrived, release := endpoint(t)
		close(release)
		p := s.Start(nil, nil, "relay", "--tail", "--publish", url, "--poll-min", "1h", "--poll-max", "1h", "--lease", "1s", "--http", "127.0.0.1:0")
		p.Logs("log is read")
		slot := regexp.MustCompile(`outbox_tail_[0-9a-f]+`).FindString(p.Err.String())
		awaitArrival(t, s, arrived)
		_, metrics := get(t, "http://"+regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(p.Err.String())+"/metrics")
		shows(t, metrics, "\noutbox_tail_streaming 1\n", "\noutbox_tail_behind_bytes ", "\noutbox_tail_retained_bytes ")
		end(p)
		await.True(t, "the slot to go", func() bool {
			return linesOf(t, db, "SELECT slot_name FROM pg_replication_slots WHERE slot_name = '"+slot+"'") == nil
		})
	}

	url, arrived, release := endpoint(t)
	close(release)
	path := saveShop(t, t.TempDir(), fmt.Sprintf("outboxes:\n  a: {dsn-env: A, prefix: %s, publish: %q, tail: true, poll-min: 1h, poll-max: 1h}\n", s.Env["OUTBOX_PREFIX"], url))
	shop := cmdtest.With(t, map[string]string{"A": server.DSN, "OUTBOX_TAIL_DSN": "unused"})
	p := shop.Start(nil, nil, "relay", "--config", path)
	p.Logs("OUTBOX_TAIL_DSN is ignored")
	p.Logs("log is read")
	awaitArrival(t, s, arrived)
}

// awaitArrival enqueues until something is published. On a busy machine, a commit may wake the relay
// before the message is visible; the next commit wakes the relay again.
func awaitArrival(t *testing.T, s *cmdtest.Shell, arrived <-chan struct{}) {
	t.Helper()
	await.True(t, "a published message", func() bool {
		s.EnqueueKeys("orders", 1, "a")
		select {
		case <-arrived:
			return true
		case <-time.After(time.Second):
			return false
		}
	})
}

// TestRelayTailMistakes checks the errors when there is no log to read.
func TestRelayTailMistakes(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.Fails(cli.ExitUsage, "", []string{"relay", "--tail", "--publish", "discard:", "--until-empty"}, "tail is set, but sqlite has no log")
	for settings, want := range map[string]string{
		"dsn: 'sqlite:a.db'":                             "tail needs PostgreSQL",
		"dsn: 'postgres://127.0.0.1:1/a', sleep: 1m":     "tail does not work with sleep",
		"dsn: 'postgres://127.0.0.1:1/a', schema: 't_*'": "tail does not work with a pattern",
	} {
		path := saveShop(t, t.TempDir(), "outboxes:\n  a: {publish: 'discard:', tail: true, "+settings+"}\n")
		s.Fails(cli.ExitUsage, "", []string{"config", "check", "--config", path}, want)
	}

	server := optin.Servers(t, "postgres")[0]
	s = onServer(t, server)
	s.Env["OUTBOX_TAIL_DSN"] = "postgres://app:secret@localhost:nowhere/"
	text := s.Fails(cli.ExitUsage, "", []string{"relay", "--tail", "--publish", "discard:", "--until-empty"}, "OUTBOX_TAIL_DSN: dsn cannot be parsed")
	hides(t, text, "secret")
}
