package statusreport

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/control"
	"github.com/outbox-suite/outbox/internal/engine"
	"github.com/outbox-suite/outbox/internal/frozen"
	"github.com/outbox-suite/outbox/internal/sqlstore/sqlrepair"
)

// Backlogs has the topic of each noisy tenant's shelf that is not empty. It is "" for the shelf that they share.
type Backlogs []string

// readBacklogs returns the backlogs of o, as far as it can read them. It reads nothing unless messages are shelved.
func readBacklogs(ctx context.Context, o *outbox.Outbox, s outbox.Stats) Backlogs {
	if s.Shelved == 0 {
		return nil
	}
	controller := engine.Of(o).Controller
	rules, _ := control.Rules(ctx, controller, o.DB())
	rules = slices.DeleteFunc(rules, func(r control.Rule) bool { return !r.IsBacklog() })
	shelves, _ := control.Shelves(ctx, controller, o.DB(), "survey", func(shelf int) bool {
		return slices.ContainsFunc(rules, func(r control.Rule) bool { return r.Shelf == shelf })
	})
	var topics Backlogs
	for i := range rules {
		if slices.ContainsFunc(shelves, func(s dialect.LaneShelf) bool { return s.Shelf == rules[i].Shelf }) {
			topics = append(topics, rules[i].Topic)
		}
	}
	return topics
}

// String counts the backlogs, and names their topics.
func (b Backlogs) String() string {
	topics := slices.Compact(slices.Sorted(slices.Values(b)))
	if slices.Contains(topics, "") {
		return fmt.Sprintf("%d or more; other tenants pass them", len(b))
	}
	return fmt.Sprintf("%d, in %s; other tenants pass them", len(b), quoted(topics))
}

// mostInTurn is the most old retries of a topic that a backlog can explain.
const mostInTurn = 5000

// explainRetries reports whether a topic's old retries only wait for their tenant's turn. A message
// that was held behind a shelved one becomes a retry, and is as old as its import.
func (b Backlogs) explainRetries(ctx context.Context, o *outbox.Outbox, topic string) bool {
	e := engine.Of(o)
	if !e.Has.Builtin || !slices.Contains(b, topic) && !slices.Contains(b, "") {
		return false
	}
	old := dialect.Filter{Topic: topic, States: []string{dialect.Retry}, OlderThan: TooOld}
	rows, err := Within(ctx, glance, func(ctx context.Context) ([]sqlrepair.Row, error) {
		return sqlrepair.New(e.SQL(), o.DB()).Parked(ctx, old, 0, mostInTurn)
	})
	return err == nil && len(rows) < mostInTurn && !slices.ContainsFunc(rows, func(r sqlrepair.Row) bool {
		return frozen.KindOf(r.Reason).IsFailure() || time.Duration(r.Now-r.Due)*time.Microsecond > TooOld
	})
}
