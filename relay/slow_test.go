package relay_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	engine "github.com/outbox-suite/outbox/internal/testing/memory"
	"github.com/outbox-suite/outbox/relay"
)

// slowOn returns an answer that takes five seconds for the given messages.
func slowOn(ids ...uuid.UUID) func(context.Context, relay.Message) error {
	return func(_ context.Context, msg relay.Message) error {
		if slices.Contains(ids, msg.ID) {
			time.Sleep(5 * time.Second)
		}
		return nil
	}
}

func TestSlowPublishDelaysOnlyItsKey(t *testing.T) {
	for name, c := range map[string]struct {
		lanes, run               int
		ordered, keyless, ignore bool
	}{
		"one message":             {lanes: 1, run: 1},
		"without a key":           {lanes: 1, run: 1, keyless: true},
		"more lanes than workers": {lanes: 16, run: 3},
		"many batches of the key": {lanes: 1, run: 1500},
		"engine ignores Except":   {lanes: 1, run: 300, ignore: true},
		"publisher keeps order":   {lanes: 3, run: 30, ordered: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				m := newMemory(c.lanes)
				m.Lax = c.ignore
				o := m.open(t)
				var slow []uuid.UUID
				runs := make(map[string][]uuid.UUID)
				for lane := range c.lanes {
					key := keyIn(lane, c.lanes, 0)
					if c.keyless {
						key = ""
					}
					runs[key] = m.enqueue(t, o, slices.Repeat([]outbox.Message{{Key: key}}, c.run)...)
					slow = append(slow, runs[key][0])
				}
				b := &broker{ordered: c.ordered, answer: slowOn(slow...)}
				defer run(t, o, b, relay.Config{Batch: 100})()
				time.Sleep(300 * time.Millisecond)
				for n := range 90 { // longer than two turns
					ids := m.enqueue(t, o, outbox.Message{Key: keyIn(n%c.lanes, c.lanes, 1)})
					o.Wake()
					time.Sleep(47 * time.Millisecond)
					b.wantAccepted(t, ids...)
				}
				if n := len(b.got()); n != 90 {
					t.Errorf("%d messages were published beside the slow ones, want 90", n)
				}
				time.Sleep(time.Second)
				for key, ids := range runs {
					b.published(t, key, ids)
				}
			})
		})
	}
}

// Without a wake-up, a lane with a slow call still finds delayed messages and backlogs,
// and does not read more often than an idle relay polls.
func TestSlowLaneIsPolled(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		ops := countOps(m)
		m.enqueue(t, o, outbox.Message{Key: "slow"})
		b := hanging(func(key string) bool { return key == "slow" })
		defer run(t, o, b, relay.Config{Batch: 100, PublishTimeout: time.Hour, Grace: time.Millisecond})()
		time.Sleep(20 * time.Second)
		if got := ops.take(); got["ready"] > 30 || got["poll"] > 40 {
			t.Errorf("operations in 20 idle seconds: %v, want at most 30 reads and 40 polls", got)
		}
		ids := m.enqueue(t, o, append(keyed("a", 1000), outbox.Message{Delay: time.Second})...)
		time.Sleep(3 * time.Second)
		m.wantState(t, "done", ids...)
		if n := ops.take()["settle and archive"]; n > 15 {
			t.Errorf("%d settles for ten batches, want at most 15", n)
		}
	})
}

// With a publisher that keeps order, the rest of a batch does not wait for one slow call.
func TestOrderedBatchPassesSlowCall(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		ids := m.enqueue(t, o, keyed("a", 30)...)
		defer run(t, o, &broker{ordered: true, answer: slowOn(ids[0])}, relay.Config{PublishSize: 10})()
		time.Sleep(150 * time.Millisecond)
		m.wantState(t, "done", ids[10:]...)
	})
}

// One lane's slow calls to a publisher that keeps order leave calls for the other lanes.
func TestOrderedLaneLeavesCalls(t *testing.T) {
	inMemory(t, 2, func(t *testing.T, m *memory, o *outbox.Outbox) {
		var slow []uuid.UUID
		for n := range 8 {
			slow = append(slow, m.enqueue(t, o, outbox.Message{Key: keyIn(0, 2, n)})...)
		}
		defer run(t, o, &broker{ordered: true, answer: slowOn(slow...)}, relay.Config{Workers: 4, PublishSize: 1})()
		time.Sleep(time.Second)
		ids := m.enqueue(t, o, outbox.Message{Key: keyIn(1, 2, 0)})
		o.Wake()
		time.Sleep(50 * time.Millisecond)
		m.wantState(t, "done", ids...)
	})
}

// A message of a paused topic is not parked while an earlier message of its key is being
// published. Otherwise it would be published first after a crash.
func TestKeyIsSettledInOrder(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		b := &broker{ordered: true, answer: func(_ context.Context, msg relay.Message) error {
			if msg.Topic == "full" {
				return relay.Backpressure(errors.New("full"))
			}
			time.Sleep(5 * time.Second)
			return nil
		}}
		m.enqueue(t, o, outbox.Message{Topic: "full"})
		defer run(t, o, b, relay.Config{BreakerMin: time.Hour, BreakerMax: time.Hour})()
		time.Sleep(time.Second)
		ids := m.enqueue(t, o, outbox.Message{Key: "k"}, outbox.Message{Key: "k", Topic: "full"})
		time.Sleep(4 * time.Second)
		m.wantState(t, "ready", ids...)
		time.Sleep(4 * time.Second)
		m.wantState(t, dialect.Retry, ids[1])
	})
}

type serial struct{ *broker }

func (serial) OneByOne(string) bool { return true }

func TestSerialPublisherGetsSingleMessages(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		ids := m.enqueue(t, o, keyed("a", 200)...)
		defer run(t, o, serial{&broker{answer: slowOn(ids[0])}}, relay.Config{})()
		time.Sleep(150 * time.Millisecond)
		m.wantState(t, "done", ids[1:]...)
	})
}

// A few keys with many messages each are published concurrently, and their rows are not read over and over.
func TestFewKeysKeepTheirPace(t *testing.T) {
	level.Long(t, "measures the pace under a large load")
	for _, latency := range []time.Duration{time.Millisecond, 8 * time.Millisecond, 50 * time.Millisecond} {
		bubble.Test(t, func(t *testing.T) {
			const keys, each = 10, 300
			m := newMemory(1)
			o := m.open(t)
			for range each {
				m.enqueue(t, o, keyed("a", keys)...)
			}
			began := time.Now()
			drain(t, o, &broker{answer: func(_ context.Context, msg relay.Message) error {
				time.Sleep(latency/2 + time.Duration(rand.New(rand.NewPCG(uint64(msg.Seq), 1)).Int64N(int64(latency))))
				return nil
			}}, relay.Config{})
			took, reads := float64(time.Since(began))/float64(each*latency), float64(m.RowsRead)/(keys*each)
			t.Logf("at %v: %.2f times the ideal duration, %.1f reads per row", latency, took, reads)
			if took > 1.5 || reads > 4 {
				t.Error("the drain is too slow or reads too much, want at most 1.5 times the ideal duration and 4 reads per row")
			}
		})
	}
}

// Each key stays in order under random slow calls, failures, paused topics and stolen leases.
// Calls and unsettled messages stay within their bounds.
func TestWindowUnderFaults(t *testing.T) {
	for round := range 12 {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { windowUnderFaults(t, level.Rand(t), round%2 == 0, round%3 == 0) })
		})
	}
}

func windowUnderFaults(t *testing.T, rng *rand.Rand, ordered, thefts bool) {
	m := newMemory(4)
	m.Lax, m.Full = rng.IntN(3) == 0, rng.IntN(2) == 0
	m.OnHorizon = func() dialect.Horizon { return dialect.Horizon{Newest: m.Seq, Begun: 1, Running: 1, Sure: true} }
	o := m.open(t)
	cfg := relay.Config{
		Workers: 1 + rng.IntN(3), Batch: 1 + rng.IntN(40), PublishConcurrency: 1 + rng.IntN(6), PublishSize: 1 + rng.IntN(5),
		Turn: 200 * time.Millisecond, MaxAttempts: 100, RetryMax: time.Second, BreakerMax: time.Second,
	}
	const total = 300
	last := make(map[string]int64)
	for range total {
		key := fmt.Sprint(rng.IntN(1 + rng.IntN(40)))
		last[key]++
		m.enqueue(t, o, outbox.Message{Topic: fmt.Sprint("topic", rng.IntN(2)), Key: key, Revision: last[key]})
	}
	mostCalls := cfg.Workers
	if !ordered {
		mostCalls *= cfg.PublishConcurrency
	}
	var mu sync.Mutex
	busy, seen, accepted := make(map[string]bool), make(map[string]int64), 0
	m.After = func(string) { time.Sleep(3 * time.Millisecond) }
	b := &broker{ordered: ordered, answer: func(_ context.Context, msg relay.Message) error {
		mu.Lock()
		defer mu.Unlock()
		if busy[msg.Key] || len(busy) == mostCalls || msg.Revision > seen[msg.Key]+1 {
			t.Errorf("key %s: revision %d after %d, beside calls for %v; want order, one call per key, and no more calls than allowed", msg.Key, msg.Revision, seen[msg.Key], busy)
		}
		busy[msg.Key] = true
		defer delete(busy, msg.Key)
		pause := []time.Duration{0, 0, 1, 2, 5, 30, 150}[rng.IntN(7)] * time.Millisecond
		mu.Unlock()
		time.Sleep(pause)
		mu.Lock()
		m.Mu.Lock()
		defer m.Mu.Unlock()
		switch rng.IntN(40) {
		case 0:
			return errors.New("not now")
		case 1:
			return relay.Backpressure(errors.New("full"))
		case 2, 3:
			if thefts {
				m.Lanes[msg.Lane] = engine.Lane{Epoch: m.Lanes[msg.Lane].Epoch + 1}
				return errors.New("cut off")
			}
		}
		seen[msg.Key] = max(seen[msg.Key], msg.Revision)
		if accepted++; !thefts && (accepted > total || accepted-len(m.DoneRows) > cfg.Workers*cfg.Batch) {
			t.Errorf("%d messages are accepted and %d settled, want no duplicates and at most a batch per worker unsettled", accepted, len(m.DoneRows))
		}
		return nil
	}}
	drainDelayed(t, m, o, b, cfg)
	for key, n := range last {
		if seen[key] != n {
			t.Errorf("key %s: %d of %d published", key, seen[key], n)
		}
	}
}

// All lanes count toward the bound on duplicates.
func TestUnsettledMessagesAreBounded(t *testing.T) {
	inMemory(t, 16, func(t *testing.T, m *memory, o *outbox.Outbox) {
		b := &broker{}
		m.delay("settle and archive", time.Second)
		for n := range 64 {
			m.enqueue(t, o, outbox.Message{Key: keyIn(n%16, 16, 0)})
		}
		defer run(t, o, b, relay.Config{Workers: 2, Batch: 20})()
		time.Sleep(500 * time.Millisecond)
		if n := len(b.got()); n < 20 || n > 40 {
			t.Errorf("%d messages are unsettled, want at most one batch per worker: 40", n)
		}
	})
}

// slowRuns enqueues a long run of a slow key in each of the first n lanes.
func slowRuns(t *testing.T, m *memory, o *outbox.Outbox, n int) *broker {
	t.Helper()
	for lane := range n {
		m.enqueue(t, o, slices.Repeat([]outbox.Message{{Topic: "slow", Key: keyIn(lane, len(m.Lanes), 0)}}, 200)...)
	}
	return &broker{answer: slowTopic(5 * time.Second)}
}

func TestFailedReadWaitsForOneCall(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m, began := newMemory(1), time.Now()
		m.Unreadable = func(int) bool { return time.Since(began) > time.Second && time.Since(began) < 3*time.Second }
		o := m.open(t)
		defer run(t, o, slowRuns(t, m, o, 1), relay.Config{})()
		time.Sleep(4 * time.Second)
		ids := m.enqueue(t, o, outbox.Message{Key: "other"})
		time.Sleep(3 * time.Second)
		m.wantState(t, "done", ids...)
	})
}

func TestSlowLanesLeaveBudget(t *testing.T) {
	inMemory(t, 8, func(t *testing.T, m *memory, o *outbox.Outbox) {
		defer run(t, o, slowRuns(t, m, o, 7), relay.Config{Workers: 1})()
		time.Sleep(time.Second)
		ids := m.enqueue(t, o, outbox.Message{Key: keyIn(7, 8, 0)})
		o.Wake()
		time.Sleep(150 * time.Millisecond)
		m.wantState(t, "done", ids...)
	})
}

// An overloaded relay shares its lanes, even if each of them always has a call under way.
func TestOverloadedRelayShedsSlowLanes(t *testing.T) {
	inMemory(t, 4, func(t *testing.T, m *memory, o *outbox.Outbox) {
		answer := func(_ context.Context, msg relay.Message) error {
			time.Sleep(time.Duration(300+msg.Seq*37%400) * time.Millisecond)
			return nil
		}
		cfg, second := relay.Config{Workers: 1, PublishConcurrency: 8, PollMax: 100 * time.Millisecond, Batch: 4000}, &broker{answer: answer}
		put := func(from, to int) {
			for n := from; n < to; n++ {
				m.enqueue(t, o, slices.Repeat([]outbox.Message{{Key: keyIn(n%4, 4, n/4)}}, 60)...)
			}
		}
		put(0, 4)
		defer run(t, o, &broker{answer: answer}, cfg)()
		time.Sleep(2 * time.Second)
		put(4, 16)
		cfg.PollMax = 30 * time.Millisecond
		defer run(t, o, second, cfg)()
		time.Sleep(15 * time.Second)
		if n := len(second.got()); n < 50 {
			t.Errorf("the second relay published %d messages, want at least 50", n)
		}
	})
}
