package reception

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/handling/hold"
	"github.com/outbox-suite/outbox/internal/handling/position"
)

// Lag is the part of a receiver's report that dates its CaughtUp without comparing two clocks.
type Lag struct {
	// Behind is the age of CaughtUp when the report was written. It is nil if that is unknown.
	Behind *time.Duration `json:"behind,omitempty"`
	// Estimate is like Behind, for a source that cannot count. It goes by the age of the messages that this receiver gets.
	Estimate *time.Duration `json:"estimate,omitempty"`
}

// LagOf returns the lag for a report that is about to be written. A zero time is unknown.
func LagOf(caughtUp, estimate time.Time) Lag {
	ageOf := func(t time.Time) *time.Duration {
		if age := time.Since(t); !t.IsZero() && age >= 0 {
			return &age
		}
		return nil
	}
	return Lag{ageOf(caughtUp), ageOf(estimate)}
}

// A Source sums up the reports of one source's receivers.
type Source struct {
	Name string
	// Pushed reports whether a sender waits until its message is stored.
	Pushed bool
	// Running and Failing report whether any receiver is.
	Running, Failing bool
	// CaughtUp is a time on our clock. The consumer has stored all that the broker had for it then. It is zero if that is unknown.
	CaughtUp time.Time
}

const (
	// keepsUp is the highest age of CaughtUp at a busy consumer that keeps up: two counts and a report.
	keepsUp = 15 * time.Second
	// handover is how long a broker may keep messages for an instance that has died. Unless its count is zero, a receiver
	// only estimates CaughtUp, and newer messages may pass those.
	handover = 2 * time.Minute
)

// A report is a receiver's state, with the age of its CaughtUp.
type report struct {
	outbox.ReceiverState
	Lag
}

// Sources reads the receivers' reports anew. The result is sorted by name.
func (c *Consumer) Sources(ctx context.Context) (sources []Source, _ error) {
	asked := time.Now()
	bySource, err := readReports(ctx, c.box)
	if err != nil {
		return nil, err
	}
	mending, err := hold.Held(ctx, c.box)
	for _, name := range slices.Sorted(maps.Keys(bySource)) {
		sources = append(sources, sumUp(name, bySource[name], asked, mending))
	}
	return sources, err
}

// readReports returns the receivers' reports by source.
func readReports(ctx context.Context, o *outbox.Outbox) (map[string][]report, error) {
	stored, err := engine.Of(o).Reports(ctx, o.DB())
	if err != nil {
		return nil, err
	}
	bySource := make(map[string][]report)
	for _, row := range stored {
		var r report
		if json.Unmarshal([]byte(row.Text), &r) != nil {
			r = report{Source: "an unreadable report"}
		}
		r.Seen, r.Running = max(row.Seen, 0), r.Running && row.Seen < position.ReportSilence
		bySource[r.Source] = append(bySource[r.Source], r)
	}
	return bySource, nil
}

// sumUp joins the reports of one source, which were read no earlier than a time.
func sumUp(name string, reports []report, asked time.Time, mending bool) Source {
	s := Source{Name: name, Pushed: slices.Contains([]string{"", "signed webhooks", "unsigned webhooks"}, name)}
	var full, backlog, recent bool
	for i := range reports {
		r := &reports[i]
		if r.Running {
			s.Running, s.Failing = true, s.Failing || r.Failure != ""
			full, backlog = full || r.Full, backlog || r.Waiting > 0
		}
		if r.Behind == nil {
			continue
		}
		age := r.Seen + *r.Behind
		recent = recent || age <= keepsUp
		if r.Waiting != 0 {
			age += handover
		}
		if t := asked.Add(-age); t.After(s.CaughtUp) {
			s.CaughtUp = t
		}
	}
	holds := s.Failing || full || s.Running && mending // a receiver may have messages that no count includes
	rereads := backlog && !recent                      // after a failover or a rewind, the backlog has old messages
	if holds || rereads {
		s.CaughtUp = time.Time{}
	}
	return s
}
