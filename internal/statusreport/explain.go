package statusreport

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/control"
)

const (
	// glance bounds a search whose cost grows with the tables.
	glance = 2 * time.Second
	// sampled is how many retries of a topic show whether it fails.
	sampled = 20
	// overdue is how long a retry may be due because of a pace. After that it waits for a relay or a broker.
	overdue = 5 * time.Second
	// seenByWaits is how many ready messages [outbox.Outbox.Waits] is sure to read.
	seenByWaits = 100
)

// Unexplained returns the counts and waits without those that a pause or a pace explains. What remains may
// show a fault. A count stays whole unless all of it is explained.
func (c Controls) Unexplained(s outbox.Stats, waits Waits) (outbox.Stats, Waits) {
	left := slices.DeleteFunc(slices.Clone(waits), func(w outbox.Wait) bool { return c.explained[outbox.Wait{Topic: w.Topic, State: w.State}] })
	isRetry := func(w outbox.Wait) bool { return w.State == outbox.Retry }
	retries := slices.ContainsFunc(waits, isRetry) && !slices.ContainsFunc(left, isRetry)
	if len(left) < len(waits) || c.PausedAll() {
		s.OldestReady = min(s.OldestReady, left.Oldest().Age)
	}
	// A pace turns shelved messages into retries for a moment, so one read may see them and the next not.
	if retries = retries || c.explained != nil && s.Retry > 0 && !slices.ContainsFunc(waits, isRetry); retries {
		s.Retry = 0
	}
	if (retries || s.Shelved > 0) && s.Retry+s.Dead == 0 {
		s.Held, s.BlockedKeys = 0, 0
	}
	return s, left
}

// explain notes the waits that the controls explain. served reports whether a running relay obeys them, and
// retries returns some retries of a topic.
func (c *Controls) explain(s outbox.Stats, waits Waits, served bool, retries func(topic string) ([]outbox.Parked, error)) {
	if !slices.ContainsFunc(c.List, func(one outbox.Control) bool { return one.Paused || one.Rate > 0 }) {
		return
	}
	c.explained = make(map[outbox.Wait]bool)
	for _, w := range waits {
		var explained bool
		switch paused := c.pauses(w.Topic, ""); {
		case c.PausedAll(), paused && w.State == outbox.Retry:
			explained = true
		case w.State == outbox.Ready:
			// A relay soon shelves these. Without one, they may hide the late messages of other topics.
			explained = paused && (served || s.Ready <= seenByWaits) || served && s.Shelved > 0 && c.paces(w.Topic)
		default:
			if some, err := retries(w.Topic); err != nil {
				explained = c.paces(w.Topic)
			} else {
				explained = !slices.ContainsFunc(some, c.fails)
			}
		}
		c.explained[outbox.Wait{Topic: w.Topic, State: w.State}] = explained
	}
}

// fails reports whether a retry shows a fault. A message that leaves its shelf, or was held behind one that
// does, is also a retry. It is due at once, and as old as its wait.
func (c Controls) fails(m outbox.Parked) bool {
	failed := m.Reason != "" && m.Reason != control.ShelfReason // an outage spends no attempts
	return !c.pauses(m.Topic, m.Type) && (m.DueIn.V < -overdue || failed && (m.DueIn.V > 0 || !c.paces(m.Topic)))
}

// pauses reports whether a pause is sure to cover the messages of a topic and type. Only relays know destinations.
func (c Controls) pauses(topic, messageType string) bool {
	return slices.ContainsFunc(c.List, func(one outbox.Control) bool {
		return one.Paused && Covers(one.Scope, outbox.Scope{Topic: topic, Type: messageType})
	})
}

// paces reports whether a pace may cover messages of a topic.
func (c Controls) paces(topic string) bool {
	return slices.ContainsFunc(c.List, func(one outbox.Control) bool { return one.Rate > 0 && cmp.Or(one.Topic, topic) == topic })
}

// Covers reports whether the scope outer is sure to include all messages of inner.
func Covers(outer, inner outbox.Scope) bool {
	return control.Scope(outer).Covers(inner.Topic, inner.Type, inner.Destination)
}

// isServed reports whether a relay runs that is not unaware. It reports true if it cannot tell.
func isServed(ctx context.Context, o *outbox.Outbox, unaware []string) bool {
	relays, err := o.Relays(ctx)
	viewer, ok := dialect.As[dialect.Viewer](o.Store())
	if err != nil || !ok || slices.ContainsFunc(relays, func(r outbox.RelayState) bool { return !slices.Contains(unaware, r.Owner) }) {
		return true
	}
	lanes, err := viewer.ViewLanes(ctx, o.DB()) // a relay need not send heartbeats
	return err != nil || len(unaware) == 0 && slices.ContainsFunc(lanes, func(l dialect.LaneState) bool { return l.Served.Valid && l.Served.V <= TooOld })
}
