package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/routinetest"
)

func TestSuiteLeavesNoRoutines(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) { routinetest.SuiteLeavesNone(t, target(t, server)) })
}

// TestFlawedRoutinesAreFound checks that the scenarios fail on routines that break a promise.
func TestFlawedRoutinesAreFound(t *testing.T) {
	level.Long(t, "runs scenarios on broken routines")
	routinetest.FindsFlaws(t, target(t, optin.Servers(t, "postgres")[0]))
}
