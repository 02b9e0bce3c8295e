package conformance

import (
	"os"

	"github.com/outbox-suite/outbox/internal/race"
)

// slowMachine reports whether the race detector or other work slows the suite down.
// Scenarios then allow more time and do not compare costs.
var slowMachine = race.Enabled || os.Getenv("OUTBOX_BUSY") == "1"
