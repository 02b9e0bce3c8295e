package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/long"
	"github.com/outbox-suite/outbox/internal/testing/movetest"
)

// TestMove adds this engine's other versions, roles and odd sessions to the tests of package move.
func TestMove(t *testing.T) {
	long.Skip(t)
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		dsn := with(server.DSN, "parseTime", "true", "interpolateParams", "false", "time_zone", "'+05:30'",
			"autocommit", "0", isolation(server), "'SERIALIZABLE'", "charset", "latin1")
		movetest.Run(t, target(t, dsn, server), "Carries")
	})
}
