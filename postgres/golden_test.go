package postgres_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

// TestStatements compares every statement with the golden file, using names that need quoting.
func TestStatements(t *testing.T) {
	store := storetest.Bound(t, postgres.New(), dialect.Tables{Schema: `Odd "x"`, Prefix: "order", Lanes: storetest.GoldenLanes})
	storetest.Golden(t, "statements.sql", postgres.Rendered(store))
	storetest.Golden(t, "citus.sql", postgres.RenderedForCitus(store))
}

// TestBindRefuses tries names that the server would alter or reject.
func TestBindRefuses(t *testing.T) {
	storetest.CheckBind(t, postgres.New(), 63, nil)
}
