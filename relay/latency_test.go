package relay_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/relay"
)

// Under steady traffic, a relay with default settings and no wake-ups publishes a message at about its next
// poll. That holds although one read can fill all publish calls for a moment. It buys that latency with no
// more than one poll per PollMin.
func TestSteadyTrafficWaitsOnePoll(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		rate, lanes int
		query       time.Duration // how long the database takes
		median, p99 time.Duration
	}{
		{50, 8, ms / 3, 25 * ms, 200 * ms}, // the pause doubles in the gaps
		{500, 8, ms / 3, 25 * ms, 40 * ms},
		{500, 64, ms / 3, 25 * ms, 40 * ms},
		{500, 8, 6 * ms, 30 * ms, 60 * ms}, // a distant server
	} {
		for _, ordered := range []bool{true, false} {
			for _, rounds := range []bool{true, false} {
				t.Run(fmt.Sprintf("rate=%d,lanes=%d,query=%v,ordered=%v,rounds=%v", c.rate, c.lanes, c.query, ordered, rounds), func(t *testing.T) {
					level.LongUnless(t, ordered && rounds)
					bubble.Test(t, func(t *testing.T) {
						m := newMemory(c.lanes)
						m.Full = rounds
						m.delay("", c.query)
						ops := countOps(m)
						waits, took := steadyWaits(t, m, &broker{ordered: ordered, answer: taking(100 * time.Microsecond)}, c.rate)
						if median, p99 := waits[len(waits)/2], waits[len(waits)*99/100]; median > c.median || p99 > c.p99 {
							t.Errorf("messages waited %v in the median and %v at the 99th percentile, want at most %v and %v", median, p99, c.median, c.p99)
						}
						if got, most := ops.take()["poll"], int(took/(20*ms)); got > most {
							t.Errorf("the relay polled %d times in %v, want at most %d", got, took, most)
						}
					})
				})
			}
		}
	}
}

// Polls stay rare where they cannot help: beside a backlog for every worker, and on a slow server with nothing to do.
func TestUselessPollsAreRare(t *testing.T) {
	for name, c := range map[string]struct {
		backlog int
		query   time.Duration
	}{"backlog": {8000, 0}, "idle": {0, 25 * time.Millisecond}} {
		t.Run(name, func(t *testing.T) {
			inMemory(t, 8, func(t *testing.T, m *memory, o *outbox.Outbox) {
				if c.backlog > 0 {
					m.enqueue(t, o, keyed("orders", c.backlog)...)
				}
				m.delay("", c.query)
				ops := countOps(m)
				stop := run(t, o, &broker{ordered: true, answer: taking(time.Millisecond)}, relay.Config{Batch: 20, PollMax: 250 * time.Millisecond})
				time.Sleep(time.Second)
				if polls := ops.take()["poll"]; polls > 5 {
					t.Errorf("the relay polled %d times in a second, want at most 5", polls)
				}
				stop()
			})
		})
	}
}

// steadyWaits enqueues messages at random moments, and returns how long they waited for their
// publish, shortest first. It leaves out the first fifth.
func steadyWaits(t *testing.T, m *memory, b *broker, rate int) (waits []time.Duration, took time.Duration) {
	t.Helper()
	const seed = 1
	messages := level.Size(1500, 750)
	t.Logf("seed of the traffic: %d", seed)
	o, random, began := m.open(t), rand.New(rand.NewPCG(seed, 0)), time.Now()
	stop := run(t, o, b, relay.Config{})
	sent := make(map[uuid.UUID]time.Time)
	for n := range messages {
		time.Sleep(time.Duration(random.ExpFloat64() * float64(time.Second) / float64(rate)))
		at := time.Now()
		if id := m.enqueue(t, o, outbox.Message{Key: fmt.Sprint(random.IntN(1000))})[0]; n >= messages/5 {
			sent[id] = at
		}
	}
	time.Sleep(time.Second)
	stop()
	for id, at := range sent {
		times := b.times(id)
		if len(times) != 1 {
			t.Fatalf("a message was published %d times, want once", len(times))
		}
		waits = append(waits, times[0].Sub(at))
	}
	slices.Sort(waits)
	return waits, time.Since(began)
}
