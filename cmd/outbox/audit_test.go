package main

import (
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
)

// Each command that changes messages records who, what, how many and why. A dry run records
// nothing.
func TestAudit(t *testing.T) {
	s := cmdtest.Migrated(t)
	prints(s, "audit", "nothing is in the audit")
	s.EnqueueKeys("orders", 2, "a", "b")
	s.Refuse()
	s.OK("", "requeue", "--all", "--dry-run")
	s.OK("", "discard", "--key", "b", "--by", "jo", "--reason", "test\x1b orders")
	s.OK("", "requeue", "--topic", "orders", "--limit", "5")
	s.OK("", "replay", "--key", "b", "--dry-run")
	s.OK("", "replay", "--key", "b", "--reason", "none was given up")
	s.OK("", "replay", "--key", "b", "--state", "discarded", "--reason", "they were none")
	s.OK("", "purge", "--older-than", "0s")
	s.Fails(cli.ExitUsage, "", []string{"discard", "--all", "--by", strings.Repeat("x", 300)}, "limit is 255")

	var list struct {
		Actions []struct {
			Who, Action, Selection, Reason, Failure string
			Changed                                 *int
			EndedAt                                 *time.Time `json:"ended_at"`
		}
		NextBefore *int64 `json:"next_before"`
	}
	s.JSON(&list, "audit")
	want := []struct {
		action, selection, reason string
		changed                   int
	}{
		{"purge", "--older-than 0s", "", 0},
		{"replay", "--key b --state discarded", "they were none", 1},
		{"replay", "--key b", "none was given up", 0},
		{"requeue", "--topic orders --state dead --limit 5", "", 1},
		{"discard", "--key b --state dead", "test\x1b orders", 1},
	}
	if len(list.Actions) != len(want) || list.NextBefore != nil {
		t.Fatalf("the audit has %+v, want %d actions and no next page", list, len(want))
	}
	for i, a := range list.Actions {
		w := want[i]
		if a.Action != w.action || a.Selection != w.selection || a.Reason != w.reason || a.Failure != "" || a.EndedAt == nil ||
			a.Changed == nil || a.Action != "purge" && *a.Changed != w.changed {
			t.Errorf("action %d is %+v, want %+v", i, a, w)
		}
		if (a.Who == "jo") != (a.Action == "discard") || a.Who == "" {
			t.Errorf("the audit says that %s was done by %q, want jo for the discard and another user otherwise", a.Action, a.Who)
		}
	}
	out := s.OK("", "audit", "--limit", "1")
	if !strings.Contains(out, "--before ") || strings.Count(out, "purge") != 1 {
		t.Errorf("the audit's first page is\n%s\nwant one purge and a hint about --before", out)
	}
	if out := s.OK("", "audit"); strings.Contains(out, "\x1b") || !strings.Contains(out, `"test\x1b orders"`) {
		t.Errorf("a control character in a reason is not escaped:\n%q", out)
	}
}
