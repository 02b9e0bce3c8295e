package endtoend

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/delivery"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
)

// instances is the number of processes of each role.
const instances = 2

// flow is a trial whose consumer is a service with handlers. Producers, relays and services are all
// child processes. Some orders are poisoned before the first fault, and stay so until after the last.
type flow struct {
	*trial
	incoming *outbox.Outbox // the consumer's
	parts    map[string]*[instances]*part
	poisons  map[uuid.UUID]poison
	// waiting holds the poisoned messages and the committed ones behind them.
	waiting map[string]bool
	// blocked holds the orders that have a poisoned message.
	blocked map[int]bool
	kills   int

	// These are guarded by mu.
	jobs    [instances]map[string]job // what each producer has yet to write, by the first id
	passing int                       // counts passing errors
}

func newFlow(t *testing.T, from, to engine, b broker, s scale) *flow {
	t.Helper()
	shop, _, _ := from.databases(t)
	_, consumer, _ := to.databases(t)
	f := &flow{
		trial:   newTrial(t, from, b, shop, consumer, newPlan(level.Seed(t), s)),
		parts:   map[string]*[instances]*part{"producer": {}, "relay": {}, "service": {}},
		poisons: make(map[uuid.UUID]poison), waiting: make(map[string]bool), blocked: make(map[int]bool),
		jobs: [instances]map[string]job{{}, {}},
	}
	f.billingEngine, f.patience = to, await.Patience
	f.tend = func() { f.keep(1) }
	return f
}

// run runs the flow and returns the broken promises.
func (f *flow) run() delivery.Findings {
	f.Helper()
	f.prepare()
	f.incoming = f.migrated(spec{Engine: f.billingEngine.name, DSN: f.billingDSN}, billing)
	f.exec(f.billing, "CREATE TABLE cures (id integer PRIMARY KEY)")
	if f.broker.launch == nil {
		f.url = f.billingEngine.name + " " + f.billingDSN
	}
	defer f.eachChild((*part).Kill)
	f.keep(instances)

	complete := f.phase("before the faults", f.plan.before) && f.poison()
	for _, b := range f.plan.storm {
		complete = complete && f.strike(b)
	}
	complete = complete && f.phase("after the faults", f.plan.after) && f.awaitParked()
	// The poison is still there. Everything else must have taken effect, and nothing behind the poison.
	if found := check(f.evidence(false)); !complete || len(found) > 0 {
		f.logState()
		if !complete {
			found.Add(stuck, "the last trouble: %s", f.lastTrouble())
		}
		return found
	}
	if !f.cure() {
		f.logState()
	}
	f.eachChild(func(c *part) { f.must(c.stop()) })
	return check(f.evidence(true))
}

// evidence reads both databases; see collect.
func (f *flow) evidence(complete bool) evidence {
	f.Helper()
	e := f.collect(complete)
	e.waiting = f.waiting
	if complete {
		e.unhandled = f.stats(f.incoming)
	}
	return e
}

func (f *flow) stats(o *outbox.Outbox) outbox.Stats {
	f.Helper()
	s, err := o.Stats(f.Context())
	f.must(err)
	return s
}

func (f *flow) logState() {
	f.Helper()
	receivers, err := f.incoming.Receivers(f.Context())
	f.Logf("producer: %+v\nconsumer: %+v\nreceivers: %+v, %v\n%d messages should wait", f.stats(f.shop), f.stats(f.incoming), receivers, err, len(f.waiting))
}

func (f *flow) eachChild(do func(*part)) {
	for _, slots := range f.parts {
		for _, c := range slots {
			if c != nil {
				do(c)
			}
		}
	}
}

// keep starts processes until each role has at least n. It replaces a producer in any case, because each
// has its own jobs. It fails the test if a process has ended without a SIGKILL.
func (f *flow) keep(n int) {
	f.Helper()
	for role, slots := range f.parts {
		running := 0
		for i, c := range slots {
			switch {
			case c == nil:
			case !c.Ended():
				running++
			case c.ExitCode() >= 0: // a signal leaves no exit code
				f.Fatalf("%s ended with exit code %d: %s", c.Name, c.ExitCode(), c.Log())
			default:
				slots[i] = nil
				f.kills++
			}
		}
		for i, c := range slots {
			if c == nil && (running < n || role == "producer") {
				f.start(role, i)
				running++
			}
		}
	}
}

func (f *flow) start(role string, slot int) {
	f.Helper()
	f.begun++
	s := spec{
		Role: role, Name: fmt.Sprintf("%s-%d", role, f.begun), Slot: slot, Engine: f.engine.name, DSN: f.shopDSN,
		Broker: f.broker.name, URL: f.url, Topic: f.topic, Batch: 200, Broken: f.broken,
	}
	if role == "service" {
		s.Engine, s.DSN = f.billingEngine.name, f.billingDSN
	}
	c, err := spawn(s, f.heard)
	f.must(err)
	f.parts[role][slot] = c
	if role == "producer" {
		f.mu.Lock()
		left := slices.Collect(maps.Values(f.jobs[slot]))
		f.mu.Unlock()
		for _, j := range left {
			c.Send(command{Job: &j})
		}
	}
}

// heard records a report from a child.
func (f *flow) heard(c spec, line report) {
	switch line.Kind {
	case "wrote":
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.jobs[c.Slot], line.ID)
	case "passing":
		f.mu.Lock()
		defer f.mu.Unlock()
		f.passing++
	case "stored":
	default:
		f.trial.heard(c, line)
	}
}

// send deals the items out to the producers, so that both write every order. Neighbors with the same order and
// fate share a transaction. It returns the items that no poison holds.
func (f *flow) send(items []planned) (free []planned) {
	var jobs []job
	for i, item := range items {
		if i == 0 || item.order != items[i-1].order || item.fate != items[i-1].fate {
			jobs = append(jobs, job{Order: item.order, RollsBack: item.fate == rollsBack, Poisons: make(map[uuid.UUID]poison)})
		}
		j := &jobs[len(jobs)-1]
		j.IDs = append(j.IDs, item.id)
		if p := f.poisons[item.id]; p != "" {
			j.Poisons[item.id], f.blocked[item.order] = p, true
		}
		if f.blocked[item.order] && item.fate == commits {
			f.waiting[item.id.String()] = true
		} else {
			free = append(free, item)
		}
	}
	f.written = append(f.written, items...)
	for i, j := range jobs {
		f.mu.Lock()
		f.jobs[i%instances][j.IDs[0].String()] = j
		f.mu.Unlock()
		f.parts["producer"][i%instances].Send(command{Job: &j})
	}
	return free
}

// awaitWritten waits until the producers have run all their jobs.
func (f *flow) awaitWritten() bool {
	return f.await(func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return len(f.jobs[0])+len(f.jobs[1]) == 0
	})
}

// awaitHandled waits until all jobs are run and the items are handled.
func (f *flow) awaitHandled(what string, began time.Time, items []planned) bool {
	f.Helper()
	ok := f.awaitWritten() && f.await(func() bool {
		for len(items) > 0 && f.allSeen(items[:1]) {
			items = items[1:]
		}
		return len(items) == 0
	})
	f.Logf("%5.1fs  %s", time.Since(began).Seconds(), what)
	return ok
}

// phase writes the items, and waits until those are handled that no poison holds.
func (f *flow) phase(what string, items []planned) bool {
	f.Helper()
	return f.awaitHandled(what, time.Now(), f.send(items))
}

// poison puts garbage into the broker, and gives each of the first orders a poisoned message between two sound ones.
func (f *flow) poison() bool {
	f.Helper()
	if f.broker.litter != nil {
		await.NoError(f.T, "the broker to take garbage", func(ctx context.Context) error { return f.broker.litter(ctx, f.url, f.topic) })
	}
	var items []planned
	for i, p := range []poison{badPayload, refuses, panics, fails} {
		for range 3 {
			items = append(items, planned{id: uuid.New(), order: i + 1})
		}
		f.poisons[items[len(items)-2].id] = p
	}
	return f.phase("poison", items)
}

// awaitParked waits until the consumer has only the garbage, the poisoned messages and those behind them.
func (f *flow) awaitParked() bool {
	f.Helper()
	dead := int64(len(f.poisons)) - 1 // one is retried
	if f.broker.litter != nil {
		dead++
	}
	return f.await(func() bool {
		s := f.stats(f.incoming)
		return s.Ready == 0 && s.Retry == 1 && s.Dead == dead && s.Held == int64(len(f.waiting)-len(f.poisons))
	})
}

// cure discards what can never be handled, removes the other poisons' cause and requeues their messages. It
// waits until both outboxes are empty.
func (f *flow) cure() bool {
	f.Helper()
	began, hopeless := time.Now(), []outbox.Filter{{Type: "outbox.undecodable"}}
	clear(f.waiting)
	for id, p := range f.poisons {
		if p == badPayload {
			f.waiting[id.String()], hopeless = true, append(hopeless, outbox.Filter{IDs: []uuid.UUID{id}})
		}
	}
	for _, filter := range hopeless {
		_, err := f.incoming.Discard(f.Context(), filter, 0)
		f.must(err)
	}
	f.exec(f.billing, "INSERT INTO cures (id) VALUES (1)")
	_, err := f.incoming.Requeue(f.Context(), outbox.Filter{All: true}, 0)
	f.must(err)
	rest := slices.DeleteFunc(slices.Clone(f.written), func(item planned) bool { return f.waiting[item.id.String()] })
	return f.awaitHandled("the poison is gone", began, rest) && f.await(func() bool {
		return left(f.stats(f.shop))+left(f.stats(f.incoming)) == 0
	})
}

// A death says how a fault kills a process of a role. With a word, the first process to reach the
// word's point kills itself. Otherwise the test kills the first that reports after.
type death struct{ role, word, after string }

var deaths = map[fault]death{
	producerDies:   {role: "producer", word: tellDie},
	producerKilled: {role: "producer", after: "wrote"},
	relayDies:      {role: "relay", word: tellDie},
	relayKilled:    {role: "relay", after: "settled"},
	receiverDies:   {role: "service", word: tellDieStoring},
	handlerDies:    {role: "service", word: tellDieHandling},
	serviceDies:    {role: "service", word: tellDie},
	consumerKilled: {role: "service", after: "applied"},
}

// strike injects a fault while messages are under way. A killed relay or service stays away until the
// other instance has done all the work.
func (f *flow) strike(b blow) bool {
	f.Helper()
	began, half := time.Now(), len(b.items)/2
	first := f.send(b.items[:half])
	if !f.await(func() bool { return f.someSeen(first) }) {
		return false
	}
	struck := f.aim(b.fault)
	second := f.send(b.items[half:])
	if !struck() {
		f.Logf("the fault had no effect: %s", b.fault)
		return false
	}
	defer f.keep(instances)
	return f.awaitHandled(string(b.fault), began, append(first, second...))
}

// aim prepares a fault. The result waits until it has struck, and reports whether it has.
func (f *flow) aim(what fault) (struck func() bool) {
	f.Helper()
	if what == brokerKilled {
		f.must(f.server.Kill(f.Context()))
		f.kills++
		felt := f.watchErrors()
		return func() bool {
			defer func() { f.must(f.server.Start(f.Context())) }()
			return f.await(felt)
		}
	}
	f.keep(instances)
	d := deaths[what]
	targets, before := *f.parts[d.role], make(map[*part]int)
	for _, c := range targets {
		if before[c] = c.count(d.after); d.word != "" {
			c.order(d.word)
		}
	}
	return func() bool {
		return f.await(func() bool {
			for _, c := range targets {
				if c.count(d.after) > before[c] {
					c.Kill()
				}
				if c.Ended() {
					for _, other := range targets {
						other.order(tellLive)
					}
					return true
				}
			}
			return false
		})
	}
}
