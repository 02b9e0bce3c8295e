package operate

import (
	"cmp"
	"fmt"

	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// consumerReport is [statusreport.Consumer] as JSON.
type consumerReport struct {
	Name string `json:"name"`
	// InBroker is nil if no receiver knows it.
	InBroker    *int64           `json:"in_broker"`
	Stored      int64            `json:"stored"`
	Duplicates  int64            `json:"duplicates"`
	Undecodable int64            `json:"undecodable"`
	Stalled     string           `json:"stalled,omitempty"`
	AtLimit     string           `json:"at_limit,omitempty"`
	Losses      []lossReport     `json:"losses,omitempty"`
	Receivers   []receiverReport `json:"receivers"`
}

// lossReport is a loss with the steps that recover from it. It always has the three commands, so that a script
// which runs them stops at the catch-up's exit code, and does not acknowledge what is purged.
type lossReport struct {
	statusreport.Loss
	Steps       []string `json:"steps"`
	CatchUp     string   `json:"catch_up"`
	Verify      string   `json:"verify"`
	Acknowledge string   `json:"acknowledge"`
}

type receiverReport struct {
	Owner       string  `json:"owner"`
	Consumer    string  `json:"consumer"`
	State       string  `json:"state"`
	Source      string  `json:"source"`
	Failure     string  `json:"failure"`
	SeenSeconds float64 `json:"seen_seconds"`
	Stored      int64   `json:"stored"`
	Duplicates  int64   `json:"duplicates"`
	Undecodable int64   `json:"undecodable"`
}

// consumerJSON returns nil for an outbox without receivers.
func consumerJSON(c statusreport.Consumer, place shell.Place) *consumerReport {
	if !c.Exists() {
		return nil
	}
	report := &consumerReport{Name: c.Name, Stored: c.Stored, Duplicates: c.Duplicates, Undecodable: c.Undecodable, Stalled: c.Stall, AtLimit: c.AtLimit}
	for _, loss := range c.Losses {
		run := loss.Recovery(place)
		report.Losses = append(report.Losses, lossReport{loss, loss.Steps(place), run.CatchUp.Line, run.Verify.Line, run.Acknowledge.Line})
	}
	if c.Waiting >= 0 {
		report.InBroker = &c.Waiting
	}
	for _, r := range c.Receivers {
		report.Receivers = append(report.Receivers,
			receiverReport{r.Owner, r.Consumer, r.State(), r.Source, r.Failure, r.Seen.Seconds(), r.Stored, r.Duplicates, r.Undecodable})
	}
	return report
}

// consumerRows returns a consumer's rows in the status.
func consumerRows(c statusreport.Consumer, s counted, place shell.Place) [][]string {
	if c.Unknown != "" {
		return [][]string{{"receivers", "unknown: " + cli.Escaped(c.Unknown)}}
	}
	if !c.Exists() {
		return nil
	}
	lag := s.text(s.Ready) + " ready here"
	if s.OldestReady > 0 {
		lag += ", the next attempt is up to " + cli.Age(s.OldestReady) + " overdue"
	}
	if c.Waiting >= 0 {
		lag = fmt.Sprintf("%d %s, %s", c.Waiting, c.WaitsAt(), lag)
	} else if c.HasSource() {
		lag = "unknown " + c.WaitsAt() + ", " + lag
	}
	rows := [][]string{
		{"consumer", cli.Printable(c.Name)},
		{"lag", lag},
		{"stored", fmt.Sprint(c.Stored)},
		{"duplicates", fmt.Sprint(c.Duplicates)},
		{"undecodable", fmt.Sprint(c.Undecodable)},
	}
	for _, r := range c.Latest() {
		text := fmt.Sprintf("%s, from %s, seen %s ago", r.State(), cli.Printable(cmp.Or(r.Source, "a producer's relay")), cli.Age(r.Seen))
		if r.Failure != "" {
			text += ": " + cli.Escaped(place.Address(r.Failure))
		}
		rows = append(rows, []string{"receiver " + cli.Printable(r.Owner), text})
	}
	if n := c.Earlier(); n > 0 {
		rows = append(rows, []string{"earlier receivers", fmt.Sprintf("%d; --json lists them", n)})
	}
	if c.AtLimit != "" {
		rows = append(rows, []string{"FULL", cli.Escaped(c.AtLimit)})
	}
	if c.Stall != "" {
		rows = append(rows, []string{"STALLED", cli.Escaped(place.Address(c.Stall))})
	}
	for _, loss := range c.Losses {
		label := "LOST"
		for _, line := range loss.Lines(place) {
			rows, label = append(rows, []string{label, cli.Escaped(line)}), ""
		}
	}
	return rows
}
