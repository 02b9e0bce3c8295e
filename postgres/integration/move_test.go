package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/long"
	"github.com/outbox-suite/outbox/internal/testing/movetest"
)

// TestMove adds this engine's other versions, roles and odd names to the tests of package move.
func TestMove(t *testing.T) {
	long.Skip(t)
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		odd := target(t, server)
		odd.As, odd.Prefix = as(t, server), `O'd "x"`
		movetest.Run(t, odd, "Carries|Refuses")
	})
}
