package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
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
				if out := s.Says(exitOK, line, state, "tenant", "acme"); strings.Contains(out, marker) || strings.Contains(out, "data_base64") {
					t.Errorf("%s shows the payload unasked: %s", line, out)
				}
				s.Says(exitOK, line+" --payload", marker)
			}
			if raw := s.OK("", "show", "--id", someID, "--raw"); raw != payload {
				t.Errorf("%s: the raw payload is %q", state, raw)
			}
		}
		s.Says(exitFailed, show, "is nowhere")
		s.OK(`{"id":"`+someID+`","topic":"t","type":"x","headers":{"tenant":"acme"},"data":`+payload+`}`, "enqueue")
		check("ready")
		s.Refuse()
		check("dead", "parked --json")
		s.OK("", "requeue", "--all")
		s.Deliver()
		check("published")
		s.Says(exitOK, find+" --json", `"reason": ""`, `"payload_bytes": 28`)
	})
}

func TestShowEscapesControlCharacters(t *testing.T) {
	s := cmdtest.Migrated(t)
	s.OK(`{"id":"`+someID+`","topic":"t","type":"x","headers":{"h":"\u001b[1m"},"data_base64":"G1sySg=="}`, "enqueue")
	s.Says(exitOK, "show --payload --id "+someID, `\x1b[1m`, `\x1b[2J`)
	s.Says(exitOK, "find --payload --id "+someID, `\x1b[1m`, `\x1b[2J`)
	s.Says(exitUsage, "show", "--id")
	s.Says(exitUsage, "show --raw --json --id "+someID, "choose one")
	s.Says(exitUsage, "parked --payload", "--json")
}

func TestContentAsJSON(t *testing.T) {
	for end, c := range map[string]outbox.Content{
		`"headers":{},"payload_bytes":0}`:            {},
		`"data_base64":""}`:                          {Payload: []byte{}},
		`"data_base64":"Iv8i"}`:                      {Payload: []byte("\"\xff\"")},
		`"data":1e999}`:                              {Payload: []byte("1e999")},
		`XV1d"}`:                                     {Payload: []byte(strings.Repeat("[", 300) + strings.Repeat("]", 300))},
		`{},"raw_headers":"[1]","payload_bytes":0}`:  {Headers: "[1]"},
		`{},"raw_headers":"null","payload_bytes":0}`: {Headers: "null"},
	} {
		if got, err := json.Marshal(contentOf(c)); err != nil || !strings.HasSuffix(string(got), end) {
			t.Errorf("got %s, %v; want it to end in %s", got, err, end)
		}
	}
}
