package operate

import (
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// waitsReport is [statusreport.Waits] as JSON.
type waitsReport struct {
	OldestSeconds float64      `json:"oldest_seconds"`
	Waits         []waitReport `json:"waits"`
}

type waitReport struct {
	Topic   string  `json:"topic"`
	State   string  `json:"state"`
	Seconds float64 `json:"seconds"`
}

func waitsJSON(waits statusreport.Waits) waitsReport {
	r := waitsReport{waits.Oldest().Age.Seconds(), []waitReport{}}
	for _, w := range waits {
		r.Waits = append(r.Waits, waitReport{w.Topic, w.State, w.Age.Seconds()})
	}
	return r
}

// waitsText describes the oldest message, and names the other topics that have waited longer than limit.
func waitsText(waits statusreport.Waits, limit time.Duration) string {
	if len(waits) == 0 {
		return cli.Age(0)
	}
	text := cli.Age(waits.Oldest().Age) + " (" + waits.Which() + ")"
	if waits.Oldest().State == outbox.Retry {
		text += ": " + waits.SeeRetries()
	}
	return text + waits.AlsoLate(limit)
}
