package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// startRelay starts a relay, and waits for its heartbeat.
func startRelay(t *testing.T, s *cmdtest.Shell, owner string, args ...string) *cmdtest.Running {
	t.Helper()
	p := s.Go(append([]string{"relay", "--owner", owner}, args...)...)
	t.Cleanup(func() { p.Stop() })
	await.Text(t, func() string { return s.OK("", "status") }, "relay "+owner)
	return p
}

func job(publish string, more ...string) []string {
	return append([]string{"relay", "--until-empty", "--publish", publish}, more...)
}

// newTarget creates a consumer's outbox, and returns its DSN.
func newTarget(t *testing.T, s *cmdtest.Shell) string {
	t.Helper()
	dsn := "sqlite:" + filepath.Join(t.TempDir(), "consumer.db")
	s.OK("", "migrate", "--dsn", dsn, "--prefix", "billing")
	return dsn
}

func TestStrayRelayIsRefused(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	const cause = `the relay "real" publishes to file, and this one to stdout`
	for _, inShop := range []string{"real", "stray", "neither"} {
		t.Run(inShop+" is in a shop", func(t *testing.T) {
			t.Parallel()
			s := cmdtest.Migrated(t)
			dir := t.TempDir()
			sent := filepath.Join(dir, "real.jsonl")
			args := func(owner, publish string) []string {
				if owner == inShop {
					return []string{"--config", saveShop(t, dir, "outboxes:\n  a: {dsn-env: OUTBOX_DSN, poll-max: 50ms, publish: '"+publish+"'}\n")}
				}
				return []string{"--poll-max", "50ms", "--publish", publish}
			}
			startRelay(t, s, "real", args("real", "file:"+sent)...)
			stray := s.Go(append([]string{"relay"}, args("stray", "stdout:")...)...)
			stray.Await("the refusal", func() bool {
				s.EnqueueKeys("orders", 1, "k") // an idle shop seldom polls
				return strings.Contains(strings.ReplaceAll(stray.Err.String(), `\"`, `"`), cause)
			})
			if got := stray.Stop(); got.Out != "" {
				t.Errorf("the stray relay has published %s", got.Out)
			}
			await.True(t, "the real relay's messages", func() bool { return s.Status("ready") == 0 })
			if text, err := os.ReadFile(sent); err != nil || len(text) == 0 {
				t.Errorf("the real relay has published nothing: %v", err)
			}
			s.Says(cli.ExitOK, "status --json", `"warnings": []`)
		})
	}
}

func TestSecondTargetIsRefused(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	t.Parallel()
	s := cmdtest.Migrated(t)
	billing, other := newTarget(t, s), newTarget(t, s)
	startRelay(t, s, "first", "--poll-max", "50ms", "--publish", billing+"#prefix=billing")
	refused := []string{`the relay "first" publishes to another consumer's outbox`, "--take-over database"}
	s.Fails(cli.ExitFailed, "", job(other+"#prefix=billing"), refused...)

	s.OK("", job(billing+"?_busy_timeout=9000#prefix=billing")...) // another DSN for the same outbox
	s.OK("", job("sqlite:"+filepath.Join(t.TempDir(), "missing.db")+"#prefix=billing")...)
	s.OK("", "migrate", "--dsn", billing, "--prefix", "billing", "--new-identity")
	s.OK("", job(billing+"#prefix=billing")...)
	s.Fails(cli.ExitFailed, "", job(other+"#prefix=billing"), refused...)

	moved := "sqlite:" + filepath.Join(t.TempDir(), "moved.db")
	s.OK("", "move", "--from", billing, "--prefix", "billing", "--to", moved)
	s.OK("", job(moved+"#prefix=billing")...)
}

// A relay often starts before its consumer has migrated.
func TestTargetThatAnswersLate(t *testing.T) {
	level.Long(t, "runs many commands in one story")
	for _, lateStartsFirst := range []bool{false, true} {
		t.Run(fmt.Sprint("it starts first: ", lateStartsFirst), func(t *testing.T) {
			t.Parallel()
			s := cmdtest.Migrated(t)
			billing, other := newTarget(t, s), "sqlite:"+filepath.Join(t.TempDir(), "late.db")
			start := func(owner, dsn string) *cmdtest.Running {
				return startRelay(t, s, owner, "--poll-max", "50ms", "--publish", dsn+"#prefix=billing")
			}
			var late *cmdtest.Running
			if lateStartsFirst {
				late = start("late", other)
			}
			start("first", billing)
			if !lateStartsFirst {
				late = start("late", other)
			}
			late.Logs("cannot reach its own")
			s.EnqueueKeys("orders", 5, "a", "b", "c", "d")
			s.OK("", "migrate", "--dsn", other, "--prefix", "billing")
			s.EnqueueKeys("orders", 5, "a", "b", "c", "d")
			if got := late.Wait(); got.Code != cli.ExitFailed || !strings.Contains(got.Err, "another consumer's outbox") {
				t.Errorf("the late relay ended with %v, want a refusal", got)
			}
			await.Text(t, func() string { return s.OK("", "status", "--json", "--dsn", billing, "--prefix", "billing") }, `"ready": 40`)
		})
	}
}

// Both relays of a deploy start before their consumer, and both go on.
func TestOneTargetThatAnswersLate(t *testing.T) {
	t.Parallel()
	s := cmdtest.Migrated(t)
	billing := "sqlite:" + filepath.Join(t.TempDir(), "late.db")
	args := []string{"--poll-max", "50ms", "--breaker-max", "500ms", "--publish", billing + "#prefix=billing"}
	relays := []*cmdtest.Running{startRelay(t, s, "a", args...), startRelay(t, s, "b", args...)}
	s.OK("", "migrate", "--dsn", billing, "--prefix", "billing")
	for i, relay := range relays {
		s.EnqueueKeys("orders", 5, "a", "b")
		await.Text(t, func() string { return s.OK("", "status", "--json", "--dsn", billing, "--prefix", "billing") }, fmt.Sprint(`"ready": `, 10*(i+1)))
		if got := relay.Stop(); got.Code != cli.ExitOK {
			t.Errorf("a relay ended with %v", got)
		}
	}
}

// These are the steps of docs/start/development.md, and those of a switch to Debezium and back.
func TestChangeOfDestination(t *testing.T) {
	t.Parallel()
	s := cmdtest.Migrated(t)
	billing := newTarget(t, s) + "#prefix=billing"
	for _, publish := range []string{"stdout:", "discard:", billing} {
		s.EnqueueKeys("orders", 1, "k")
		s.OK("", job(publish)...)
	}
	s.EnqueueKeys("orders", 1, "k")
	s.Fails(cli.ExitFailed, "", job("stdout:"), "this outbox publishes to database", "--take-over database")
	if n := s.Status("ready"); n != 1 {
		t.Errorf("%d messages are ready, want 1", n)
	}
	s.OK("", job("discard:", "--take-over", "database")...)
	s.Says(cli.ExitOK, "audit", "take over", "--take-over database")
	s.OK("", job("discard:")...)
	s.OK("", job(billing)...)
	s.Fails(cli.ExitFailed, "", job("discard:"), "--take-over database")
}

func TestSettingsAreShownAndMoved(t *testing.T) {
	t.Parallel()
	s := cmdtest.Migrated(t)
	s.OK("", job(newTarget(t, s)+"#prefix=billing", "--retention", "72h", "--inbox-retention", "2160h")...)
	moved := "sqlite:" + filepath.Join(t.TempDir(), "moved.db")
	s.OK("", "move", "--to", moved)
	s.Env["OUTBOX_DSN"] = moved
	s.Says(cli.ExitOK, "status", "retention 72h", "inbox retention 2160h")
	s.Says(cli.ExitOK, "status --json", `"retention_seconds": 259200`, `"inbox_retention_seconds": 7776000`)
	s.Fails(cli.ExitFailed, "", job("stdout:"), "--take-over database")
}
