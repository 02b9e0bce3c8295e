package integration_test

import (
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/level"
)

func TestSwitchover(t *testing.T) {
	level.Gate(t, "tests a failover")
	onEach(t, func(_ *testing.T, f *fixture) {
		f.CheckSwitchover(`SET SESSION TRANSACTION READ ONLY`, "wait_timeout", "3600")
	})
}
