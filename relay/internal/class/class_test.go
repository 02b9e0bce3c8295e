package class

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

// rig is a set of 16 calls, with a clock and without jitter.
type rig struct {
	*Set
	t       *testing.T
	now     time.Time
	changes []string
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, now: time.Unix(1e9, 0)}
	r.Set = New(Config{
		Calls: 16, Least: time.Second, Most: 30 * time.Second, Dice: func(n time.Duration) time.Duration { return (n - 1) / 2 },
		Destination: func(string) string { return "broker" },
		Report: func(c Change) {
			r.changes = append(r.changes, fmt.Sprintf("%s/%s/%s %v", c.Destination, c.Topic, c.Class, c.Wait))
		},
	})
	return r
}

func (r *rig) pass(d time.Duration)        { r.now = r.now.Add(d) }
func (r *rig) topic(name string) *Class    { return r.Of(r.now, name, Traits{}) }
func (r *rig) accept(f *Flow)              { f.Accept(r.now, r.now) }
func (r *rig) wait(c *Class) time.Duration { return c.Wait(r.now, r.now) }

// outage fails a call that began just now.
func (r *rig) outage(f *Flow, o Outage) time.Duration {
	o.Err, o.Began = errors.New("away"), r.now
	f.Fail(false)
	return f.RecordOutage(r.now, o)
}

// fill starts as many calls as the flow may.
func (r *rig) fill(f *Flow) (n int) {
	for ; ; n++ {
		if at, ok := f.NextCall(); !ok || at.After(r.now) || r.Free() == 0 || f.Yields() && f.Greedy() {
			return n
		}
		f.Begin(r.now)
	}
}

func (r *rig) want(what string, got, want any) {
	r.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		r.t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func TestLimits(t *testing.T) {
	r := newRig(t)
	c := r.topic("a")
	var limits []int
	for range 8 {
		c.retries.Fail(false)
		limits = append(limits, c.retries.Limit())
	}
	r.want("the limit after each failure", limits, []int{12, 9, 6, 4, 3, 2, 1, 1})
	r.want("the limit of new messages", c.fresh.Limit(), 16)
	r.accept(&c.fresh)
	r.want("both after a success", []int{c.fresh.Limit(), c.retries.Limit()}, []int{16, 2})
	c.fresh.Fail(false)
	r.accept(&c.retries)
	r.want("both after a retry's success", []int{c.fresh.Limit(), c.retries.Limit()}, []int{13, 3})
	r.want("the calls at once", r.fill(&c.retries), 3)
	r.pass(overLimitEvery)
	r.want("the calls beyond the limit, in each 10 ms", r.fill(&c.retries), 1)
}

func TestCallsAreLeftToOthers(t *testing.T) {
	r := newRig(t)
	r.want("the only topic", r.fill(&r.topic("a").fresh), 16)
	r = newRig(t)
	r.want("its retries", r.fill(&r.topic("a").retries), 14)
	r.want("its new messages beside them", r.fill(&r.topic("a").fresh), 2)
	r = newRig(t)
	r.want("a named class", r.fill(&r.Of(r.now, "a", Traits{Name: "x"}).fresh), 14)
	r = newRig(t)
	a, b, c := r.topic("a"), r.topic("b"), r.topic("c")
	r.want("three topics", []int{r.fill(&a.fresh), r.fill(&b.fresh), r.fill(&c.fresh)}, []int{14, 1, 1})
	r = newRig(t)
	for i := range 16 {
		f := &r.topic(fmt.Sprint(i)).fresh
		f.Fail(true)
		r.fill(f)
	}
	r.want("the calls left by topics that hang", r.Free(), 4)
}

func TestTurns(t *testing.T) {
	r := newRig(t)
	a, b := &r.topic("a").fresh, &r.topic("b").fresh
	for range 2 {
		call := a.Begin(r.now)
		r.want("first, with a call and without", []bool{a.First(), b.First()}, []bool{false, true})
		r.pass(10 * time.Second)
		call.End(r.now)
	}
	calls := 0
	for ; !a.First() && calls < 100; calls++ {
		call := b.Begin(r.now)
		r.pass(time.Second)
		call.End(r.now)
	}
	r.want("calls of a second until one of ten is first again", calls, 11)
}

func TestSingle(t *testing.T) {
	r := newRig(t)
	c := r.topic("a")
	both := func() []bool { return []bool{c.fresh.Single(), c.retries.Single()} }
	c.fresh.Fail(false)
	r.want("after a new message failed", both(), []bool{false, false})
	c.fresh.Fail(true)
	c.retries.Fail(false)
	r.want("after it timed out, and a retry failed", both(), []bool{true, true})
	r.accept(&c.fresh)
	r.accept(&c.retries)
	r.want("after successes", both(), []bool{false, false})
	r.outage(&c.fresh, Outage{})
	r.want("in a pause", both(), []bool{false, true})
}

func TestStuck(t *testing.T) {
	r := newRig(t)
	f := &r.topic("a").fresh
	r.want("without calls", f.Stuck(r.now), false)
	began := f.Begin(r.now).Began
	r.pass(stuckAfter - 1)
	r.want("in its first second", f.Stuck(r.now), false)
	r.pass(1)
	f.Accept(r.now, began)
	r.want("after a slow success", f.Stuck(r.now), true)
	r.accept(f)
	r.want("after a quick one", f.Stuck(r.now), false)
}

func TestPauses(t *testing.T) {
	r := newRig(t)
	c := r.topic("a")
	var waits []time.Duration
	for range 7 {
		r.want("a message's own delay", r.outage(&c.retries, Outage{Age: time.Hour}), time.Duration(0))
		r.outage(&c.retries, Outage{}) // a call that was under way does not lengthen the pause
		waits = append(waits, r.wait(c)/time.Second)
		r.pass(r.wait(c))
		r.outage(&c.fresh, Outage{}) // nor does a new message
		r.want("the wait of the probe", r.wait(c), time.Duration(0))
	}
	r.want("the pauses, in seconds", waits, []time.Duration{1, 2, 4, 8, 16, 30, 30})
	began := r.now
	r.pass(time.Second)
	r.accept(&c.fresh)
	r.want("paused or failing after a success", c.Failing(r.now), false)
	c.fresh.RecordOutage(r.now, Outage{Began: began})
	r.want("paused by a call that began before it", c.BreakerOpen(r.now), false)
	r.want("the delay of an old retry right after the outage", r.outage(&c.retries, Outage{Age: time.Hour}), time.Second)
	r.pass(time.Minute)
	r.accept(&c.fresh)
	for age, delay := range map[time.Duration]time.Duration{0: time.Second, 5 * time.Second: 5 * time.Second, time.Hour: 30 * time.Second} {
		r.want("the delay of a retry beside successes", r.outage(&c.retries, Outage{Age: age}), delay)
	}
	r.want("paused by such retries", c.BreakerOpen(r.now), false)
	r.pass(30 * time.Second)
	r.want("failing without successes", c.Failing(r.now), true)
}

func TestSweeps(t *testing.T) {
	r := newRig(t)
	c, start := r.topic("a"), r.now
	due := start.Add(-time.Second)
	r.outage(&c.fresh, Outage{})
	var minutes []float64
	for ; r.now.Sub(start) < 3*time.Hour; r.pass(time.Minute) {
		r.outage(&c.retries, Outage{})
		c.SweepIfDue(r.now)
		if c.Wait(r.now, due) == 0 {
			minutes, due = append(minutes, r.now.Sub(start).Minutes()), r.now
		}
	}
	c.Answered(r.now)
	r.outage(&c.retries, Outage{})
	r.want("only a probe after a refusal", c.IsProbe(due), true)
	r.want("the minutes at which a retry gets its try", minutes, []float64{0, 10, 40, 160})
}

func TestAskedPauses(t *testing.T) {
	for name, c := range map[string]struct {
		traits  Traits
		local   bool
		other   time.Duration
		changes []string
	}{
		"a destination": {Traits{}, false, time.Hour, []string{"broker// 1h0m0s", "broker// 0s"}},
		"a full topic":  {Traits{}, true, 0, []string{"/a/ 1h0m0s", "/a/ 0s"}},
		"a named class": {Traits{Name: "x"}, false, 0, []string{"/a/x 1h0m0s", "/a/x 0s"}},
	} {
		r := newRig(t)
		a := r.Of(r.now, "a", c.traits)
		r.accept(&a.fresh)
		r.want(name+": the message's delay", r.outage(&a.retries, Outage{Asked: time.Hour, Local: c.local}), time.Hour)
		r.accept(&a.fresh) // the answer to an earlier call
		r.want(name+": the pauses", []time.Duration{a.Asked(r.now), r.topic("b").Asked(r.now)}, []time.Duration{time.Hour, c.other})
		r.want(name+": the reports during the pause", r.changes, c.changes[:1])
		r.pass(time.Hour)
		r.accept(&a.fresh)
		r.want(name+": the reports", r.changes, c.changes)
	}
}

// An outage is reported as the destination's until that answers for another topic.
func TestReports(t *testing.T) {
	r := newRig(t)
	a, b := r.topic("a"), r.topic("b")
	r.outage(&a.fresh, Outage{})
	r.pass(time.Second)
	r.accept(&b.fresh)
	r.outage(&a.retries, Outage{})
	r.want("the reports", r.changes, []string{"broker// 1s", "broker// 0s", "/a/ 2s"})
	busy := r.topic("busy")
	busy.fresh.Begin(r.now)
	r.pass(time.Hour)
	r.topic("c")
	r.want("the report when a paused class is forgotten", r.changes[3:], []string{"/a/ 0s"})
	r.want("forgotten and kept", []bool{slices.Contains([]*Class{a, b}, r.topic("a")), r.topic("busy") == busy}, []bool{false, true})
}

func TestUnusedDestinationIsForgotten(t *testing.T) {
	r := newRig(t)
	c := r.topic("a")
	c.MoveTo("departed")
	r.outage(&c.fresh, Outage{})
	r.pass(time.Hour)
	r.topic("b")
	r.want("the reports", r.changes, []string{"departed// 1s", "departed// 0s"})
	r.want("the destinations", len(r.destinations), 1)
}
