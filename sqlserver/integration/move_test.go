package integration_test

import (
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/long"
	"github.com/outbox-suite/outbox/internal/testing/movetest"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestMove(t *testing.T) {
	long.Skip(t)
	onEachDatabase(t, func(t *testing.T, d database) { movetest.Run(t, target(t, d), "Carries|Fences") })
}

// TestMoveStatements records what the stand-in executes, for the grammar check.
func TestMoveStatements(t *testing.T) {
	f := unmigrated(t, standIn(t))
	f.Migrate()
	var mu sync.Mutex
	var executed []string
	defer f.standIn.Watch(func(text string) {
		mu.Lock()
		defer mu.Unlock()
		executed = append(executed, text)
	})()
	t.Chdir("..") // the grammar check reads the engine's testdata
	storetest.Golden(t, "move.sql", f.MoveStatements(func() []string {
		mu.Lock()
		defer mu.Unlock()
		return executed
	}))
}
