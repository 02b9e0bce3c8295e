package operate

import (
	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/database"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// controlsReport is [statusreport.Controls] as JSON.
type controlsReport struct {
	Controls []controlReport `json:"controls"`
	Unaware  []string        `json:"unaware_relays"`
	Pending  []string        `json:"pending_relays"`
}

// controlReport is [outbox.Control] as JSON. It leaves out what is not set.
type controlReport struct {
	Topic         string  `json:"topic,omitempty"`
	Type          string  `json:"type,omitempty"`
	Destination   string  `json:"destination,omitempty"`
	Paused        bool    `json:"paused"`
	PausedSeconds float64 `json:"paused_seconds,omitempty"`
	LeftSeconds   float64 `json:"left_seconds,omitempty"`
	Who           string  `json:"who,omitempty"`
	Reason        string  `json:"reason,omitempty"`
	Rate          float64 `json:"rate,omitempty"`
	MaxAgeSeconds float64 `json:"max_age_seconds,omitempty"`
}

func controlsJSON(c statusreport.Controls) controlsReport {
	r := controlsReport{[]controlReport{}, append([]string{}, c.Unaware...), append([]string{}, c.Pending...)}
	for _, one := range c.List {
		r.Controls = append(r.Controls, controlReport{
			one.Topic, one.Type, one.Destination, one.Paused, one.Since.Seconds(), one.Left.Seconds(), one.Who, one.Why, one.Rate, one.MaxAge.Seconds(),
		})
	}
	return r
}

// controlText describes a control in one line.
func controlText(c outbox.Control) string {
	return statusreport.Name(c.Scope) + ": " + statusreport.Effect(c)
}

// controlNotes describes the controls, the shelved messages and the warnings, each in one line.
func controlNotes(s counted, c statusreport.Controls, warnings []string) (notes []string) {
	for _, one := range c.List {
		notes = append(notes, cli.Printable(controlText(one)))
	}
	if s.Shelved > 0 {
		notes = append(notes, "shelved "+s.text(s.Shelved))
	}
	for _, warning := range warnings {
		notes = append(notes, "warning: "+cli.Escaped(warning))
	}
	return notes
}

// controlWarnings returns the warnings of c, with commands that work on o.
func controlWarnings(o *database.Opened, c statusreport.Controls) []string {
	list := []string{}
	for _, warning := range c.Warnings() {
		list = append(list, o.Address(warning))
	}
	return list
}
