package conformance

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/child"
	"github.com/outbox-suite/outbox/internal/harness/proxy"
	"github.com/outbox-suite/outbox/internal/harness/scenario"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/relay"
)

// DefaultSoak is the duration of a soak that is requested explicitly. ShortSoak is the duration of
// the soak that runs as part of the suite.
const (
	DefaultSoak = 30 * time.Minute
	ShortSoak   = 20 * time.Second
)

var everythingAtOnce = Scenario{
	Name: "Soak/EverythingAtOnce",
	Promise: "every promise holds under rollbacks, late commits, delays, replays, dying relays, broken connections, " +
		"broker failures and all other faults the target offers",
	Soak:      true,
	exclusive: true, // it may restart the server
	run: func(t *trial) {
		s := &soak{trial: t, faults: make(map[string]int), replayed: make(map[uuid.UUID]bool)}
		length := cmp.Or(t.target.Soak, ShortSoak)
		if t.target.Network != nil {
			s.proxy = t.newProxy()
		}
		t.broker.when(anyMessage, s.flaky())

		var producers sync.WaitGroup
		ctx, stop := context.WithCancel(t.ctx)
		defer stop()
		t.onStop(func() { stop(); producers.Wait() })
		for i := range 6 {
			// Every second producer shares the relays' proxy, so that its connections are cut too.
			db := t.as(&t.tables, Producer)
			if i%2 == 0 {
				db = s.pool(Producer)
			}
			dice := scenario.Rand(t.target.Seed, fmt.Sprintf("soak producer %d", i))
			producers.Go(func() { s.producer(ctx, i, db, dice) })
		}
		for range 2 {
			s.inProcess = append(s.inProcess, s.newRelay())
			if t.target.Source != "" {
				s.children = append(s.children, s.newChild())
			}
		}

		// On a slow machine, the start can take longer than a short soak, and a turn can take longer than a
		// short lease. So let a relay with long leases publish something before the soak's time starts.
		steady := t.start()
		t.await("the first commit and publish", func() bool { return s.fates[committed].Load() > 0 && t.broker.count() > 0 })
		steady.stop()
		began, events := time.Now(), s.events()
		defer time.AfterFunc(length, stop).Stop()
		for ctx.Err() == nil {
			e := events[t.rand.IntN(len(events))]
			t.do("was at %s, %v after the beginning", e.name, time.Since(began).Round(time.Second))
			e.happen()
			s.faults[e.name]++
			t.progress("%v of %v: %d published, %d faults", time.Since(began).Round(time.Second), length, t.broker.count(), s.count())
			s.sleep(50*time.Millisecond, 600*time.Millisecond)
		}
		producers.Wait()

		// Stop the faults. The outbox must now drain.
		s.calm.Store(true)
		s.outage.Store(false)
		s.requeueUntilEmpty()
		t.note("in %v: %d transactions committed, %d rolled back or refused, %d in doubt; %d publishes accepted; seed %d",
			length, s.fates[committed].Load(), s.fates[rolledBack].Load(), s.fates[inDoubt].Load(), t.broker.count(), t.target.Seed)
		for _, o := range t.target.unmet(Children, Pausing, Networked, Restart, Crash) {
			if !o.cannotApply {
				o.why = "it ran without " + o.lacks.missed()
			}
			t.omit(o)
		}
		var happened []string
		for _, name := range slices.Sorted(maps.Keys(s.faults)) {
			happened = append(happened, fmt.Sprintf("%s %d times", name, s.faults[name]))
		}
		t.note("%s", strings.Join(happened, ", "))
		t.finish()
	},
}

// soak is the state of one run.
type soak struct {
	*trial
	proxy *proxy.Proxy // nil without a network
	// While outage is set, the broker rejects everything. While calm is set, it accepts everything.
	outage, calm atomic.Bool
	// fates counts the producers' transactions by fate; faults counts injected faults.
	fates  [3]atomic.Int64
	faults map[string]int
	// inProcess holds the relays in this process. children holds the relays in child processes.
	inProcess []*process
	children  []*childProcess
	replayed  map[uuid.UUID]bool
}

func (s *soak) count() (n int) {
	for _, times := range s.faults {
		n += times
	}
	return n
}

// pool returns a pool that goes through the proxy, if there is one.
func (s *soak) pool(role Role) *sql.DB {
	if s.proxy == nil {
		return s.as(&s.tables, role)
	}
	db, err := s.target.Network.Open(s.ctx, s.proxy.Addr())
	s.must(err, "open through the proxy")
	return s.adopt(db)
}

// newRelay starts a relay and waits until it polls.
func (s *soak) newRelay() *process {
	p := s.startWith(relayWith{db: s.pool(Relay), config: tightLimits})
	p.awaitPoll()
	return p
}

// newChild is newRelay in a process of its own.
func (s *soak) newChild() *childProcess {
	with := childWith{config: tightLimits}
	if s.proxy != nil && s.target.Network.Source != nil {
		with.source = s.target.Network.Source(s.proxy.Addr())
	}
	c := s.spawn(with)
	s.await("a relay in a process of its own to poll", func() bool { return closed(c.gone) || c.saw("Polled") > 0 })
	return c
}

// tightLimits sets few attempts and short timeouts, so that some messages become dead and faults
// make relays lose leases.
func tightLimits(c *relay.Config) {
	c.MaxAttempts, c.Lease, c.PublishTimeout, c.Grace = 3, leaseTime, 5*time.Second, 2*time.Second
}

// sleep waits for a random time.
func (s *soak) sleep(least, most time.Duration) {
	backoff.Sleep(s.ctx, least+time.Duration(s.rand.Int64N(int64(most-least))))
}

// event is one thing that goes wrong, or that an operator does.
type event struct {
	name   string
	happen func()
}

// events returns the events the target supports. Frequent ones appear more than once.
func (s *soak) events() []event {
	all := []event{
		{"relay replaced", s.replaceRelay},
		{"relay crashed in its process", s.crashRelay},
		{"broker outage", s.brokerOutage},
		{"dead messages requeued", s.requeueSome},
		{"messages replayed", s.replaySome},
		{"purge", s.purgeSome},
	}
	if len(s.children) > 0 {
		all = append(all, event{"process killed", s.killChild}, event{"process killed", s.killChild})
		if child.CanPause {
			all = append(all, event{"process paused", s.pauseChild}, event{"process paused", s.pauseChild})
		}
	}
	if s.proxy != nil {
		all = append(
			all,
			event{"connections cut", func() { s.proxy.Cut() }},
			event{"connections cut", func() { s.proxy.Cut() }},
			event{"connection cut in the middle", func() {
				s.proxy.CutAt(1+s.rand.IntN(8), s.rand.IntN(2) == 0)
				s.sleep(50*time.Millisecond, 300*time.Millisecond)
				s.proxy.CutAt(0, false) // a pending cut could hit the start of the next relay
			}},
			event{"connections half closed", s.proxy.HalfClose},
			event{"network silent", func() { s.proxy.Silence(true); s.sleep(100*time.Millisecond, 2*leaseTime); s.proxy.Silence(false) }},
			event{"network slow", func() {
				s.proxy.Delay(20 * time.Millisecond)
				s.sleep(200*time.Millisecond, time.Second)
				s.proxy.Delay(0)
			}},
		)
	}
	if s.target.Start != nil && s.target.Stop != nil {
		all = append(all, event{"server restarted", func() { s.restart(s.target.Stop) }})
	}
	if s.target.Start != nil && s.target.Kill != nil {
		all = append(all, event{"server crashed", func() { s.restart(s.target.Kill) }})
	}
	return all
}

func (s *soak) replaceRelay() {
	i := s.rand.IntN(len(s.inProcess))
	s.inProcess[i].stop()
	s.inProcess[i] = s.newRelay()
}

func (s *soak) crashRelay() {
	i := s.rand.IntN(len(s.inProcess))
	s.inProcess[i].kill()
	s.inProcess[i] = s.newRelay()
}

func (s *soak) killChild() {
	i := s.rand.IntN(len(s.children))
	s.children[i].kill()
	s.children[i] = s.newChild()
}

// pauseChild stops a process for a time that may be longer than its lease.
func (s *soak) pauseChild() {
	c := s.children[s.rand.IntN(len(s.children))]
	c.freeze()
	s.sleep(50*time.Millisecond, 5*leaseTime/2)
	c.proceed()
}

func (s *soak) brokerOutage() {
	s.outage.Store(true)
	s.sleep(100*time.Millisecond, 3*leaseTime/2)
	s.outage.Store(false)
}

// operate runs an operator's call. It bypasses the proxy and never runs during an outage, so any
// error except a lock timeout is a failure.
func (s *soak) operate(doing string, call func() error) {
	if err := call(); err != nil && classOf(s.target.Dialect, err) != dialect.Conflict {
		s.must(err, "%s", doing)
	}
}

func (s *soak) requeueSome() {
	s.operate("requeue", func() error {
		_, err := s.operator.Requeue(s.ctx, outbox.Filter{States: []string{dialect.Dead}}, 1+s.rand.IntN(20))
		return err
	})
}

// replaySome replays some recent messages, each at most once, because two pending
// replays of a message merge into one.
func (s *soak) replaySome() {
	took, _ := s.broker.history()
	var ids []uuid.UUID
	for _, a := range took[max(0, len(took)-500):] {
		if len(ids) < 10 && !s.replayed[a.id] && s.rand.IntN(20) == 0 {
			s.replayed[a.id] = true
			ids = append(ids, a.id)
		}
	}
	if len(ids) > 0 {
		s.operate("replay", func() error {
			_, err := s.operator.ReplayWith(s.ctx, outbox.Filter{IDs: ids}, outbox.ReplayOptions{Reorder: true})
			return err
		})
	}
}

func (s *soak) purgeSome() {
	s.operate("purge", func() error {
		_, err := s.operator.Purge(s.ctx, 10*time.Second, 0)
		return err
	})
}

// requeueUntilEmpty requeues dead messages until the outbox is empty.
func (s *soak) requeueUntilEmpty() {
	before, helped := s.overruns(), false
	s.await("the tables to be empty, with dead messages requeued", func() bool {
		if !helped && s.overruns() > before+s.tables.Lanes {
			helped = true
			s.note("the server is too slow for leases of %v, so a relay with long ones helped at the end", leaseTime)
			s.start()
		}
		s.requeueSome()
		st, resting := s.statsAtRest()
		return resting && st.Held+st.Dead == 0
	})
}

// overruns counts how often the in-process relays lost a lease or ran out of time in a statement.
func (s *soak) overruns() (n int) {
	for _, e := range eventsOf[relay.Event](s.inProcess...) {
		if _, lost := e.(relay.LeaseLost); lost || errors.Is(troubleOf(e), context.DeadlineExceeded) {
			n++
		}
	}
	return n
}

// flaky returns a reaction that fails in every possible way until calm is set.
func (s *soak) flaky() reaction {
	roll := s.dice("soak broker")
	return func(c *call) error {
		switch {
		case s.calm.Load():
			return acceptIt(c)
		case s.outage.Load():
			return relay.Unavailable(errors.New("broker: away"))
		case poisonous(c.message.ID) && s.broker.tried(c.message.ID) <= 2:
			return relay.Permanent(errors.New("broker: never this one"))
		}
		switch n := roll(1000); {
		case n < 20:
			return errors.New("broker: not now")
		case n < 30:
			return loseAnswer(c)
		case n < 32:
			if !backoff.Sleep(c.ctx, time.Duration(roll(300))*time.Millisecond) {
				return context.Cause(c.ctx)
			}
		}
		return acceptIt(c)
	}
}

// poisonous reports true for one message in two hundred.
func poisonous(id uuid.UUID) bool {
	h := fnv.New32a()
	_, _ = h.Write(id[:])
	return h.Sum32()%200 == 0
}

// producer writes transactions until ctx ends. It has its own keys, so each key's
// commits are sequential.
func (s *soak) producer(ctx context.Context, number int, db *sql.DB, dice *rand.Rand) {
	box := s.newBox(db, s.target.Dialect)
	var generation [8]int
	for ctx.Err() == nil {
		var used []int
		messages := make([]outbox.Message, 1+dice.IntN(8))
		for i := range messages {
			switch dice.IntN(20) {
			case 0: // without a key
				messages[i] = s.messageFrom(dice, "")
			case 1: // delayed, with its own key, since it joins the order only when due
				messages[i] = s.messageFrom(dice, "delayed-"+s.newID(dice).String())
				messages[i].Delay = time.Duration(dice.IntN(2000)) * time.Millisecond
			default:
				k := dice.IntN(len(generation))
				used = append(used, k)
				messages[i] = s.messageFrom(dice, fmt.Sprintf("key-%d-%d-%d", number, k, generation[k]))
			}
		}
		fates := s.transaction(ctx, box, dice, messages)
		s.fates[fates].Add(1)
		s.record(fates, messages...)
		delay := time.Duration(1+dice.IntN(20)) * time.Millisecond
		switch fates {
		case committed:
			s.box.Wake() //nolint:contextcheck // the signal outlives the call
		case inDoubt:
			// The server may still commit the transaction, so stop using its keys.
			for _, k := range used {
				generation[k]++
			}
			delay = 50 * time.Millisecond
		case rolledBack, withdrawn:
		}
		backoff.Sleep(ctx, delay)
	}
}

// transaction runs one business transaction. One in ten is rolled back, and one in ten commits
// late. If ctx ends meanwhile, the transaction still finishes.
//
//nolint:contextcheck // the transaction's context is the scenario's
func (s *soak) transaction(ctx context.Context, box *outbox.Outbox, dice *rand.Rand, messages []outbox.Message) fate {
	rollBack, late := dice.IntN(10) == 0, time.Duration(0)
	if dice.IntN(10) == 0 {
		late = time.Duration(dice.IntN(400)) * time.Millisecond
	}
	tx, err := box.DB().BeginTx(s.ctx, nil)
	if err != nil {
		return rolledBack
	}
	defer tx.Rollback() // after a commit it does nothing
	if _, err := box.Enqueue(s.ctx, tx, messages...); err != nil {
		return rolledBack
	}
	backoff.Sleep(ctx, late)
	if rollBack {
		return rolledBack
	}
	if err := tx.Commit(); err != nil {
		return inDoubt
	}
	return committed
}
