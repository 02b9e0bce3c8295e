package endtoend

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox"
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

// finding is a broken promise. Its kind is one of business, left, lost, repeated, unexpected,
// altered, order, passed, stuck and twice. Passed means an effect of a message that had to wait. Twice means
// a redelivery that no fault explains.
type finding struct {
	kind     string
	count    int
	examples []string
}

func (f finding) String() string {
	return fmt.Sprintf("%s: %d, such as %q", f.kind, f.count, f.examples)
}

// findings collects the findings of a run.
type findings struct{ all []finding }

func (f *findings) add(kind, format string, args ...any) {
	i := slices.IndexFunc(f.all, func(g finding) bool { return g.kind == kind })
	if i < 0 {
		f.all, i = append(f.all, finding{kind: kind}), len(f.all)
	}
	if f.all[i].count++; len(f.all[i].examples) < 3 {
		f.all[i].examples = append(f.all[i].examples, fmt.Sprintf(format, args...))
	}
}

func (f *findings) kinds() (kinds []string) {
	for _, g := range f.all {
		kinds = append(kinds, g.kind)
	}
	slices.Sort(kinds)
	return kinds
}

// check compares the plan with the business tables, and the business tables with the consumer's effects.
func check(e evidence) *findings {
	var f findings
	committed := make(map[string]change)
	for _, c := range e.journal {
		committed[c.id] = c
	}
	known := make(map[string]bool)
	for _, p := range e.plan {
		id := p.id.String()
		known[id] = true
		if c, found := committed[id]; found != (p.fate == commits) || found && c.order != p.order {
			f.add("business", "%s of order %d: committed %t", id, p.order, found)
		}
	}
	for id := range committed {
		if !known[id] {
			f.add("business", "%s was not planned", id)
		}
	}
	applied := make(map[string]int)
	byOrder := make(map[int][]effect)
	for _, x := range e.effects {
		switch c, found := committed[x.id]; {
		case !found:
			f.add("unexpected", "%s, revision %d of order %d", x.id, x.revision, x.order)
		case e.waiting[x.id]:
			f.add("passed", "%s, revision %d of order %d", x.id, x.revision, x.order)
		case c != x.change:
			f.add("altered", "%+v became %+v", c, x.change)
		}
		if applied[x.id]++; applied[x.id] > 1 {
			f.add("repeated", "%s, revision %d of order %d", x.id, x.revision, x.order)
			continue
		}
		byOrder[x.order] = append(byOrder[x.order], x)
	}
	for id, c := range committed {
		if applied[id] == 0 && !e.waiting[id] {
			f.add("lost", "%s, revision %d of order %d", id, c.revision, c.order)
		}
	}
	for order, list := range byOrder {
		slices.SortFunc(list, func(a, b effect) int { return cmp.Compare(a.place, b.place) })
		for i := 1; i < len(list); i++ {
			if list[i].revision <= list[i-1].revision {
				f.add("order", "revision %d of order %d after %d", list[i].revision, order, list[i-1].revision)
			}
		}
	}
	for side, s := range map[string]outbox.Stats{"producer": e.left, "consumer": e.unhandled} {
		if left(s) > 0 {
			f.add("left", "%d messages in the %s's outbox, %d of them dead", left(s), side, s.Dead)
		}
	}
	return &f
}

// left returns the number of messages that are not done.
func left(s outbox.Stats) int64 { return s.Ready + s.Scheduled + s.Retry + s.Held + s.Dead }
