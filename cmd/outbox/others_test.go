package main

import (
	"database/sql"
	"regexp"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

func TestOtherOutboxesAreNamed(t *testing.T) {
	t.Parallel()
	everyDatabase(t, func(t *testing.T, _ string, s *cmdtest.Shell, _ *sql.DB) {
		const advice = `this database has the outbox "billing": give `
		migrate := func(prefix string, noted bool) {
			t.Helper()
			if r := s.Run(nil, "migrate", "--prefix", prefix); r.Code != cli.ExitOK || strings.Contains(r.Err, advice) != noted || strings.Contains(r.Out, advice) {
				t.Errorf("migrate %s: want a note: %v, got %v", prefix, noted, r)
			}
		}
		migrate("billing", false)
		for _, command := range []string{"status", "health", "parked", "enqueue"} {
			s.Says(cli.ExitFailed, command, advice+"--prefix billing; otherwise", "do not exist")
		}
		producer := cmdtest.Migrated(t)
		producer.EnqueueKeys("orders", 1, "a")
		producer.RunUntilSaid("give #prefix=billing", "relay", "--publish", s.Env["OUTBOX_DSN"])
		if r := s.RunUntilSaid("do not exist", "relay", "--prefix", "billing", "--publish", s.Env["OUTBOX_DSN"]); strings.Contains(r.Err, "#prefix=billing") {
			t.Errorf("the relay is advised to publish to itself: %v", r)
		}
		migrate("mail", true)
		migrate("mail", false)
		s.Says(cli.ExitFailed, "status", `the outboxes "billing", "mail": give --prefix NAME`)
	})
}

// Each suggested command leads to the dead message as it is pasted, though the database has a healthy outbox too.
func TestSuggestionsWorkAsPasted(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.OK("", "migrate", "--prefix", "billing")
	s.OK(`{"topic":"invoices","type":"t","data":{}}`, "enqueue", "--prefix", "billing")
	execSQL(s, `UPDATE billing SET headers = '{'`)
	t.Chdir(t.TempDir()) // a whole path may need quotes, which Says does not read
	file := saveShop(t, ".", "outboxes:\n  books:\n    dsn: "+s.Env["OUTBOX_DSN"]+"\n    prefix: billing\n    publish: 'discard:'\n")
	suggestion := regexp.MustCompile("[`\"]outbox (parked [^`\"]*)")
	for _, flags := range [][]string{{"--prefix", "billing"}, {"--config", file}} {
		relay := []string{"relay", "--until-empty"}
		if flags[0] == "--prefix" {
			relay = append(relay, "--publish", "discard:")
		}
		for _, args := range [][]string{relay, {"health"}, {"health", "--max-dead", "0"}} {
			r := s.Run(nil, append(args, flags...)...)
			found := suggestion.FindStringSubmatch(r.Out + r.Err)
			if found == nil || !strings.Contains(found[1], flags[0]) {
				t.Fatalf("%v %v suggests no command with %s: %v", args, flags, flags[0], r)
			}
			s.Says(0, found[1], "invoices")
		}
		s.OK("", "requeue", "--prefix", "billing", "--all")
	}
	s.Says(0, "health", "healthy", `other outboxes, not checked: "billing"; to see it, give --prefix billing`)
	s.Says(0, "status", `"billing"; to see it`)
	s.Says(0, "status --json --prefix billing", `"other_outboxes"`, `"outbox"`)
	s.Says(1, "status --prefix absent", "run `outbox migrate --prefix absent`")
}

const notSearched = `other outboxes, not searched: "billing"; to see it, give --prefix billing` + "\n"

// namesOthers checks that a second outbox adds one line to each command's standard error, and changes nothing else.
func namesOthers(t *testing.T, stdin string, lines ...string) {
	t.Helper()
	alone, beside := cmdtest.Migrated(t), cmdtest.Migrated(t)
	beside.OK("", "migrate", "--prefix", "billing")
	for _, line := range lines {
		want := alone.Run(strings.NewReader(stdin), strings.Fields(line)...)
		got := beside.Run(strings.NewReader(stdin), strings.Fields(line)...)
		before, after, named := strings.Cut(got.Err, notSearched)
		if !named || before+after != want.Err || got.Out != want.Out || got.Code != want.Code {
			t.Errorf("%s: got %v\nwant the other outbox, and %v", line, got, want)
		}
	}
}

func TestEmptyResultsNameOtherOutboxes(t *testing.T) {
	t.Parallel()
	namesOthers(t, "", "audit", "audit --json", "requeue --all", "discard --all --dry-run", "undo --all", "replay --all --dry-run",
		"erase --key k", "erase --key k --dry-run", "positions", "subscribers", "subscribers --remove a", "skip --all", "reread --all",
		"purge --older-than 1h --dry-run",
		"resume --all", "pace --all --off", "expire --all --off", "pace --topic payments --rate 1")
}

func TestResultsNameNoOtherOutbox(t *testing.T) {
	t.Parallel()
	s := cmdtest.Migrated(t)
	s.OK("", "migrate", "--prefix", "billing")
	id := strings.TrimSpace(s.OK(`{"topic":"t","key":"k","type":"t","available_in":"72h","data":{}}`, "enqueue", "--print-ids"))
	for _, line := range []string{
		"parked", "find " + id, "find --key k", "show " + id, "pause --topic t", "resume --topic t", "erase --key k", "discard --id " + id, "audit",
	} {
		if out := s.Says(0, line); strings.Contains(out, "billing") {
			t.Errorf("%s: %s", line, out)
		}
	}
}

func TestIdlePurgeIsSilent(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.OK("", "migrate", "--prefix", "billing")
	hides(t, s.Says(cli.ExitOK, "purge --older-than 1h")+s.Says(cli.ExitOK, "purge --older-than 720h --inbox"), "billing")
}
