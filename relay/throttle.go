package relay

import (
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file deals with a broker's quota. A throttled message goes back to its queue. That costs the
// database nothing, and its next try passes all controls again.

// maxThrottled is how often a message is throttled before it is parked. The quota may be its key's own.
const maxThrottled = 10

// countKeys counts the items that are the first of their key.
func countKeys(items []*window.Item) int {
	n := 0
	for _, it := range items {
		if it.Head() {
			n++
		}
	}
	return n
}

// noteQuota passes a call's results to the throttle of its class. No item may have its outcome yet.
func (d *driver) noteQuota(c *call, errs []error) {
	var accepted, refused int
	for i, it := range c.items {
		switch {
		case it.Flow.Class != c.Flow.Class: // it only shared the call, and its quota may be another
			if passthrough.IsOverQuota(errs[i]) && it.Head() {
				it.Flow.Class.Throttle.End(d.now, 0, 0, 1)
			}
		case errs[i] == nil && it.Head():
			accepted++
		case passthrough.IsOverQuota(errs[i]) && it.Head():
			refused++
		}
	}
	c.Flow.Class.Throttle.End(d.now, c.keys, accepted, refused)
}

// waitsForQuota reports whether a message that has failed with err stays in its window.
func (d *driver) waitsForQuota(it *window.Item, err error) bool {
	if !passthrough.IsOverQuota(err) || AskedDelay(err) > 0 || it.Kind == window.Suspect {
		return false
	}
	return it.Throttled < maxThrottled && !it.Flow.Class.Throttle.Outage(d.now)
}

// takeThrottled fills a call of a throttled class.
func (d *driver) takeThrottled(q *window.Queue, most int) []*window.Item {
	keys := q.Flow.Class.Throttle.Keys(min(q.Len(), most))
	items := q.Take(keys)
	if !d.relay.ordered {
		return items
	}
	return window.Follow(items, most, func(it *window.Item) bool {
		sameQueue := it.Flow == q.Flow && it.Kind == q.Kind && it.Gate == q.Gate
		return sameQueue && !d.expired(it)
	})
}
