package sqlserver_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlserver"
)

// TestStatements compares every statement with the golden file, using names that need quoting.
func TestStatements(t *testing.T) {
	store, err := sqlserver.New().Bind(dialect.Tables{Schema: `a]b[`, Prefix: `]]; -- '`, Lanes: storetest.GoldenLanes})
	if err != nil {
		t.Fatal(err)
	}
	storetest.Golden(t, "statements.sql", sqlserver.Rendered(store))
}
