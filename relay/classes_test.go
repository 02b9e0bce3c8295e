package relay_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/relay"
)

// handlers is a publisher like a consumer with several handlers.
type handlers struct{ *broker }

func (handlers) OneByOne(string) bool { return true }

func (handlers) Classify(_, messageType string) relay.Class {
	return relay.Class{Name: messageType, CountsTimeouts: true}
}

// sixteen is a consumer's default number of calls.
var sixteen = relay.Config{PublishConcurrency: 4}

// typed returns n messages of a type in the topic that trickle uses, each with its own key.
func typed(messageType string, n int) []outbox.Message {
	messages := keyed(messageType, n)
	for i := range messages {
		messages[i].Topic, messages[i].Type = "well", messageType
	}
	return messages
}

// ofType gives the messages of a type to an answer, and accepts the others.
func ofType(messageType string, a answer) answer {
	return func(ctx context.Context, m relay.Message) error {
		if m.Type == messageType {
			return a(ctx, m)
		}
		return nil
	}
}

func hang(ctx context.Context, _ relay.Message) error {
	<-ctx.Done()
	return ctx.Err()
}

func always(err error) answer { return func(context.Context, relay.Message) error { return err } }

// gauge measures how many calls are under way.
type gauge struct {
	mu        sync.Mutex
	now, most int
}

func (g *gauge) of(a answer) answer {
	add := func(n int) {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.now += n
		g.most = max(g.most, g.now)
	}
	return func(ctx context.Context, m relay.Message) error {
		add(1)
		defer add(-1)
		return a(ctx, m)
	}
}

// take returns the most calls since the last take.
func (g *gauge) take() (most int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	most, g.most = g.most, g.now
	return most
}

// An error costs the same alone and beside successes of its class.
func TestErrorSaysWhatItCosts(t *testing.T) {
	level.Large(t)
	no := errors.New("no")
	for _, c := range []struct {
		name     string
		answer   answer
		handler  bool
		state    string
		attempts int
		reason   string
	}{
		{"permanent", always(relay.Permanent(no)), false, dialect.Dead, 1, "no"},
		{"plain", always(no), false, dialect.Dead, 3, "no"},
		{"unavailable", always(errAway), false, dialect.Retry, 0, "connection refused"},
		{"backpressure", always(relay.Backpressure(no)), false, dialect.Retry, 0, "no"},
		{"a broker's timeout", hang, false, dialect.Retry, 0, "publish timeout"},
		{"a handler's timeout", hang, true, dialect.Dead, 3, "the handler took longer than its timeout, 10s"},
		{"a handler's outage", always(errAway), true, dialect.Retry, 0, "connection refused"},
	} {
		for _, others := range []int{0, level.Size(300, 60)} {
			listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
				id := m.enqueue(t, o, outbox.Message{Topic: "well", Key: "bad"})[0]
				b := &broker{answer: func(ctx context.Context, msg relay.Message) error {
					if msg.ID == id {
						return c.answer(ctx, msg)
					}
					return nil
				}}
				var p relay.Publisher = serial{b}
				if c.handler {
					p = handlers{b}
				}
				defer run(t, o, p, relay.Config{MaxAttempts: 3, Grace: time.Millisecond})()
				trickle(t, m, o, b, others, time.Second, 1300*time.Millisecond)
				time.Sleep(15 * time.Minute)
				if state, row := m.State(id); state != c.state || row.Attempts != c.attempts || !strings.Contains(row.Reason, c.reason) {
					t.Errorf("%s beside %d successes: %s after %d attempts, with the reason %q; want %s, %d and %q",
						c.name, others, state, row.Attempts, row.Reason, c.state, c.attempts, c.reason)
				}
			})
		}
	}
}

// A type that is slow or fails delays no other type of its topic, however many of its messages are ahead.
func TestSickTypeDelaysNoOther(t *testing.T) {
	level.Long(t, "measures the pace under a large load")
	for name, a := range map[string]answer{
		"hangs": hang, "is slow": taking(5 * time.Second), "is unavailable": always(errAway),
		"asks for a pause": always(relay.Unavailable(relay.RetryAfter(errors.New("429"), time.Hour))),
		"fails slowly":     func(context.Context, relay.Message) error { time.Sleep(100 * time.Millisecond); return errAway },
	} {
		t.Run(name, func(t *testing.T) {
			listed(t, 2, func(t *testing.T, m *memory, o *outbox.Outbox) {
				m.enqueue(t, o, typed("sick", 1500)...)
				b, cfg := &broker{answer: ofType("sick", a)}, sixteen
				cfg.Batch = 200
				defer run(t, o, handlers{b}, cfg)()
				trickle(t, m, o, b, 1, 0, 3*time.Second)
				for i := range 30 {
					m.enqueue(t, o, outbox.Message{Topic: "well", Type: "sick", Key: fmt.Sprint(i)})
					trickle(t, m, o, b, 1, 0, 1300*time.Millisecond)
				}
			})
		})
	}
}

// The retries of a sick type neither hide those of another type nor are written again and again.
func TestRetryPassesSickType(t *testing.T) {
	level.Large(t)
	for name, a := range map[string]answer{"is slow": taking(5 * time.Second), "is unavailable": always(errAway)} {
		listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
			m.enqueue(t, o, typed("sick", 1000)...)
			b, cfg := &broker{}, sixteen
			b.answer = func(ctx context.Context, msg relay.Message) error {
				if msg.Type == "once" && msg.Attempt == 1 {
					return errors.New("not now")
				}
				return ofType("sick", a)(ctx, msg)
			}
			cfg.Batch = 100
			stop := run(t, o, handlers{b}, cfg)
			time.Sleep(2 * time.Minute)
			ids := m.enqueue(t, o, typed("once", 1)...)
			time.Sleep(5 * time.Second)
			b.wantAccepted(t, ids...)
			if stop(); m.Parkings > 1050 {
				t.Errorf("a type that %s: %d failures were stored for 1000 messages, want at most 1050", name, m.Parkings)
			}
		})
	}
}

// If an engine's reads cannot skip a paused topic, its retries are parked again, so that others come first.
func TestRetryPassesPausedTopicOnAnyEngine(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.Lax = true
		m.enqueue(t, o, keyed("sick", 200)...)
		b := &broker{answer: failingIf(errAway, func(msg relay.Message) bool { return msg.Topic == "sick" })}
		sick := b.answer
		b.answer = func(ctx context.Context, msg relay.Message) error {
			if msg.Topic == "once" && msg.Attempt == 1 {
				return errors.New("not now")
			}
			return sick(ctx, msg)
		}
		defer run(t, o, b, relay.Config{Batch: 20})()
		time.Sleep(time.Minute)
		ids := m.enqueue(t, o, keyed("once", 1)...)
		time.Sleep(10 * time.Second)
		b.wantAccepted(t, ids...)
	})
}

// Types that hang leave calls to the others, however many they are.
func TestManyHangingTypesLeaveCalls(t *testing.T) {
	level.Large(t)
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		for i := range 20 {
			m.enqueue(t, o, typed(fmt.Sprint("sick", i), 20)...)
		}
		b := hanging(func(key string) bool { return strings.HasPrefix(key, "sick") })
		defer run(t, o, handlers{b}, sixteen)()
		time.Sleep(time.Minute) // until each type has timed out, as a new message and as a retry
		trickle(t, m, o, b, 60, time.Second, 1300*time.Millisecond)
	})
}

// With one call, a type that hangs gets about half of the time, not half of the calls.
func TestOneCallIsSharedByTime(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.enqueue(t, o, typed("sick", 20)...)
		ids := m.enqueue(t, o, typed("quick", 200)...)
		b := &broker{answer: func(ctx context.Context, msg relay.Message) error {
			time.Sleep(10 * time.Millisecond)
			return ofType("sick", hang)(ctx, msg)
		}}
		defer run(t, o, handlers{b}, relay.Config{Workers: 1, PublishConcurrency: 1, Grace: time.Millisecond})()
		time.Sleep(25 * time.Second)
		b.wantAccepted(t, ids...)
	})
}

// In an outage, a class gets about 200 calls a second, and each message is tried and written a few times an
// hour. All calls are in use again soon after it.
func TestOutageOverBacklog(t *testing.T) {
	level.Long(t, "counts the cost of an hour's outage")
	listed(t, 2, func(t *testing.T, m *memory, o *outbox.Outbox) {
		const backlog = 2000
		m.enqueue(t, o, keyed("a", backlog)...)
		var calls gauge
		down := failingFor(time.Hour, errAway)
		b := &broker{answer: calls.of(func(ctx context.Context, msg relay.Message) error {
			time.Sleep(20 * time.Millisecond)
			return down(ctx, msg)
		})}
		stop := run(t, o, serial{b}, relay.Config{Batch: 200})
		time.Sleep(2 * time.Second) // until the limits of new messages and of retries have fallen
		calls.take()
		time.Sleep(time.Hour - 3*time.Second)
		if most := calls.take(); most > 6 {
			t.Errorf("%d calls of 20 ms at a time during the outage, want at most three for new messages and three for retries", most)
		}
		time.Sleep(36 * time.Second)
		stop()
		if n, most := len(b.got()), calls.take(); n != backlog || most < 100 {
			t.Errorf("%d of %d messages were published after the outage, in %d calls at a time; want all, in over 100", n, backlog, most)
		}
		// Each is parked, gets its first try, and meets the sweeps after 10 and 40 minutes.
		if m.Parkings > 4*backlog+500 {
			t.Errorf("%d failures were stored for %d messages, want about four each", m.Parkings, backlog)
		}
	})
}

// Messages that hang or fail slowly do not hold up the healthy ones of their own class for long.
func TestPoisonOfTheSameClass(t *testing.T) {
	slowly := func(err error) answer {
		return func(context.Context, relay.Message) error { time.Sleep(200 * time.Millisecond); return err }
	}
	for name, c := range map[string]struct {
		answer answer
		ahead  int
	}{"hangs": {hang, 300}, "500": {slowly(errors.New("500")), 2000}, "503": {slowly(errAway), 2000}} {
		t.Run(name, func(t *testing.T) {
			if c.ahead > 300 {
				level.Long(t, "measures the pace of thousands of failures")
			}
			listed(t, 4, func(t *testing.T, m *memory, o *outbox.Outbox) {
				m.enqueue(t, o, typed("poison", c.ahead)...)
				b := &broker{answer: ofType("poison", c.answer)}
				defer run(t, o, serial{b}, relay.Config{RetryMin: time.Minute})()
				trickle(t, m, o, b, 20, time.Second, 45*time.Second)
			})
		})
	}
}

// One unavailable answer delays a message briefly, however old it is.
func TestBlipDelaysOldMessageBriefly(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		ids := m.enqueue(t, o, make([]outbox.Message, 2)...)
		time.Sleep(time.Hour)
		b := &broker{}
		b.answer = failingIf(errAway, func(msg relay.Message) bool {
			time.Sleep(time.Duration(msg.Seq) * time.Millisecond)
			return msg.ID == ids[1] && len(b.times(msg.ID)) == 1
		})
		defer run(t, o, b, relay.Config{})()
		time.Sleep(3 * time.Second)
		b.wantAccepted(t, ids...)
	})
}

// After a pause, one retry is tried, even if it takes long.
func TestProbeGoesAlone(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.enqueue(t, o, keyed("a", 20)...)
		var calls gauge
		defer run(t, o, serial{&broker{answer: calls.of(hang)}}, relay.Config{Grace: time.Millisecond})()
		time.Sleep(time.Minute)
		calls.take()
		if time.Sleep(5 * time.Minute); calls.take() != 1 {
			t.Error("the probes overlap, or there are none")
		}
	})
}

// A healthy message among many that fail is published, although nothing else of its topic succeeds.
func TestNeedleAmongPoison(t *testing.T) {
	level.Large(t)
	for name, c := range map[string]struct {
		backlog      int
		blip, within time.Duration
	}{
		"parked without a try": {2000, 0, 30 * time.Second},
		"failed in a blip":     {level.Size(2000, 400), time.Minute, 11 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
				ids := m.enqueue(t, o, keyed("a", c.backlog)...)
				needle, blip := ids[c.backlog*19/20], failingFor(c.blip, errAway)
				b := &broker{answer: func(ctx context.Context, msg relay.Message) error {
					if time.Sleep(10 * time.Millisecond); msg.ID != needle {
						return errAway
					}
					return blip(ctx, msg)
				}}
				defer run(t, o, serial{b}, relay.Config{Batch: 100})()
				time.Sleep(c.within)
				b.wantAccepted(t, needle)
			})
		})
	}
}

// A slow backlog stays in place if there is no other class to overtake it.
func TestOnlyClassIsNotParked(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.enqueue(t, o, keyed("a", 300)...)
		if drain(t, o, serial{&broker{answer: taking(2 * time.Second)}}, relay.Config{Batch: 50, PublishConcurrency: 4}); m.Parkings > 0 {
			t.Errorf("%d healthy messages were parked, want none", m.Parkings)
		}
	})
}

// Any answer of the broker ends an outage, even a refusal.
func TestRefusalEndsAnOutage(t *testing.T) {
	for _, refusal := range []error{errors.New("no"), relay.Permanent(errors.New("no"))} {
		listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
			m.enqueue(t, o, keyed("a", 1)...)
			down, e := failingFor(time.Minute, errAway), &events{}
			b := &broker{answer: func(ctx context.Context, msg relay.Message) error { return cmp.Or(down(ctx, msg), refusal) }}
			stop := run(t, o, b, relay.Config{MaxAttempts: 1, Observer: e})
			time.Sleep(2 * time.Minute)
			if stop(); count[relay.BreakerClosed](e) != 1 {
				t.Errorf("the breaker closed %d times, want once", count[relay.BreakerClosed](e))
			}
		})
	}
}

// Slow calls leave room in a small window, so that the lane can read other classes.
func TestSlowCallsLeaveRoom(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.enqueue(t, o, typed("slow", 200)...)
		b := &broker{answer: ofType("slow", taking(8*time.Second))}
		defer run(t, o, handlers{b}, relay.Config{Batch: 100})()
		trickle(t, m, o, b, 1, 0, 3*time.Second)
	})
}

// If the publisher keeps order, a topic that hangs gets neither all calls of a lane nor the company of other topics.
func TestHangingTopicOfOrderedPublisher(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		b := hanging(func(key string) bool { return strings.HasPrefix(key, "sick") })
		b.ordered = true
		m.enqueue(t, o, keyed("sick", 30)...)
		defer run(t, o, b, relay.Config{Grace: time.Millisecond})()
		time.Sleep(time.Minute)
		for i := range 30 {
			m.enqueue(t, o, outbox.Message{Topic: "sick", Key: fmt.Sprint("sick-", i)})
			trickle(t, m, o, b, 1, 0, 1300*time.Millisecond)
		}
	})
}

// If the publisher keeps order, calls mix topics, so slow calls are no reason to park one of them.
func TestOrderedBacklogIsNotParked(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		for range 10 {
			m.enqueue(t, o, append(keyed("a", 20), keyed("b", 20)...)...)
		}
		if drain(t, o, &broker{ordered: true, answer: taking(100 * time.Millisecond)}, relay.Config{Batch: 100, PublishSize: 10}); m.Parkings > 0 {
			t.Errorf("%d healthy messages were parked, want none", m.Parkings)
		}
	})
}

// A backlog whose calls fail slowly is parked even if the relay knows no other class, since one may be behind it.
func TestFailingBacklogIsPassed(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.enqueue(t, o, keyed("sick", 1000)...)
		b := &broker{answer: func(ctx context.Context, msg relay.Message) error {
			time.Sleep(100 * time.Millisecond)
			return failingTopic("sick", errAway)(ctx, msg)
		}}
		defer run(t, o, serial{b}, relay.Config{Batch: 100})()
		trickle(t, m, o, b, 1, 0, 5*time.Second)
	})
}

// Two types with a backlog get about as many calls at a time, although one returns its calls ten times as often.
func TestBusyTypesShareCallsEvenly(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.enqueue(t, o, append(typed("slow", 100), typed("quick", 300)...)...)
		b := &broker{answer: func(_ context.Context, msg relay.Message) error {
			time.Sleep(map[string]time.Duration{"slow": 4 * time.Second, "quick": 400 * time.Millisecond}[msg.Type] + time.Duration(msg.Seq)*time.Microsecond)
			return nil
		}}
		defer run(t, o, handlers{b}, sixteen)()
		time.Sleep(15 * time.Second)
		if n := len(b.got()); n < 200 { // seven calls each give about 270, and two for the quick type 125
			t.Errorf("%d messages were published, want at least 200", n)
		}
	})
}
