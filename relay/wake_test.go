package relay_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/relay"
)

// send commits a message and wakes the relay with its key.
func (m *memory) send(t *testing.T, o *outbox.Outbox, key string) uuid.UUID {
	t.Helper()
	defer o.WakeKeys(key)
	return m.enqueue(t, o, outbox.Message{Key: key})[0]
}

func TestNamedLaneNeedsNoPoll(t *testing.T) {
	for _, rounds := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			m := newMemory(8)
			m.Full = rounds
			o, b, ops := m.open(t), &broker{}, countOps(m)
			defer run(t, o, b, relay.Config{})()
			for n := range 1000 {
				m.send(t, o, keyIn(n%8, 8, 0))
				if synctest.Wait(); b.count() != n+1 {
					t.Fatalf("got %d publishes right after the wake-up, want %d", len(b.got()), n+1)
				}
				time.Sleep(time.Millisecond)
			}
			got := ops.take()
			if got["poll"] > 100 || got["ready"]+got["round"] > 1400 || got["claim"] != 8 || got["settle and archive"] > 100 || rounds && got["settle and archive"] > 12 {
				t.Errorf("rounds=%v: 1,000 messages in a second cost %v, want 8 claims, and at most 100 polls, 1,400 reads and 100 settles (12 with rounds)", rounds, got)
			}
		})
	}
}

// The relay keeps a lane if a wake-up arrives after a read has already found its message.
func TestLateWakeKeepsLane(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newMemory(1)
		o, b, ops := m.open(t), &broker{}, countOps(m)
		defer run(t, o, b, relay.Config{})()
		m.send(t, o, "a")
		time.Sleep(time.Millisecond)
		o.WakeKeys("a")
		time.Sleep(time.Millisecond)
		m.send(t, o, "a")
		if synctest.Wait(); len(b.got()) != 2 || ops.take()["claim"] != 1 {
			t.Errorf("%d messages are published, want 2, with only one claim of the lane", len(b.got()))
		}
	})
}

func TestWakeDuringSettleIsNotLost(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newMemory(1)
		m.delay("settle and archive", 10*time.Millisecond)
		o, b := m.open(t), &broker{}
		defer run(t, o, b, relay.Config{PollMin: time.Second})()
		for n := range 5 {
			m.send(t, o, "a")
			if time.Sleep(9 * time.Millisecond); len(b.got()) != n+1 {
				t.Fatalf("got %d publishes, want %d", len(b.got()), n+1)
			}
		}
	})
}

// A round skips the messages of a key in flight. That key may be settled before the round ends.
func TestWakeBeforeSlowRoundIsNotLost(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newMemory(1)
		m.Full = true
		m.delay("round", 500*time.Millisecond)
		o := m.open(t)
		b := &broker{answer: taking(10 * time.Millisecond)}
		defer run(t, o, b, relay.Config{PollMin: time.Hour, PollMax: time.Hour})()
		synctest.Wait()
		first := m.send(t, o, "a")
		time.Sleep(5 * time.Millisecond)
		second := m.send(t, o, "a")
		time.Sleep(2 * time.Second)
		b.wantAccepted(t, first, second)
	})
}

func TestWakeDuringReleaseIsNotLost(t *testing.T) {
	for _, rounds := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			const idle = 5 * time.Second // a third of the lease; then the relay releases the lane
			m := newMemory(1)
			m.Full = rounds
			m.delay("release", time.Second)
			o, b := m.open(t), &broker{}
			defer run(t, o, b, relay.Config{Lease: 3 * idle, PollMin: time.Hour, PollMax: time.Hour})()
			synctest.Wait()
			first := m.send(t, o, "a")
			time.Sleep(idle + 500*time.Millisecond)
			second := m.send(t, o, "a")
			time.Sleep(time.Second)
			b.wantAccepted(t, first, second)
		})
	}
}

func TestNamedMessagePassesSlowCallAtOnce(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		b := &broker{answer: slowOn(m.send(t, o, "slow"))}
		defer run(t, o, b, relay.Config{})()
		time.Sleep(time.Second)
		for n := range 20 {
			m.send(t, o, "other")
			if synctest.Wait(); len(b.got()) != n+1 {
				t.Fatalf("got %d publishes right after the wake-up, want %d", len(b.got()), n+1)
			}
			time.Sleep(7 * time.Millisecond)
		}
	})
}

// Wake-ups for a slow key neither hold up other keys nor cause constant reads.
func TestNamedSlowKey(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newMemory(1)
		m.before(func(context.Context, string) { time.Sleep(2 * time.Millisecond) })
		o, ops := m.open(t), countOps(m)
		ids := m.enqueue(t, o, outbox.Message{Key: "slow"}, outbox.Message{Key: "slow too"}, outbox.Message{Key: "quick"})
		defer run(t, o, &broker{ordered: true, answer: slowOn(ids[:2]...)}, relay.Config{PublishSize: 1, Workers: 8})()
		for range 500 {
			time.Sleep(time.Millisecond)
			m.send(t, o, "slow")
		}
		m.wantState(t, "done", ids[2])
		if got := ops.take(); got["ready"] > 60 {
			t.Errorf("operations in half a second, with reads of 2 ms: %v, want at most 60 reads", got)
		}
	})
}

// Constant wake-ups leave room for work that only a poll finds.
func TestNamedLanesStarveNothing(t *testing.T) {
	for workers := 1; workers <= 2; workers++ {
		inMemory(t, 4, func(t *testing.T, m *memory, o *outbox.Outbox) {
			b := &broker{answer: taking(3 * time.Millisecond)}
			defer run(t, o, b, relay.Config{Workers: workers})()
			var ids []uuid.UUID
			for n := range 300 {
				if n == 100 {
					ids = m.enqueue(t, o, outbox.Message{Key: keyIn(3, 4, 0)}, outbox.Message{Key: keyIn(0, 4, 1), Delay: 50 * time.Millisecond})
				}
				for lane := range 3 {
					m.send(t, o, keyIn(lane, 4, n+2))
				}
				time.Sleep(2 * time.Millisecond)
			}
			m.wantState(t, "done", ids...)
		})
	}
}

// A delayed message is published even if its lane is busy at every poll.
func TestNamedLaneServesDueMessages(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.delay("settle and archive", 10*time.Millisecond)
		defer run(t, o, &broker{}, relay.Config{})()
		ids := m.enqueue(t, o, outbox.Message{Delay: 200 * time.Millisecond})
		for range 200 {
			m.send(t, o, "a")
			time.Sleep(2 * time.Millisecond)
		}
		m.wantState(t, "done", ids...)
	})
}

// A wake-up for one lane also brings the next poll forward, since its transaction may have written
// to another lane with plain SQL.
func TestNamedLaneHastensPoll(t *testing.T) {
	inMemory(t, 2, func(t *testing.T, m *memory, o *outbox.Outbox) {
		b := &broker{}
		defer run(t, o, b, relay.Config{})()
		m.send(t, o, keyIn(0, 2, 0))
		time.Sleep(600 * time.Millisecond) // polls are far apart by now
		ids := m.enqueue(t, o, outbox.Message{Key: keyIn(1, 2, 0)})
		m.send(t, o, keyIn(0, 2, 0))
		time.Sleep(26 * time.Millisecond)
		b.wantAccepted(t, ids...)
	})
}

func TestWakeUnknownLanes(t *testing.T) {
	inMemory(t, 2, func(t *testing.T, m *memory, o *outbox.Outbox) {
		r := newRelay(t, o, &broker{}, relay.Config{})
		var running sync.WaitGroup
		defer running.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		running.Go(func() { _ = r.Run(ctx) })
		for _, lanes := range [][]int{nil, {2}, {0, -1}} {
			time.Sleep(10 * time.Second)
			ids := m.enqueue(t, o, outbox.Message{Key: "a"})
			r.WakeLanes(lanes)
			synctest.Wait()
			m.wantState(t, "done", ids...)
		}
	})
}

// Keys stay in order when two relays get every wake-up and publishes are slow or fail.
func TestNamedLanesKeepOrder(t *testing.T) {
	seeds := level.Rand(t)
	for range 8 {
		bubble.Test(t, func(t *testing.T) {
			seed := seeds.Uint64()
			producer, answers := rand.New(rand.NewPCG(seed, 0)), rand.New(rand.NewPCG(seed, 1))
			m := newMemory(4)
			m.Full = producer.IntN(2) == 0
			m.After = func(string) { time.Sleep(time.Millisecond) }
			o := m.open(t)
			var mu sync.Mutex
			b := &broker{ordered: producer.IntN(2) == 0, answer: func(context.Context, relay.Message) error {
				mu.Lock()
				n := answers.IntN(50)
				mu.Unlock()
				switch n {
				case 0:
					return errors.New("not now")
				case 1:
					time.Sleep(200 * time.Millisecond)
				}
				return nil
			}}
			cfg := relay.Config{Workers: 1 + producer.IntN(3), Batch: 1 + producer.IntN(40), RetryMin: 10 * time.Millisecond}
			defer run(t, o, b, cfg)()
			defer run(t, o, b, cfg)()
			sent := make(map[string][]uuid.UUID)
			for range 300 {
				key := fmt.Sprint(producer.IntN(12))
				sent[key] = append(sent[key], m.send(t, o, key))
				time.Sleep(time.Duration(producer.IntN(8)) * time.Millisecond)
			}
			time.Sleep(10 * time.Second)
			for key, ids := range sent {
				b.published(t, key, ids)
			}
		})
	}
}
