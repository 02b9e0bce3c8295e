package selection_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/operators/selection"
)

// ids returns the flags of n ids, each followed by a space.
func ids(n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, "--id 00000000-0000-0000-0000-%012d ", i)
	}
	return b.String()
}

func TestFitIDs(t *testing.T) {
	long := "--error " + strings.Repeat("e", 200)
	for name, c := range map[string]struct{ flags, want string }{
		"fits":           {ids(3) + "--state dead", ids(3) + "--state dead"},
		"only ids":       {strings.TrimSpace(ids(4)), "(4 ids) " + ids(3) + "…"},
		"other flags":    {"--all " + ids(1200) + "--key 'a\nb' --limit 5", "(1200 ids) --all " + ids(2) + "… --key 'a\nb' --limit 5"},
		"shortened":      {"(1200 ids) " + ids(45) + "… --state dead", "(1200 ids) " + ids(3) + "… --state dead"},
		"cut":            {ids(47) + "--id 0000…", "(47 or more ids) " + ids(3) + "… --id 0000…"},
		"no room":        {ids(2) + long, "(2 ids) " + ids(1) + "… " + long},
		"one id":         {ids(1) + long, ids(1) + long},
		"ids in a value": {"--key '" + ids(9) + "'", "--key '" + ids(9) + "'"},
	} {
		if got := selection.FitIDs(c.flags, 160); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
