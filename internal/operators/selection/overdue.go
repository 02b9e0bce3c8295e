package selection

import (
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/control"
)

// overdue reports whether a message would have expired by the time when it can be sent.
func overdue(r *Row, deadline time.Time, rules []control.Rule) bool {
	if !r.MayExpire() || r.Loss {
		return false
	}
	sent := max(r.Now, r.Due)
	if !deadline.IsZero() && deadline.UnixMicro() <= sent {
		return true
	}
	return slices.ContainsFunc(rules, func(rule control.Rule) bool {
		return rule.MaxAge > 0 && rule.Covers(r.Topic, r.Type, "") && r.Created+rule.MaxAge.Microseconds() <= sent
	})
}

// Overdue reports whether a parked message will expire instead of being sent. It ignores a TTL by destination.
func Overdue(m *dialect.Parked, deadline, now time.Time, rules []control.Rule) bool {
	r := Row{
		Replay: m.Replay, Revision: m.Revision, Topic: m.Topic, Type: m.Type, Key: m.Key,
		Created: m.CreatedAt.UnixMicro(), Now: now.UnixMicro(),
	}
	if m.State == dialect.Scheduled {
		r.Due = now.Add(m.DueIn.V).UnixMicro()
	}
	return overdue(&r, deadline, rules)
}
