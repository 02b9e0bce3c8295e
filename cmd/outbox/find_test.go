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
