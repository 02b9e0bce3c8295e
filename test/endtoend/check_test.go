package endtoend

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/delivery"
)

// evidence is the final content of both databases. It is the only input of check.
type evidence struct {
	plan    []planned
	journal []change // committed business changes
	effects []effect
	// left and unhandled count what is left in the producer's and in the consumer's outbox.
	left, unhandled outbox.Stats
	// waiting holds the committed messages that must have no effect: they are poisoned, behind poison or discarded.
	waiting map[string]bool
}

// change is an order update that a message announces.
type change struct {
	id              string
	order, revision int
}

// effect is the row that the consumer wrote for a message. place is its position among the order's effects.
type effect struct {
	change
	place int
}

// These are the kinds of findings besides those of package delivery. There, Forbidden means an effect of
// a message that had to wait.
const (
	wrongBusiness delivery.Kind = "business"
	leftOver      delivery.Kind = "left"
	stuck         delivery.Kind = "stuck"
	cameTwice     delivery.Kind = "twice" // a redelivery that no fault explains
)

// check compares the plan with the business tables, and the business tables with the consumer's effects.
func check(e evidence) delivery.Findings {
	var h delivery.History[string]
	committed := make(map[string]change)
	for _, c := range e.journal {
		committed[c.id] = c
		m := delivery.Message[string]{ID: c.id, Key: fmt.Sprint("order ", c.order), Keyed: true, Revision: int64(c.revision), Content: c}
		if e.waiting[c.id] {
			m.Fate = delivery.Withdrawn
		}
		h.Written = append(h.Written, m)
	}
	for _, x := range slices.SortedFunc(slices.Values(e.effects), func(a, b effect) int { return cmp.Compare(a.place, b.place) }) {
		h.Arrived = append(h.Arrived, delivery.Arrival[string]{ID: x.id, Content: x.change, Where: fmt.Sprintf("%+v", x)})
	}
	f := h.Check().Findings
	known := make(map[string]bool)
	for _, p := range e.plan {
		id := p.id.String()
		known[id] = true
		if c, found := committed[id]; found != (p.fate == commits) || found && c.order != p.order {
			f.Add(wrongBusiness, "%s of order %d: committed %t", id, p.order, found)
		}
	}
	for id := range committed {
		if !known[id] {
			f.Add(wrongBusiness, "%s was not planned", id)
		}
	}
	for side, s := range map[string]outbox.Stats{"producer": e.left, "consumer": e.unhandled} {
		if left(s) > 0 {
			f.Add(leftOver, "%d messages in the %s's outbox, %d of them dead", left(s), side, s.Dead)
		}
	}
	return f
}

// left returns the number of messages that are not done.
func left(s outbox.Stats) int64 { return s.Ready + s.Scheduled + s.Retry + s.Held + s.Dead }
