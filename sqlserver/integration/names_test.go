package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestSessionSchema runs everything in the session's schema.
func TestSessionSchema(t *testing.T) {
	onEachDatabase(t, func(t *testing.T, d database) {
		f := unmigrated(t, d)
		f.Tables = dialect.Tables{Prefix: "other" + storetest.Random(), Lanes: lanes}
		f.Bind()
		f.Migrate()
		f.everything()
		for _, table := range []string{"{ready}", "{parked}", "{done}", "{lane}", "{inbox}", "{meta}"} {
			f.Exec(`DROP TABLE ` + table)
		}
	})
}
