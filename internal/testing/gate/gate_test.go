package gate

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile("../../../" + file)
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}

func TestCheck(t *testing.T) {
	for _, c := range []struct {
		name, engine string
		ran          map[string]bool
		want         string // in the error
	}{
		{"as listed", "MySQL", map[string]bool{"Relay/ServerCrash": true, "Pace/HoldsOverAllRelays": false}, ""},
		{"a dropped scenario", "MariaDB", map[string]bool{"Relay/ServerCrash": true, "Lease/CutAtEveryStep": false}, "skipped Lease/CutAtEveryStep"},
		{"a dropped decision", "SQLite", map[string]bool{"Pace/HoldsOverAllRelays": false}, "skipped Pace/HoldsOverAllRelays"},
		{"two exceptions", "MySQL", map[string]bool{"Routine/IDs": false, "Log/OutlastsKilledRelays": true}, ""},
		{"a dropped feature", "MariaDB", map[string]bool{"Routine/IDs": false}, "skipped Routine/IDs"},
		{"a dropped suite", "MariaDB", nil, "did not run"},
		{"an outdated exception", "SQLite", map[string]bool{"Relay/ServerCrash": true}, "remove its exception"},
		{"a misspelt engine", "Postgres", map[string]bool{"Relay/ServerCrash": true}, "no engine"},
	} {
		err := Check(c.engine, c.ran)
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}

func TestEachEngineHasAStep(t *testing.T) {
	script := read(t, ".ci/run")
	for _, engine := range engines {
		if !regexp.MustCompile(`(?m)^step .* proving ` + engine + ` `).MatchString(script) {
			t.Errorf(".ci/run has no step with `proving %s`", engine)
		}
	}
}
