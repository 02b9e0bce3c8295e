package operate

import (
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// subscribersStatus is [statusreport.Subscribers] as JSON. It is empty unless subscribers are enabled, or cannot be read.
type subscribersStatus struct {
	Subscribers      []subscriberStatus `json:"subscribers,omitzero"`
	MaxLagSeconds    float64            `json:"max_lag_seconds,omitempty"`
	SubscribersError string             `json:"subscribers_error,omitempty"`
}

type subscriberStatus struct {
	Name            string   `json:"name"`
	Topics          []string `json:"topics"`
	State           string   `json:"state"`
	Unread          int64    `json:"unread"`
	LagSeconds      float64  `json:"lag_seconds"`
	LastReadSeconds float64  `json:"last_read_seconds"`
	Overrun         bool     `json:"overrun"`
	AtRisk          bool     `json:"at_risk"`
	Shared          bool     `json:"shared,omitempty"`
}

func subscribersStatusOf(s statusreport.Subscribers) subscribersStatus {
	r := subscribersStatus{SubscribersError: s.Unknown}
	if s.Enabled {
		r.Subscribers, r.MaxLagSeconds = []subscriberStatus{}, s.MaxLag.Seconds()
	}
	for _, sub := range s.List {
		r.Subscribers = append(r.Subscribers, subscriberStatus{
			sub.Name, append([]string{}, sub.Topics...), s.State(sub), sub.Unread, sub.Lag.Seconds(), sub.LastRead.Seconds(), sub.Overrun, s.AtRisk(sub), sub.Shared,
		})
	}
	return r
}

// subscriberStatusRows returns the subscribers' rows in the status.
func subscriberStatusRows(s statusreport.Subscribers, place shell.Place) [][]string {
	if !s.Enabled {
		return nil
	}
	rows := [][]string{{"subscribers", fmt.Sprintf("%d, the purge waits up to %v", len(s.List), s.MaxLag)}}
	for _, sub := range s.List {
		topics := make([]string, len(sub.Topics))
		for i, topic := range sub.Topics {
			topics[i] = fmt.Sprintf("%q", topic)
		}
		text := fmt.Sprintf("%s, lag %s, unread %s, last read %s ago, takes %s",
			s.State(sub), cli.Age(sub.Lag), counted{limit: outbox.DefaultCount}.text(sub.Unread), cli.Age(sub.LastRead), strings.Join(topics, ", "))
		if s.State(sub) == statusreport.Silent {
			text += "; " + statusreport.IfAbandoned(place, sub.Name)
		}
		rows = append(rows, []string{"subscriber " + cli.Printable(sub.Name), cli.Escaped(text)})
	}
	for _, risk := range s.Risks(place) {
		rows = append(rows, []string{strings.ToUpper(risk.State), cli.Escaped(risk.Text)})
	}
	return rows
}
