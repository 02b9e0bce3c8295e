package reception

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/handling/hold"
	"github.com/outbox-suite/outbox/internal/handling/position"
)

// Lag is the part of a receiver's report that dates its CaughtUp without comparing two clocks.
type Lag struct {
	// Behind is the age of CaughtUp when the report was written. It is nil if that is unknown.
	Behind *time.Duration `json:"behind,omitempty"`
}

// LagOf returns the lag for a report that is about to be written.
func LagOf(s *outbox.ReceiverState) Lag {
	if behind := time.Since(s.CaughtUp); !s.CaughtUp.IsZero() && behind >= 0 {
		return Lag{&behind}
	}
	return Lag{}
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

// keepsUp is the highest age of CaughtUp at a busy consumer that keeps up: two counts and a report.
const keepsUp = 15 * time.Second

// Sources reads the receivers' reports anew.
func (c *Consumer) Sources(ctx context.Context) (sources []Source, _ error) {
	asked := time.Now()
	reports, err := c.engine.Reports(ctx, c.box.DB())
	if err != nil {
		return nil, err
	}
	mending, err := hold.Held(ctx, c.box)
	unsure := make(map[string]bool)
	backlog := make(map[string]bool)
	for _, report := range reports {
		var r struct {
			outbox.ReceiverState
			Lag
		}
		if json.Unmarshal([]byte(report.Text), &r) != nil {
			r.Source = "an unreadable report"
		}
		at := slices.IndexFunc(sources, func(s Source) bool { return s.Name == r.Source })
		if at < 0 {
			at = len(sources)
			sources = append(sources, Source{Name: r.Source, Pushed: slices.Contains([]string{"", "signed webhooks", "unsigned webhooks"}, r.Source)})
		}
		s, running := &sources[at], r.Running && report.Seen < position.ReportSilence
		s.Running = s.Running || running
		s.Failing = s.Failing || running && r.Failure != ""
		unsure[s.Name] = unsure[s.Name] || running && (mending || r.Full || r.Failure != "") // it may hold messages that no count includes
		backlog[s.Name] = backlog[s.Name] || running && r.Waiting > 0
		if r.Behind == nil {
			continue
		}
		if t := asked.Add(-max(report.Seen, 0) - *r.Behind); t.After(s.CaughtUp) {
			s.CaughtUp = t
		}
	}
	for i := range sources {
		// A backlog that lasts may consist of old messages, which the source reads again after a failover or a rewind.
		if s := &sources[i]; unsure[s.Name] || backlog[s.Name] && asked.Sub(s.CaughtUp) > keepsUp {
			s.CaughtUp = time.Time{}
		}
	}
	return sources, err
}
