package main

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

const someID = "01890a5d-ac96-774b-bcce-b302099a8057"

// TestContentIsShown follows a message from ready through dead to published.
func TestContentIsShown(t *testing.T) {
	onEveryEngine(t, func(t *testing.T, s *cmdtest.Shell) {
		const payload = `{"card" :  "` + marker + `"}`
		show, find := "show --id "+someID, "find --id "+someID
		check := func(state string, more ...string) {
			t.Helper()
			for _, line := range append(more, show, find, show+" --json", find+" --json") {
				if out := s.Says(cli.ExitOK, line, state, "tenant", "acme"); strings.Contains(out, marker) || strings.Contains(out, "data_base64") {
					t.Errorf("%s shows the payload although it was not requested: %s", line, out)
				}
				s.Says(cli.ExitOK, line+" --payload", marker)
			}
			if raw := s.OK("", "show", "--id", someID, "--raw"); raw != payload {
				t.Errorf("%s: the raw payload is %q, want %q", state, raw, payload)
			}
		}
		s.Says(cli.ExitFailed, show, "is nowhere")
		s.OK(`{"id":"`+someID+`","topic":"t","type":"x","headers":{"tenant":"acme"},"data":`+payload+`}`, "enqueue")
		check("ready", "show "+someID)
		s.Refuse()
		check("dead", "parked --json")
		s.OK("", "requeue", "--all")
		s.Deliver()
		check("published")
		s.Says(cli.ExitOK, find+" --json", `"reason": ""`, `"payload_bytes": 28`)
	})
}

func TestShowEscapesControlCharacters(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.OK(`{"id":"`+someID+`","topic":"t","type":"x","headers":{"h":"\u001b[1m"},"data_base64":"G1sySg=="}`, "enqueue")
	s.Says(cli.ExitOK, "show --payload --id "+someID, `\x1b[1m`, `\x1b[2J`)
	s.Says(cli.ExitOK, "find --payload --id "+someID, `\x1b[1m`, `\x1b[2J`)
	s.Says(cli.ExitUsage, "show", "--id")
	s.Says(cli.ExitUsage, "show --raw --json --id "+someID, "choose one")
	s.Says(cli.ExitUsage, "parked --payload", "--json")
}
