package main

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/sqlite"
)

func TestStatusNamesOwners(t *testing.T) {
	s := cmdtest.Migrated(t)
	db := openDB(t, s.Env["OUTBOX_DSN"])
	o, err := outbox.New(db, sqlite.New(), outbox.Config{})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		lane  int
		owner string
		ttl   time.Duration
	}{{3, "relay b", time.Hour}, {0, "relay b", time.Hour}, {1, "relay\x1b a", time.Hour}, {2, "relay gone", -time.Hour}} {
		if _, ok, err := o.Store().Claim(t.Context(), db, c.lane, c.owner, c.ttl); err != nil || !ok {
			t.Fatal(ok, err)
		}
	}
	out := s.OK("", "status")
	var tail []string
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, "lanes") {
			tail = append(tail, strings.Join(strings.Fields(line), " "))
		}
	}
	if want := []string{"lanes held 3", "lanes expired 1", `lanes of "relay\x1b a" 1`, "lanes of relay b 0 3"}; !slices.Equal(tail, want) {
		t.Errorf("status says %q, want %q", tail, want)
	}
	var report struct {
		Owners []struct {
			Owner string
			Lanes []int
		}
		Problems []string
	}
	s.JSON(&report, "status")
	if len(report.Owners) != 2 || report.Owners[1].Owner != "relay b" || !slices.Equal(report.Owners[1].Lanes, []int{0, 3}) {
		t.Errorf("status says %+v", report.Owners)
	}

	// A schema that is older than the program is a problem, as it is to a relay.
	if _, err := db.ExecContext(t.Context(), `UPDATE outbox_meta SET version = 2, step = NULL`); err != nil {
		t.Fatal(err)
	}
	s.JSON(&report, "status")
	if len(report.Problems) != 1 || !strings.Contains(report.Problems[0], "run `outbox migrate`") {
		t.Errorf("on an old schema, status says %q", report.Problems)
	}
}

func TestStatusShowsIdleRelays(t *testing.T) {
	onEveryEngine(t, func(t *testing.T, s *cmdtest.Shell) {
		s.Says(exitOK, "status", "relays 0", "published none")
		s.EnqueueKeys("orders", 3, "k")
		s.Deliver()
		s.Says(exitOK, "status", "version 5", "published 3 in the last hour, the latest")
		silent, _, _ := serving(t, s, "--http", "127.0.0.1:0", "--owner", "silent", "--heartbeat", "0")
		awaitStatus(t, silent+"/readyz", http.StatusOK)
		_, _, stop := serving(t, s, "--http", "127.0.0.1:0", "--owner", "east")
		awaitText(t, "relays 1 with a heartbeat relay east idle, seen", func() string { return s.Says(exitOK, "status") })
		s.Says(exitOK, "status --json", `"owner": "east", "idle": true`, `"messages": 3, "within_seconds": 3600`)
		stop()
		s.Says(exitOK, "status --json", `"relays": []`)
	})
}

func TestStatusOnSchema3(t *testing.T) {
	s := cmdtest.Migrated(t)
	execSQL(s, "DROP TABLE outbox_relay", "ALTER TABLE outbox_meta DROP COLUMN step")
	s.Says(exitOK, "status", "o.db ready 0", "relays unknown", "no list of relays", "WARNING the schema is version 3")
	s.Says(exitOK, "status --json", `"relays": null`, `"problems": []`)
	s.Says(exitOK, "health", "healthy")
	s.Says(exitOK, "relay --publish discard: --until-empty --log-format json", `"finding":"the schema is version 3`)
	s.Says(exitOK, "migrate", "applied 4")
}
