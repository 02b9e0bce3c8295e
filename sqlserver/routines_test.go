package sqlserver_test

import (
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlroutine"
	"github.com/outbox-suite/outbox/internal/testing/peek"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlserver"
)

func oddRoutines(t *testing.T) optional.Routines {
	t.Helper()
	e, _ := sqlroutine.Of(storetest.Resolve(storetest.Bound(t, sqlserver.New(), dialect.Tables{Schema: `a]b[`, Prefix: `]]; -- '`, Lanes: storetest.GoldenLanes})))
	return e
}

// TestRoutinesScript compares the script for sqlcmd with the golden file, using names that need quoting.
func TestRoutinesScript(t *testing.T) {
	var l peek.Listing
	l.Add("routines", sqlroutine.Script(oddRoutines(t), ""))
	storetest.Golden(t, "routines.sql", l.String())
}

// TestRoutinesInOneBatch checks that the script for golang-migrate has each procedure in a literal of its own.
func TestRoutinesInOneBatch(t *testing.T) {
	e := oddRoutines(t)
	var want []string
	for _, r := range e.All {
		want = append(want, "EXEC (N'"+strings.ReplaceAll(r.Create[0], "'", "''")+"');\n")
	}
	if got := sqlroutine.Script(e, "golang-migrate"); got != strings.Join(want, "\n") {
		t.Errorf("want each procedure inside EXEC, got:\n%s", got)
	}
}
