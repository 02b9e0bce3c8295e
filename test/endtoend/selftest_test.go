package endtoend

import (
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/delivery"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// TestBreakages breaks each stage on purpose. The suite must detect and name the bug.
func TestBreakages(t *testing.T) {
	level.Long(t, "runs a trial for each broken stage")
	for _, c := range []struct {
		broken, name string
		broker       string
		faults       []fault
		want         delivery.Kind
	}{
		{noInbox, "NoInbox", "nats", []fault{consumerDies}, delivery.Repeated},
		{acceptsAll, "AcceptsAll", "nats", []fault{brokerKilled}, delivery.Lost},
		{settlesUnsent, "SettlesUnsent", "nats", nil, delivery.Lost},
		{reverses, "Reverses", "nats", nil, delivery.OutOfOrder},
		{enqueuesOut, "EnqueuesOutside", "nats", nil, delivery.Unexpected},
		{publishesTwice, "PublishesTwice", "kafka", nil, cameTwice}, // NATS would deduplicate it
	} {
		t.Run(c.name, func(t *testing.T) {
			e, b := engineNamed("sqlite"), brokerNamed(c.broker)
			// Try up to three times, because a stalled machine can hide the defect. The trial accepts duplicates
			// after a stall, and a delayed kill may miss the critical moment.
			for try := 1; ; try++ {
				shop, billing, _ := e.databases(t)
				r := newTrial(t, e, b, shop, billing, newPlan(level.Seed(t), scale{orders: 4, calm: 60, storm: 90, faults: c.faults}))
				r.broken = c.broken
				if c.want == delivery.Lost {
					r.patience = 4 * time.Second // do not wait long for messages that are lost on purpose
				}
				found := r.run()
				t.Logf("%s: %v", c.broken, found.Summary())
				if slices.Contains(found.Kinds(), c.want) {
					return
				}
				if try == 3 {
					t.Fatalf("%s: three runs missed the defect: the last found %q, want %q", c.broken, found.Kinds(), c.want)
				}
			}
		})
	}
}

// TestCheck feeds check each kind of bad evidence.
func TestCheck(t *testing.T) {
	a, b, c := uuid.New(), uuid.New(), uuid.New()
	good := func() evidence {
		first, second := change{a.String(), 1, 1}, change{b.String(), 1, 2}
		return evidence{
			plan:    []planned{{a, 1, commits}, {b, 1, commits}, {c, 1, rollsBack}},
			journal: []change{first, second},
			effects: []effect{{first, 1}, {second, 2}},
		}
	}
	for _, k := range []struct {
		name  string
		spoil func(e *evidence)
		want  []delivery.Kind
	}{
		{"good", func(*evidence) {}, nil},
		{"not committed", func(e *evidence) { e.journal, e.effects = e.journal[:1], e.effects[:1] }, []delivery.Kind{wrongBusiness}},
		{"committed all the same", func(e *evidence) { e.plan[1].fate = rollsBack }, []delivery.Kind{wrongBusiness}},
		{"nobody's", func(e *evidence) { e.plan = e.plan[1:] }, []delivery.Kind{wrongBusiness}},
		{"lost", func(e *evidence) { e.effects = e.effects[:1] }, []delivery.Kind{delivery.Lost}},
		{"repeated", func(e *evidence) { e.effects = append(e.effects, effect{e.effects[0].change, 3}) }, []delivery.Kind{delivery.Repeated}},
		{"of a rollback", func(e *evidence) { e.effects = append(e.effects, effect{change{c.String(), 1, 3}, 3}) }, []delivery.Kind{delivery.Unexpected}},
		{"another revision", func(e *evidence) { e.effects[1].revision = 7 }, []delivery.Kind{delivery.Altered}},
		{"out of order", func(e *evidence) { e.effects[0].place, e.effects[1].place = 2, 1 }, []delivery.Kind{delivery.OutOfOrder}},
		{"waits", func(e *evidence) { e.effects, e.waiting = e.effects[:1], map[string]bool{b.String(): true} }, nil},
		{"does not wait", func(e *evidence) { e.waiting = map[string]bool{b.String(): true} }, []delivery.Kind{delivery.Forbidden}},
		{"unhandled", func(e *evidence) { e.unhandled = outbox.Stats{Dead: 1} }, []delivery.Kind{leftOver}},
		{"left", func(e *evidence) { e.left = outbox.Stats{Held: 1} }, []delivery.Kind{leftOver}},
	} {
		t.Run(k.name, func(t *testing.T) {
			e := good()
			k.spoil(&e)
			if got := check(e).Kinds(); !slices.Equal(got, k.want) {
				t.Errorf("found %q, want %q", got, k.want)
			}
		})
	}
}

// The seed determines the plan.
func TestPlanIsOfTheSeed(t *testing.T) {
	same := func(a, b plan) bool {
		return slices.Equal(a.before, b.before) && slices.Equal(a.after, b.after) &&
			slices.EqualFunc(a.storm, b.storm, func(a, b blow) bool { return a.fault == b.fault && slices.Equal(a.items, b.items) })
	}
	s := sizeOf(true)
	if !same(newPlan(1, s), newPlan(1, s)) || same(newPlan(1, s), newPlan(2, s)) {
		t.Error("want equal plans for equal seeds, and different plans for different seeds")
	}
}
