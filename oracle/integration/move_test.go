package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/internal/testing/long"
	"github.com/outbox-suite/outbox/internal/testing/movetest"
	"github.com/outbox-suite/outbox/internal/testing/standin/ora"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/oracle/internal/guard"
)

func TestMove(t *testing.T) {
	long.Skip(t)
	onEachServer(t, func(t *testing.T, server *containers.Server) { movetest.Run(t, target(t, server), "Carries|Fences") })
}

// TestMoveStatements records what the stand-in executes, for the grammar check.
func TestMoveStatements(t *testing.T) {
	f := unmigrated(t, standInDSN(t))
	f.Migrate()
	var executed []string
	f.DB = guard.Pool(ora.Connector{DSN: f.DSN, Dial: dial, Executed: func(text string) { executed = append(executed, text) }})
	defer f.DB.Close()
	t.Chdir("..") // the grammar check reads the engine's testdata
	storetest.Golden(t, "move.sql", f.MoveStatements(func() []string { return executed }))
}
