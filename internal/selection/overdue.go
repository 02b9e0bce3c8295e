package selection

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/control"
	"github.com/outbox-suite/outbox/internal/frozen"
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
func Overdue(m *dialect.Parked, now time.Time, rules []control.Rule) bool {
	var headers map[string]string
	_ = json.Unmarshal([]byte(m.Headers), &headers) // malformed headers have no deadline
	r := Row{
		Replay: m.Replay, Revision: m.Revision, Topic: m.Topic, Type: m.Type, Key: m.Key,
		Created: m.CreatedAt.UnixMicro(), Now: now.UnixMicro(),
	}
	if m.State == dialect.Scheduled {
		r.Due = now.Add(m.DueIn.V).UnixMicro()
	}
	return overdue(&r, frozen.ParseExpiry(headers[frozen.ExpiryHeader]), rules)
}
