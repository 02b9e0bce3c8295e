package scope

import (
	"strings"
	"testing"
)

func TestTerminalLeavesOutQuietOutboxes(t *testing.T) {
	all := make([]Outcome, 1000)
	for i := range all {
		all[i].State = "ok"
	}
	all[500].State, all[501].Weight = "stuck", 1
	if rows, text := (Job{}).summary(all, true); len(rows) != 1+22 || !strings.Contains(text, "978 more") {
		t.Errorf("a terminal gets %d rows and the text %q, want 23 rows and a note about 978 more", len(rows), text)
	}
	if rows, _ := (Job{}).summary(all, false); len(rows) != 1+1000 {
		t.Errorf("a pipe gets %d rows, want 1001", len(rows))
	}
}
