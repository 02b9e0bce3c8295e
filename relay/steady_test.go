package relay_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/relay"
)

// A consumer with modest traffic takes few operations for each message, whichever instance has stored it.
func TestSteadyConsumerCostsLittle(t *testing.T) {
	level.Long(t, "counts the cost of a large load")
	const n = 1000
	for name, c := range map[string]struct {
		instances, receivers int
		operations           float64
		p99                  time.Duration
	}{
		"alone":         {1, 1, 1.4, 5 * time.Millisecond},
		"one receives":  {2, 1, 2, 250 * time.Millisecond},
		"both receive":  {2, 2, 2.7, 100 * time.Millisecond},
		"none is woken": {1, 0, 1.1, 100 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			listed(t, 8, func(t *testing.T, m *memory, o *outbox.Outbox) {
				var operations atomic.Int64
				m.Around = func(_ context.Context, _ string, _ int, do func() error) error {
					operations.Add(1)
					time.Sleep(time.Millisecond)
					return do()
				}
				s := newService(nil)
				s.identity = &handling.Consumer{Name: "service", Receives: true}
				m.enqueue(t, o, overKeys(400, 400)...) // the instances divide the lanes
				boxes := make([]*outbox.Outbox, c.instances)
				for i := range boxes {
					boxes[i] = m.open(t)
					defer run(t, boxes[i], s, sixteen)()
					time.Sleep(5 * time.Millisecond)
				}
				time.Sleep(200 * time.Millisecond)

				operations.Store(0)
				stored := make(map[[16]byte]time.Time)
				for i := range n {
					key := fmt.Sprint(i)
					stored[m.enqueue(t, o, outbox.Message{Key: key})[0]] = time.Now()
					if c.receivers > 0 {
						boxes[i%c.receivers].WakeKeys(key)
					}
					time.Sleep(20 * time.Millisecond)
				}
				each := float64(operations.Load()) / n
				time.Sleep(time.Second)
				waits := s.waits(t, stored)
				if p99 := waits[n*99/100]; each > c.operations || p99 > c.p99 {
					t.Errorf("a message took %.2f operations, and 1%% waited over %v; want at most %v and %v", each, p99, c.operations, c.p99)
				}
			})
		})
	}
}

// Rare polls must not add to each short delay of a key.
func TestShortRetriesStayShort(t *testing.T) {
	listed(t, 8, func(t *testing.T, m *memory, o *outbox.Outbox) {
		s := newService(nil)
		s.identity = &handling.Consumer{Name: "service", Receives: true}
		ids := m.enqueue(t, o, slices.Repeat([]outbox.Message{{Key: "hot", Type: "retried"}}, 40)...)
		defer run(t, o, s, relay.Config{RetryMin: 50 * time.Millisecond})()
		time.Sleep(40 * 150 * time.Millisecond)
		s.wantAccepted(t, ids...)
	})
}

// waits returns the sorted times from the storing of some messages to their only try.
func (s *service) waits(t *testing.T, stored map[[16]byte]time.Time) []time.Duration {
	t.Helper()
	var waits []time.Duration
	for id, at := range stored {
		if len(s.times(id)) != 1 {
			t.Fatalf("a message has had %d tries, want 1", len(s.times(id)))
		}
		waits = append(waits, s.times(id)[0].Sub(at))
	}
	slices.Sort(waits)
	return waits
}
