package long

import (
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/scenario"
)

// ReleaseScenarios is [Release] for scenarios of a suite. Use it like [NightlyScenarios].
func ReleaseScenarios(t *testing.T, why string, names ...string) {
	t.Helper()
	scenario.Before(t, names, func(t *testing.T) { Release(t, why) })
}
