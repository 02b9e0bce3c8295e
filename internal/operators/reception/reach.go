package reception

import (
	"context"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/handling/hold"
)

// A Reach says how much of its brokers' past a consumer has stored.
type Reach struct {
	// StartedLate reports whether the consumer was told to skip older messages. If not, the other fields are zero.
	StartedLate bool
	// CaughtUp is a time on our clock. The consumer has stored all that its brokers had for it then. It is zero if that is unknown.
	CaughtUp time.Time
	// Slowest names the source that has come no further. It is empty if all senders wait until their messages are stored.
	Slowest string
}

// CountDelay is how long a broker's count may take to reach the receiver.
const CountDelay = 2 * time.Second

// ReadReach reads the receivers' reports. If the consumer has a source of its own, that has replaced all that have stopped.
// Otherwise those may come back.
func ReadReach(ctx context.Context, o *outbox.Outbox, own string) (Reach, error) {
	asked := time.Now()
	bySource, err := readReports(ctx, o)
	if err != nil {
		return Reach{}, err
	}
	var reach Reach
	for _, reports := range bySource {
		reach.StartedLate = reach.StartedLate || slices.ContainsFunc(reports, func(r report) bool { return r.StartedLate })
	}
	if !reach.StartedLate {
		return reach, nil
	}
	mending, err := hold.Held(ctx, o)
	if err != nil {
		return Reach{}, err
	}
	if own != "" && bySource[own] == nil {
		reach.Slowest = own
		return reach, nil
	}
	reach.CaughtUp = asked
	for name, reports := range bySource {
		s := sumUp(name, reports, asked, mending)
		if replaced := own != "" && name != own && !s.Running; replaced || s.Pushed {
			continue
		}
		if t := estimate(reports, asked); !mending && t.After(s.CaughtUp) {
			s.CaughtUp = t
		}
		if t := s.CaughtUp.Add(-CountDelay); t.Before(reach.CaughtUp) {
			reach.CaughtUp, reach.Slowest = t, name
		}
	}
	return reach, nil
}

// estimate returns the earliest estimate of the running receivers, or zero if any has none. Each sees only its own share of the messages.
func estimate(reports []report, asked time.Time) (earliest time.Time) {
	for i := range reports {
		r := &reports[i]
		if !r.Running {
			continue
		}
		if r.Estimate == nil || r.Failure != "" || r.Full {
			return time.Time{}
		}
		if t := asked.Add(-r.Seen).Add(-*r.Estimate); earliest.IsZero() || t.Before(earliest) {
			earliest = t
		}
	}
	return earliest
}
