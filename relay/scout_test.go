package relay_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/relay"
)

// service is like a consumer with a handler for each type.
type service struct {
	*broker
	calls    int // each handler's Concurrency
	identity *handling.Consumer
	rules    sync.Map
}

// newService returns a service whose handlers take about the given times, or else 2 ms. Those of type "retried" fail once.
func newService(took map[string]time.Duration) *service {
	return &service{broker: &broker{answer: func(_ context.Context, m relay.Message) error {
		d := max(took[m.Type], 2*time.Millisecond)
		time.Sleep(d + time.Duration(m.Seq%10)*d/40)
		if m.Type == "retried" && m.Attempt == 1 {
			return errors.New("not now")
		}
		return nil
	}}}
}

// Outbox makes it look like a consumer.
func (*service) Outbox() *outbox.Outbox { return nil }

func (s *service) Classify(_, messageType string) relay.Class {
	rules, _ := s.rules.LoadOrStore(messageType, &handling.Rules{Consumer: s.identity, Registered: messageType != "unknown", Calls: s.calls})
	return relay.Class{Name: messageType, CountsTimeouts: true, Rules: rules.(*handling.Rules)}
}

// skewed returns n messages of five types.
func skewed(n, keys int) []outbox.Message {
	const types = "aaaaaaaaaaaaaaaaaaaaaaaabbbbbbbbccccddde"
	dice := rand.New(rand.NewPCG(1, 2))
	messages := overKeys(n, keys)
	for i := range messages {
		messages[i].Type = string(types[dice.IntN(len(types))])
	}
	return messages
}

// Other types pass a backlog, however quick its handler is. So do their retries.
func TestBacklogDelaysNoOtherType(t *testing.T) {
	level.Long(t, "measures the pace under a large load")
	for _, took := range []time.Duration{40 * time.Millisecond, 150 * time.Millisecond, 400 * time.Millisecond} {
		t.Run(took.String(), func(t *testing.T) {
			listed(t, 2, func(t *testing.T, m *memory, o *outbox.Outbox) {
				m.enqueue(t, o, typed("bulk", 6000)...)
				s := newService(map[string]time.Duration{"bulk": took})
				defer run(t, o, s, sixteen)()
				for lane := range m.Lanes { // a lane's first message waits longer, and trickle's random keys may miss a lane
					m.enqueue(t, o, outbox.Message{Key: keyIn(lane, len(m.Lanes), 0), Topic: "well"})
				}
				trickle(t, m, o, s.broker, 8, 0, 3*time.Second)
				trickle(t, m, o, s.broker, 8, 100*time.Millisecond, 500*time.Millisecond)
				ids := m.enqueue(t, o, typed("retried", 4)...)
				time.Sleep(3 * time.Second)
				for _, id := range ids {
					if n := len(s.times(id)); n != 2 {
						t.Errorf("a message that fails once has had %d tries, want 2", n)
					}
				}
			})
		})
	}
}

// A quick type also passes if its messages are spread over the backlog.
func TestQuickTypePassesFromWithinBacklog(t *testing.T) {
	level.Large(t)
	for _, every := range []int{2, 100} {
		listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
			messages := typed("bulk", 3000)
			for i := 0; i < len(messages); i += every {
				messages[i].Type = "test"
			}
			m.enqueue(t, o, messages...)
			s := newService(map[string]time.Duration{"bulk": 150 * time.Millisecond})
			defer run(t, o, s, sixteen)()
			trickle(t, m, o, s.broker, 1, 0, 4*time.Second)
		})
	}
}

func TestTypePassesHandlersAtTheirConcurrency(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		messages := typed("a", 1500)
		for i := 0; i < len(messages); i += 2 {
			messages[i].Type = "b"
		}
		m.enqueue(t, o, messages...)
		s := newService(map[string]time.Duration{"a": 100 * time.Millisecond, "b": 100 * time.Millisecond})
		s.calls = 1
		defer run(t, o, s, sixteen)()
		trickle(t, m, o, s.broker, 1, 0, 6*time.Second)
	})
}

// A backlog stays ready unless a message could pass it.
func TestBacklogIsNotParkedInVain(t *testing.T) {
	level.Long(t, "counts the cost of a large load")
	for name, last := range map[string]outbox.Message{
		"its own type":    {Type: "bulk"},
		"one of its keys": {Type: "other", Key: typed("bulk", 2000)[1999].Key},
		"no handler":      {Type: "unknown"},
	} {
		for _, took := range []time.Duration{100 * time.Millisecond, time.Second} {
			listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
				m.enqueue(t, o, append(typed("bulk", 2000), last)...)
				stop := run(t, o, newService(map[string]time.Duration{"bulk": took}), sixteen)
				time.Sleep(5 * time.Second)
				if stop(); m.Parkings > 0 {
					t.Errorf("%s, at %v: %d messages were parked, want none", name, took, m.Parkings)
				}
			})
		}
	}
}

// A mixed backlog takes few reads and settles. One instance parks none of it. Another may park what the
// first has left of a window, since that is all of one type.
func TestMixedBacklogCostsLittle(t *testing.T) {
	level.Large(t)
	lanes := level.Size(8, 4)
	n := 1500 * lanes
	for _, c := range []struct {
		relays, keys   int
		took           time.Duration
		reads, queries float64 // the most for each message
	}{
		{1, n / 12, 10 * time.Millisecond, 1.6, 0.025},
		{2, n, 30 * time.Millisecond, 2.5, 0.04},
		{1, n, 150 * time.Millisecond, 9, 0.3}, // a turn ends long before its window is handled
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			if c.relays > 1 || c.keys == n {
				level.Long(t, "counts the cost of thousands of messages, which are read several times")
			}
			listed(t, lanes, func(t *testing.T, m *memory, o *outbox.Outbox) {
				m.enqueue(t, o, skewed(n, c.keys)...)
				var queries atomic.Int64
				m.Around = func(_ context.Context, op string, _ int, do func() error) error {
					if op == "ready" || op == "round" || strings.HasPrefix(op, "settle") {
						queries.Add(1)
					}
					time.Sleep(5 * time.Millisecond)
					return do()
				}
				s := newService(map[string]time.Duration{"a": c.took, "b": c.took, "c": c.took, "d": c.took, "e": c.took})
				for range c.relays {
					defer run(t, o, s, sixteen)()
				}
				began := time.Now()
				for len(s.got()) < n && time.Since(began) < 5*time.Minute {
					time.Sleep(250 * time.Millisecond)
				}
				m.Mu.Lock()
				defer m.Mu.Unlock()
				if most := (c.relays - 1) * n / 10; len(s.got()) != n || m.Parkings > most {
					t.Errorf("%d of %d messages were handled and %d parked, want all and at most %d", len(s.got()), n, m.Parkings, most)
				}
				if float64(m.RowsRead) > c.reads*float64(n) || float64(queries.Load()) > c.queries*float64(n) {
					t.Errorf("%d messages took %d rows, and %d reads and settles", n, m.RowsRead, queries.Load())
				}
			})
		})
	}
}

// The search for other types' retries neither slows a parked backlog down nor reads it again and again.
func TestParkedBacklogDrainsAtFullRate(t *testing.T) {
	level.Long(t, "measures the pace of ten thousand messages")
	const n, took = 10000, 10 * time.Millisecond
	for _, lanes := range []int{1, 8} {
		listed(t, lanes, func(t *testing.T, m *memory, o *outbox.Outbox) {
			m.enqueue(t, o, append(typed("bulk", n), typed("other", 100)...)...)
			var reads atomic.Int64
			m.Around = func(_ context.Context, op string, _ int, do func() error) error {
				if op == "due" {
					reads.Add(1)
				}
				time.Sleep(20 * time.Millisecond)
				return do()
			}
			began := time.Now()
			drain(t, o, newService(map[string]time.Duration{"bulk": took}), sixteen)
			if took := time.Since(began); took > 13*time.Second || reads.Load() > n/50 || m.Parkings < n/2 {
				t.Errorf("%d lanes: %d parked messages took %v and %d reads; the handlers need 8 s", lanes, m.Parkings, took, reads.Load())
			}
		})
	}
}

// A database that stalls makes all handlers slow, so parking some types would help no other. If a type was
// quick before, the relay parks a window or two in each lane to learn that.
func TestStallParksLittleOfMixedBacklog(t *testing.T) {
	level.Long(t, "counts the cost of a large load")
	for from, most := range map[time.Duration]int{0: 0, time.Second: 2000} {
		listed(t, 2, func(t *testing.T, m *memory, o *outbox.Outbox) {
			m.enqueue(t, o, skewed(4000, 1000)...)
			stall := time.Now().Add(from)
			s := &service{broker: &broker{answer: func(context.Context, relay.Message) error {
				if since := time.Since(stall); since >= 0 && since < 8*time.Second {
					time.Sleep(400 * time.Millisecond)
				}
				time.Sleep(10 * time.Millisecond)
				return nil
			}}}
			if drain(t, o, s, sixteen); m.Parkings > most {
				t.Errorf("a stall after %v parked %d messages, want at most %d", from, m.Parkings, most)
			}
		})
	}
}

// Other types do not wait for their lane's turn, although a backlog is in more lanes than there are workers.
func TestBacklogLeavesNoLaneUnserved(t *testing.T) {
	level.Large(t)
	for _, c := range []struct{ instances, backlog int }{{1, 900}, {2, 1800}, {3, 4000}} {
		t.Run(fmt.Sprint(c.instances, " instances"), func(t *testing.T) {
			if c.instances > 1 {
				level.Long(t, "measures the pace of thousands of messages")
			}
			listed(t, 8, func(t *testing.T, m *memory, o *outbox.Outbox) {
				s := newService(map[string]time.Duration{"bulk": 200 * time.Millisecond})
				s.identity = &handling.Consumer{Name: "service", Receives: true}
				for range c.instances {
					defer run(t, o, s, sixteen)()
				}
				trickle(t, m, o, s.broker, 1, 0, 3*time.Second)
				m.enqueue(t, o, typed("bulk", c.backlog)...)
				o.Wake()
				stored := make(map[[16]byte]time.Time)
				for i := range 150 {
					time.Sleep(100 * time.Millisecond)
					stored[m.enqueue(t, o, outbox.Message{Key: fmt.Sprint(i)})[0]] = time.Now()
					o.WakeKeys(fmt.Sprint(i))
				}
				handled := len(s.got())
				time.Sleep(10 * time.Second)
				if p90 := s.waits(t, stored)[135]; p90 > 500*time.Millisecond || handled < 850*c.instances {
					t.Errorf("%+v: a tenth of the other messages waited over %v, and %d were handled in all", c, p90, handled)
				}
			})
		})
	}
}
