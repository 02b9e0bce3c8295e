package relay_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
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

// An unavailable topic costs no attempts even under light load, where it first looks like an outage of the broker.
func TestQuietTopicUnavailableAlone(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
			var sick atomic.Bool
			sick.Store(true)
			b := &broker{ordered: ordered, answer: func(_ context.Context, msg relay.Message) error {
				time.Sleep(10 * time.Millisecond)
				if sick.Load() && msg.Topic == "sick" {
					return errAway
				}
				return nil
			}}
			e := &events{}
			observer := relay.ObserverFunc(func(ev relay.Event) {
				if _, ok := ev.(relay.Settled); ok {
					time.Sleep(time.Millisecond) // the database's latency, which delays the next call
				}
				e.Observe(ev)
			})
			defer run(t, o, b, relay.Config{MaxAttempts: 3, PublishConcurrency: 1, PublishSize: 1, Observer: observer})()
			id := m.enqueue(t, o, outbox.Message{Key: "s", Topic: "sick"})[0]
			for i := range 600 {
				time.Sleep(time.Second)
				m.enqueue(t, o, outbox.Message{Key: fmt.Sprint(i), Topic: "well"})
			}
			time.Sleep(5 * time.Second)
			if state, row := m.State(id); state != dialect.Retry || row.Attempts != 0 {
				t.Errorf("ordered=%v: state %s after %d attempts while the topic is unavailable, want retry after 0", ordered, state, row.Attempts)
			}
			if n := len(b.got()); n != 600 {
				t.Errorf("ordered=%v: %d messages of the other topic were published, want 600", ordered, n)
			}
			// The destination pauses until the topic turns out to be the cause.
			destinations := len(slices.DeleteFunc(list[relay.BreakerOpened](e), func(b relay.BreakerOpened) bool { return b.Topic != "" }))
			if destinations > 40 {
				t.Errorf("ordered=%v: one failing topic paused the whole destination %d times, want at most 40", ordered, destinations)
			}
			sick.Store(false)
			time.Sleep(time.Minute)
			if state, _ := m.State(id); state != "done" {
				t.Errorf("ordered=%v: state %s when the topic is back, want done", ordered, state)
			}
		})
	}
}

// trickle enqueues n messages of a healthy topic, gap apart. It fails the test if any of them waits longer than most.
func trickle(t *testing.T, m *memory, o *outbox.Outbox, b *broker, n int, gap, most time.Duration) {
	t.Helper()
	written, began := make(map[uuid.UUID]time.Time), time.Now()
	for range n {
		written[m.enqueue(t, o, outbox.Message{Key: uuid.NewString(), Topic: "well"})[0]] = time.Now()
		time.Sleep(gap)
	}
	time.Sleep(most)
	var late []time.Duration
	for id, at := range written {
		if tries := b.times(id); len(tries) == 0 || tries[len(tries)-1].Sub(at) > most {
			late = append(late, at.Sub(began))
		}
	}
	if len(late) > 0 {
		t.Errorf("%d of %d healthy messages waited for over %v, want none; the first was enqueued at %v", len(late), n, most, slices.Min(late))
	}
}

// Parked messages that stay unavailable do not stop the ready ones, however many they are.
func TestParkedUnavailableStopNothing(t *testing.T) {
	const (
		busy = 400 * time.Millisecond
		rare = 2 * time.Minute
	)
	lanes, sick := level.Size(8, 2), level.Size(60, 30)
	for _, c := range []struct {
		name, topic string
		restart     bool
		gap         time.Duration // between healthy messages
	}{
		{"a sick topic and a restart", "sick", true, busy},
		{"a sick topic and a short outage", "sick", false, busy},
		{"a sick topic and a quiet outbox", "sick", true, rare},
		{"poison and a restart", "well", true, busy},
		{"poison and a short outage", "well", false, busy},
		{"poison and a quiet outbox", "well", true, rare},
	} {
		for _, ordered := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, ordered=%v", c.name, ordered), func(t *testing.T) {
				level.LongUnless(t, c.restart && c.gap == busy && ordered)
				inMemory(t, lanes, func(t *testing.T, m *memory, o *outbox.Outbox) {
					var parked, away atomic.Bool
					b := &broker{ordered: ordered, answer: func(_ context.Context, msg relay.Message) error {
						time.Sleep(5 * time.Millisecond)
						switch {
						case !parked.Load():
							return relay.RetryAfter(errors.New("not now"), 10*time.Second)
						case away.Load() || strings.HasPrefix(msg.Key, "sick"):
							return errAway
						}
						return nil
					}}
					var ids []uuid.UUID
					for i := range sick {
						ids = append(ids, m.enqueue(t, o, outbox.Message{Key: fmt.Sprint("sick", i), Topic: c.topic})...)
					}
					cfg := relay.Config{MaxAttempts: 4}
					stop := run(t, o, b, cfg)
					time.Sleep(5 * time.Second)
					parked.Store(true)
					if c.restart {
						stop()
						time.Sleep(time.Minute)
						stop = run(t, o, b, cfg)
					} else {
						away.Store(true)
						m.enqueue(t, o, outbox.Message{Key: "during", Topic: "well"})
						time.Sleep(20 * time.Second)
						away.Store(false)
						time.Sleep(time.Minute)
					}
					defer stop()
					trickle(t, m, o, b, map[time.Duration]int{busy: level.Size(500, 100), rare: 4}[c.gap], c.gap, 5*time.Minute)
					m.wantState(t, dialect.Retry, ids...)
				})
			})
		}
	}
}

// An outage pauses the destination even if only parked messages fail in it.
func TestOutageOfParked(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const parked = 300
		m := newMemory(1)
		o := m.open(t)
		var away atomic.Bool
		var refused atomic.Int64
		b := &broker{answer: func(_ context.Context, msg relay.Message) error {
			switch {
			case away.Load():
				refused.Add(1)
				return errAway
			case msg.Key != "well":
				return relay.RetryAfter(errors.New("not now"), 10*time.Second)
			}
			return nil
		}}
		for i := range parked {
			m.enqueue(t, o, outbox.Message{Key: fmt.Sprint(i)})
		}
		m.enqueue(t, o, outbox.Message{Key: "well"})
		defer run(t, o, b, relay.Config{PublishConcurrency: 1, PublishSize: 1})()
		time.Sleep(5 * time.Second)
		away.Store(true)
		time.Sleep(5 * time.Minute)
		if n := refused.Load(); n < 5 || n > 3*parked {
			t.Errorf("%d tries in an outage of five minutes, want at most three for each message", n)
		}
	})
}

// After an outage, one Drain publishes a parked message, although there is no ready message to probe with.
func TestDrainAfterOutageOfParked(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.enqueue(t, o, outbox.Message{Key: "a"})
		b := &broker{}
		r := newRelay(t, o, b, relay.Config{})
		for _, answer := range []error{relay.RetryAfter(errors.New("not now"), 10*time.Second), errAway, errAway, nil} {
			b.answer = func(context.Context, relay.Message) error { return answer }
			if err := r.Drain(t.Context(), nil); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
		}
		if n := len(b.got()); n != 1 {
			t.Errorf("the first drain after the outage published %d messages, want 1", n)
		}
	})
}

// A healthy message is published even if any number of failing messages surround it.
func TestBurstOfSickMessages(t *testing.T) {
	for _, topic := range []string{"sick", "well"} {
		eachPublisher(t, func(t *testing.T, b *broker, p relay.Publisher) {
			m := newMemory(2)
			o := m.open(t)
			b.answer = failingIf(errAway, func(msg relay.Message) bool { return msg.Key != "needle" })
			sick := keyed(topic, 2000)
			needle := m.enqueue(t, o, slices.Insert(sick, 1900, outbox.Message{Topic: "well", Key: "needle"})...)[1900]
			defer run(t, o, p, relay.Config{Batch: 100})()
			time.Sleep(35 * time.Second)
			b.wantAccepted(t, needle)
		})
	}
}

// A backlog of a slow topic does not hold up a quick one.
func TestSlowBacklogIsPassed(t *testing.T) {
	level.Long(t, "measures the pace under a large load")
	inMemory(t, 2, func(t *testing.T, m *memory, o *outbox.Outbox) {
		b := &broker{answer: slowTopic(4 * time.Second)}
		defer run(t, o, serial{b}, relay.Config{Batch: 100})()
		trickle(t, m, o, b, 1, time.Second, 2*time.Second)
		m.enqueue(t, o, keyed("slow", 2000)...)
		time.Sleep(10 * time.Second) // for one slow call, and to park the rest
		trickle(t, m, o, b, 50, time.Second, 3*time.Second)
		time.Sleep(4 * time.Minute)
		if n := len(b.got()); n != 2051 {
			t.Errorf("%d messages are published, want 2051", n)
		}
	})
}

// During a topic's outage, each of its messages is parked about once, and other topics are not delayed.
func TestTopicOutageWritesLittle(t *testing.T) {
	level.Long(t, "counts the cost of a large load")
	backlog := level.Size(1000, 300)
	bubble.Test(t, func(t *testing.T) {
		m := newMemory(8)
		m.Full = true
		o := m.open(t)
		b := &broker{answer: failingTopic("sick", errAway)}
		m.enqueue(t, o, keyed("sick", backlog)...)
		stop := run(t, o, b, relay.Config{})
		trickle(t, m, o, b, 500, time.Second, 3*time.Second) // allow for a poll, and for the time that the lane is left to other relays
		if stop(); m.Parkings > backlog+50 {
			t.Errorf("%d failures were stored for %d messages, want at most %d", m.Parkings, backlog, backlog+50)
		}
	})
}

// A destination that takes 20 messages a second gets all of them in the end.
func TestOverloadedBroker(t *testing.T) {
	level.Long(t, "measures the pace under a large load")
	backlog := level.Size(1000, 400)
	eachPublisher(t, func(t *testing.T, b *broker, p relay.Publisher) {
		m := newMemory(8)
		o := m.open(t)
		var taken [600]atomic.Int64 // by second
		began := time.Now()
		b.answer = func(context.Context, relay.Message) error {
			if time.Sleep(time.Millisecond); taken[time.Since(began)/time.Second].Add(1) > 20 {
				return relay.Unavailable(errors.New("too busy"))
			}
			return nil
		}
		m.enqueue(t, o, keyed("a", backlog)...)
		stop := run(t, o, p, relay.Config{MaxAttempts: 5})
		time.Sleep(time.Duration(backlog) * 300 * time.Millisecond)
		stop()
		tries := int64(0)
		for i := range taken {
			tries += taken[i].Load()
		}
		if n := len(b.got()); n != backlog || tries > int64(10*backlog) {
			t.Errorf("%d of %d messages are published after %d tries, want all within %d", n, backlog, tries, 10*backlog)
		}
	})
}

// The number of publish calls that never return is limited. A few messages that cause them do not stop the others.
func TestAbandonedCallsAreBounded(t *testing.T) {
	for _, stuck := range []int{3, 500} {
		inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
			var calls atomic.Int64
			free := make(chan struct{})
			b := &broker{answer: func(_ context.Context, msg relay.Message) error {
				if strings.HasPrefix(msg.Key, "stuck") {
					calls.Add(1)
					<-free
				}
				return nil
			}}
			for i := range stuck {
				m.enqueue(t, o, outbox.Message{Topic: "well", Key: fmt.Sprint("stuck", i)})
			}
			defer run(t, o, serial{b}, relay.Config{Workers: 1, PublishTimeout: time.Second, Grace: time.Millisecond})()
			defer close(free)
			if stuck == 3 {
				trickle(t, m, o, b, 300, time.Second, 5*time.Second)
			}
			time.Sleep(time.Duration(level.Size(60, 15)) * time.Minute)
			if n := calls.Load(); n > int64(min(3*stuck, 5*32)) {
				t.Errorf("%d calls for %d messages have not returned, want at most %d", n, stuck, min(3*stuck, 5*32))
			}
		})
	}
}

// LeaseLost counts every accepted message that is not settled, also those of later calls.
func TestLeaseLostCountsAllAccepted(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m, e := newMemory(1), &events{}
		o := m.open(t)
		for range 25 {
			m.enqueue(t, o, keyed("a", 4)...)
		}
		b := &broker{answer: taking(200 * time.Millisecond)}
		locked := time.Now().Add(3 * time.Second)
		m.Fail = func(op string) error {
			if strings.HasPrefix(op, "settle") && time.Now().Before(locked) {
				return classError(dialect.Conflict)
			}
			return nil
		}
		stop := run(t, o, b, relay.Config{Turn: time.Hour, Observer: e})
		time.Sleep(time.Until(locked))
		m.Mu.Lock()
		m.Lanes[0] = engine.Lane{Owner: "thief", Epoch: 9, Until: time.Now().Add(time.Hour)}
		m.Mu.Unlock()
		time.Sleep(time.Minute)
		stop()
		if lost := list[relay.LeaseLost](e); len(lost) != 1 || lost[0].Accepted != len(b.got()) || lost[0].Accepted < 50 {
			t.Errorf("%d messages are accepted, and the events are %+v; want one LeaseLost that counts them all", len(b.got()), lost)
		}
	})
}

// A key's first message is retried even while new messages of that key keep arriving.
func TestBusyKeyIsRetried(t *testing.T) {
	level.Large(t)
	for _, failure := range []error{errors.New("no"), relay.Unavailable(errors.New("away"))} {
		for _, rounds := range []bool{false, true} {
			bubble.Test(t, func(t *testing.T) {
				m := newMemory(2)
				m.Full = rounds
				m.After = func(string) { time.Sleep(time.Millisecond) }
				o := m.open(t)
				b := &broker{answer: failingFor(2*time.Second, failure)}
				defer run(t, o, b, relay.Config{})()
				var ids []uuid.UUID
				for range 1500 {
					ids = append(ids, m.send(t, o, "busy"))
					time.Sleep(10 * time.Millisecond)
				}
				b.wantAccepted(t, ids[:1400]...)
			})
		}
	}
}

// A slow call now and then is no reason to park a topic's backlog.
func TestTailLatencyParksNothing(t *testing.T) {
	inMemory(t, 2, func(t *testing.T, m *memory, o *outbox.Outbox) {
		b := &broker{answer: func(_ context.Context, msg relay.Message) error {
			if time.Sleep(50 * time.Millisecond); msg.Seq%100 == 0 {
				time.Sleep(1200 * time.Millisecond)
			}
			return nil
		}}
		for i := range 4000 {
			m.enqueue(t, o, outbox.Message{Topic: fmt.Sprint("topic", i%2), Key: fmt.Sprint(i)})
		}
		if drain(t, o, serial{b}, relay.Config{}); m.Parkings > 0 {
			t.Errorf("%d healthy messages were parked, want none", m.Parkings)
		}
	})
}

// A second relay takes on part of a slow topic, even while a quick topic has traffic too.
func TestSlowTopicIsShared(t *testing.T) {
	level.Large(t)
	inMemory(t, 8, func(t *testing.T, m *memory, o *outbox.Outbox) {
		answer := slowTopic(900 * time.Millisecond)
		first, second := &broker{answer: answer}, &broker{answer: answer}
		defer run(t, o, serial{first}, relay.Config{})()
		trickle(t, m, o, first, 1, time.Second, 2*time.Second)
		m.enqueue(t, o, keyed("slow", 4000)...)
		time.Sleep(5 * time.Second)
		defer run(t, o, serial{second}, relay.Config{})()
		time.Sleep(15 * time.Second)
		if n := len(second.got()); n < 500 {
			t.Errorf("the second relay published %d messages, and the first %d; want at least 500 by the second", n, len(first.got()))
		}
	})
}

// A relay whose messages are all refused leaves them to a relay that works.
func TestRefusedRelayStepsBack(t *testing.T) {
	level.Large(t)
	inMemory(t, 8, func(t *testing.T, m *memory, o *outbox.Outbox) {
		sick, well := &broker{answer: func(context.Context, relay.Message) error { return errors.New("wrong password") }}, &broker{}
		defer run(t, o, sick, relay.Config{})()
		defer run(t, o, well, relay.Config{})()
		trickle(t, m, o, well, 2000, 50*time.Millisecond, 10*time.Minute) // each attempt delays the next
		sick.mu.Lock()
		defer sick.mu.Unlock()
		if len(sick.tries) > 200 {
			t.Errorf("%d of 2000 messages lost attempts, want at most 200", len(sick.tries))
		}
	})
}

// Drain ends soon after enough returns true. Such short calls still recover after all publishes have failed.
func TestDrainHasEnough(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		b := &broker{answer: func(_ context.Context, msg relay.Message) error {
			if time.Sleep(300 * time.Millisecond); msg.Topic == "sick" {
				return errAway
			}
			return nil
		}}
		r := newRelay(t, o, b, relay.Config{})
		for _, messages := range [][]outbox.Message{keyed("sick", 1), slices.Repeat([]outbox.Message{{Key: "slow"}}, 100)} {
			m.enqueue(t, o, messages...)
			began := time.Now()
			if err := r.Drain(t.Context(), func() bool { return true }); err != nil || time.Since(began) > 3*time.Second {
				t.Errorf("Drain took %v and returned %v, want nil within 3s", time.Since(began), err)
			}
			time.Sleep(5 * time.Second)
		}
		if len(b.got()) == 0 {
			t.Error("no message was published, want some after the failure")
		}
	})
}
