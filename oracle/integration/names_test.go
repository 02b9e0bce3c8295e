package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// TestSessionSchema runs everything in the session's schema.
func TestSessionSchema(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		g := f.as("s" + storetest.Random())
		g.Tables = dialect.Tables{Prefix: "other", Lanes: lanes}
		g.Bind()
		g.Migrate()
		g.everything()
	})
}
