package main

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// TestFind looks up ready, dead, replayed and unknown messages.
func TestFind(t *testing.T) {
	s := cmdtest.Migrated(t)
	const (
		dead    = "01890a5d-ac96-774b-bcce-b302099a8057"
		done    = "01890a5d-ac96-774b-bcce-b302099a8058"
		nowhere = "01890a5d-ac96-774b-bcce-b302099a8059"
	)
	s.OK(`{"id":"`+dead+`","topic":"orders","key":"a","type":"t"}`, "enqueue")
	s.Refuse()
	s.OK(`{"id":"`+done+`","topic":"orders","key":"","type":"t"}`, "enqueue")
	s.Deliver()
	s.OK("", "replay", "--id", done)

	out := s.OK("", "find", "--id", done, "--id", nowhere, "--id", dead)
	lines := strings.Split(strings.TrimSpace(out), "\n")
	if len(lines) != 5 || !strings.HasPrefix(lines[0], "ID") || !strings.HasPrefix(lines[4], nowhere+" is nowhere") {
		t.Fatalf("find printed\n%s\nwant a heading, three rows and a line about the unknown id", out)
	}
	for i, want := range [][]string{{done, "ready", `""`, "orders"}, {done, "published", `""`, "orders"}, {dead, "dead", "a", "orders", "422"}} {
		shows(t, lines[i+1], want...)
	}
	var found struct {
		Messages []struct {
			ID, State    string
			Replay       int
			Key          *string
			SinceSeconds *float64 `json:"since_seconds"`
		}
	}
	s.JSON(&found, "find", "--id", nowhere, "--id", done)
	if m := found.Messages; len(m) != 2 || m[0].State != "ready" || m[0].Replay != 1 || m[1].State != "published" || m[1].ID != done ||
		m[1].Key == nil || *m[1].Key != "" || m[1].SinceSeconds == nil {
		t.Errorf("find --json printed %+v, want a ready replay, then the published message with an empty key and an age", m)
	}
	shows(t, s.OK("", "find", "--json", "--id", nowhere), `"messages": []`)
	s.Fails(cli.ExitUsage, "", []string{"find"}, "--id")
	s.Fails(cli.ExitUsage, "", []string{"find", "--id", "7"}, "id")
}

func TestFindPublished(t *testing.T) {
	onEveryEngine(t, func(t *testing.T, s *cmdtest.Shell) {
		const find = "find --state published "
		s.Says(cli.ExitOK, find, "no published message")
		s.OK(`{"topic":"payments","key":"a","type":"taken","data":{"iban":"DE02"}}`, "enqueue")
		s.Refuse()
		s.OK("", "requeue", "--all")
		s.Deliver()
		s.EnqueueKeys("orders", 3, "b")
		s.Deliver()

		for _, filter := range []string{"--failed", "--error 422", "--topic payments", "--type taken --since 1h"} {
			hides(t, s.Says(cli.ExitOK, find+filter, "payments", "(earlier failure)", "422"), "orders", "DE02", "More")
		}
		hides(t, s.Says(cli.ExitOK, find+"--json", `"next_after": null`), "DE02", "data_base64")
		s.Says(cli.ExitOK, find+"--json --payload", `"iban": "DE02"`)
		s.Says(cli.ExitOK, find+"--until 1h", "no published message")

		var first, second struct {
			Messages []struct{ Seq int }
			Next     string `json:"next_after"`
		}
		const orders = find + "--topic orders --since 1h --limit 2"
		s.Says(cli.ExitOK, orders, "More: the same with --after")
		s.JSON(&first, strings.Fields(orders)...)
		s.EnqueueKeys("orders", 1, "b") // too late for this list
		s.Deliver()
		s.JSON(&second, strings.Fields(orders+" --after "+first.Next)...)
		if len(first.Messages) != 2 || len(second.Messages) != 1 || second.Messages[0].Seq <= first.Messages[1].Seq || second.Next != "" {
			t.Errorf("the pages are %v and %v, want two messages and then the third", first, second)
		}
		s.Says(cli.ExitUsage, find+"--after "+first.Next, "same outbox and filter")
	})
}

func TestFindPublishedRefuses(t *testing.T) {
	s := cmdtest.Migrated(t)
	for flags, want := range map[string]string{
		"--failed":                                "for --state published",
		"--state expired --after x":               "for --state published",
		"--until 1h":                              "for --state published, expired or discarded",
		"--state published --state expired":       "one after the other",
		"--state published --after 7":             "not a position",
		"--state published --since 1h --until 2h": "nothing could match",
	} {
		s.Says(cli.ExitUsage, "find "+flags, want)
	}
}

func TestClockTimes(t *testing.T) {
	const id = "01890a5d-ac96-774b-bcce-b302099a8057"
	const created, failed, due = "2001-09-09T01:46:40Z", "2004-11-09T11:33:20Z", "2008-01-10T21:20:00Z"
	s := cmdtest.Migrated(t)
	s.OK(`{"id":"`+id+`","topic":"orders","key":"a","type":"t"}`, "enqueue")
	hides(t, s.Says(cli.ExitOK, "show "+id)+s.Says(cli.ExitOK, "show --json "+id), "last error", "due_at")
	s.Refuse()
	execSQL(s, "UPDATE outbox_parked SET state = 'retry', created_at = 10e14, parked_at = 11e14, available_at = 12e14")
	s.Says(cli.ExitOK, "show "+id, "ago, at "+created, "since "+failed, "now, at "+due, "only the last error is kept")
	for _, command := range []string{"show " + id, "find " + id, "find --key a"} {
		s.Says(cli.ExitOK, command, created, failed)
		s.Says(cli.ExitOK, command+" --json", `"created_at": "`+created, `"changed_at": "`+failed, `"due_at": "`+due)
	}
}
