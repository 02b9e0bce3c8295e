package suite

import (
	"slices"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox/internal/harness/scenario"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// Promises names the areas of a suite, and the scenarios in them that check a broker's main promises.
type Promises struct{ areas, main []string }

// Publishers is for publishtest: an accepted message is there and intact, each key keeps its order, and a refusal
// is reported.
var Publishers = Promises{
	areas: []string{"Accept", "Close", "Concurrent", "Duplicate", "Header", "Network", "Order", "Outage", "Pause", "Refuse", "Slow"},
	main: []string{
		"Accept/EverythingArrives", "Accept/PayloadIsExact", "Accept/AckedIsDurable", "Duplicate/IsSuccess", "Duplicate/OnlyARepeatIsDropped",
		"Order/KeyInSequence", "Order/RunInSequence", "Order/RunStopsAtRefusal",
		"Pause/LateRefusalIsNoAcceptance", "Refuse/TooLargeFailsAlone", "Refuse/UnknownTopic",
	},
}

// Sources is for sourcetest: messages arrive intact and in order, are acknowledged only after the commit, and
// otherwise come again.
var Sources = Promises{
	areas: []string{
		"Ack", "Content", "Instances", "Loss", "Network", "Order", "Outage", "Position",
		"Receiver", "Restore", "Start", "Stop", "Store", "String", "Waiting",
	},
	main: []string{
		"Content/EventsAreExact", "Content/NothingIsDropped", "Order/KeysInSequence",
		"Ack/OnlyAfterStore", "Ack/EndsRedelivery", "Store/FailureLosesNothing",
	},
}

// LongExceptMain is [level.LongScenarios] for all scenarios of a suite but those of the main promises.
func LongExceptMain(t *testing.T, p Promises) {
	t.Helper()
	scenario.Before(t, p.main, func(*testing.T) {}) // an unknown name fails the test
	scenario.Before(t, p.areas, func(t *testing.T) {
		if !slices.ContainsFunc(p.main, func(name string) bool { return strings.HasSuffix(t.Name(), "/"+name) }) {
			level.Long(t, "checks none of a broker's main promises")
		}
	})
}
