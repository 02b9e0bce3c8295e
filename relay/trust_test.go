package relay_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/relay"
)

// queryTime is how long an embedded relay's database takes for each operation.
const queryTime = time.Millisecond

// embedded is a service with its own relay, which has the default settings.
type embedded struct {
	t        *testing.T
	m        *memory
	o        *outbox.Outbox
	b        *broker
	random   *rand.Rand
	searches atomic.Int64 // polls and reads
}

// embed calls test with a service whose relay is running. before, if not nil, runs first.
func embed(t *testing.T, rounds bool, before, test func(s *embedded)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		const seed = 1
		t.Logf("seed of the traffic: %d", seed)
		s := &embedded{t: t, m: newMemory(8), b: &broker{}, random: rand.New(rand.NewPCG(seed, 0))}
		s.m.Full = rounds
		s.m.Around = func(_ context.Context, op string, _ int, do func() error) error {
			if op == "poll" || op == "ready" || op == "round" {
				s.searches.Add(1)
			}
			time.Sleep(queryTime)
			return do()
		}
		s.o = s.m.open(t)
		if before != nil {
			before(s)
			time.Sleep(time.Second)
		}
		defer run(t, s.o, s.b, relay.Config{Owner: "me"})()
		time.Sleep(10 * queryTime)
		test(s)
	})
}

// commit stores messages at once, without a wake-up.
func (s *embedded) commit(key string, n int) []uuid.UUID {
	return s.m.enqueue(s.t, s.o, slices.Repeat([]outbox.Message{{Key: key}}, n)...)
}

// traffic commits n messages at random moments, each with a wake-up. It
// returns the searches for each message, and the messages' waits, shortest first.
func (s *embedded) traffic(rate, n int) (searches float64, waits []time.Duration) {
	s.t.Helper()
	s.searches.Store(0)
	sent := make(map[uuid.UUID]time.Time)
	for range n {
		time.Sleep(time.Duration(s.random.ExpFloat64() * float64(time.Second) / float64(rate)))
		sent[s.m.send(s.t, s.o, fmt.Sprint(s.random.IntN(1000)))] = time.Now()
	}
	searches = float64(s.searches.Load()) / float64(n)
	time.Sleep(20 * queryTime)
	for id, at := range sent {
		waits = append(waits, s.wait(id, at))
	}
	slices.Sort(waits)
	return searches, waits
}

// wait returns the time from a message's commit to its only publish.
func (s *embedded) wait(id uuid.UUID, committed time.Time) time.Duration {
	s.t.Helper()
	times := s.b.times(id)
	if len(times) != 1 {
		s.t.Fatalf("a message was published %d times, want once", len(times))
	}
	return times[0].Sub(committed)
}

// trusts reports whether the relay searches little more than once for each message.
func (s *embedded) trusts() bool {
	searches, _ := s.traffic(50, 200)
	s.t.Logf("%.2f searches for each message", searches)
	return searches < 1.3
}

// A relay that every commit wakes searches little, and commits share a read only under heavy traffic.
func TestWokenRelayCostsLittle(t *testing.T) {
	level.Large(t)
	for _, c := range []struct {
		rate        int
		rounds      bool
		searches    float64
		median, p99 time.Duration
	}{
		{5, true, 2.5, 3 * queryTime, 4 * queryTime},
		{5, false, 2.5, 3 * queryTime, 4 * queryTime},
		{50, true, 1.2, queryTime, 2 * queryTime},
		{50, false, 1.4, queryTime, 2 * queryTime},
		{500, true, 0.55, 4 * queryTime, 6 * queryTime},
	} {
		t.Run(fmt.Sprintf("rate=%d,rounds=%v", c.rate, c.rounds), func(t *testing.T) {
			embed(t, c.rounds, nil, func(s *embedded) {
				s.traffic(c.rate, 100)
				searches, waits := s.traffic(c.rate, 500)
				median, p99 := waits[len(waits)/2], waits[len(waits)*99/100]
				t.Logf("%.2f searches, median %v, p99 %v", searches, median, p99)
				if searches > c.searches || median > c.median || p99 > c.p99 {
					t.Errorf("want at most %v searches for each message, and waits of %v and %v", c.searches, c.median, c.p99)
				}
			})
		})
	}
}

// Only the first commit without a wake-up waits for a rare poll. The relay relies on wake-ups again once such commits have ended.
func TestUnannouncedCommitsStayQuick(t *testing.T) {
	level.Long(t, "measures the claims and waits of several instances")
	for _, rounds := range []bool{true, false} {
		for _, pause := range []time.Duration{0, 2 * time.Second, 9 * time.Minute} {
			t.Run(fmt.Sprintf("rounds=%v,pause=%v", rounds, pause), func(t *testing.T) {
				embed(t, rounds, nil, func(s *embedded) {
					// The woken messages have a lane of their own, so that their reads find no others.
					woken := func(n int) {
						for range n {
							s.m.send(t, s.o, keyIn(0, 8, 0))
							time.Sleep(20 * time.Millisecond)
						}
					}
					most := 250*time.Millisecond + 4*queryTime
					for n := range 10 {
						woken(3 + n)
						id := s.commit(keyIn(1+n%2, 8, 0), 1)[0]
						at := time.Now()
						woken(15)
						if wait := s.wait(id, at); wait > most {
							t.Errorf("message %d waited %v, want at most %v", n, wait, most)
						}
						most = 35 * time.Millisecond
						time.Sleep(pause)
					}
					time.Sleep(10 * time.Minute)
					if rounds && !s.trusts() {
						t.Error("the relay still searches often after ten minutes without an unannounced message")
					}
				})
			})
		}
	}
}

// Polls that a quiet relay skips must not add up to a longer pause.
func TestUnannouncedCommitAfterTheLastWakeUp(t *testing.T) {
	embed(t, true, nil, func(s *embedded) {
		time.Sleep(5 * time.Second)
		s.m.send(t, s.o, keyIn(0, 8, 0))
		time.Sleep(10 * time.Millisecond)
		id := s.commit(keyIn(1, 8, 0), 1)[0]
		at := time.Now()
		time.Sleep(time.Second)
		if wait := s.wait(id, at); wait > 250*time.Millisecond {
			t.Errorf("the message waited %v, want at most 250ms", wait)
		}
	})
}

func TestWhatEndsTrust(t *testing.T) {
	level.Large(t)
	key := keyIn(0, 8, 0)
	// overtaken lets a read find a message before its wake-up comes.
	overtaken := func(s *embedded, late time.Duration) {
		s.m.send(s.t, s.o, key)
		time.Sleep(5 * queryTime)
		id := s.commit(key, 1)[0]
		for len(s.b.times(id)) == 0 {
			time.Sleep(queryTime)
		}
		time.Sleep(late)
		s.o.WakeKeys(key)
	}
	for name, c := range map[string]struct {
		before, event func(*embedded)
		trusts        bool
	}{
		"a backlog at the start": {before: func(s *embedded) { s.commit("", 3000) }, trusts: true},
		"a large transaction":    {event: func(s *embedded) { s.commit(key, 1200); s.o.WakeKeys(slices.Repeat([]string{key}, 1200)...) }, trusts: true},
		"a rollback":             {event: func(s *embedded) { s.o.WakeKeys(key) }, trusts: true},
		"a late wake-up":         {event: func(s *embedded) { overtaken(s, 5*time.Millisecond) }, trusts: true},
		"a wake-up after a poll": {event: func(s *embedded) { overtaken(s, 150*time.Millisecond) }, trusts: true},
		"a very late wake-up":    {event: func(s *embedded) { overtaken(s, time.Second) }},
		"a wake-up for no lane":  {event: func(s *embedded) { s.commit(key, 1); s.o.Wake() }},
		"no wake-up":             {event: func(s *embedded) { s.commit(key, 1) }},
		"one wake-up for two":    {event: func(s *embedded) { s.commit(key, 2); s.o.WakeKeys(key) }},
		"none, in a busy lane": {event: func(s *embedded) {
			s.commit(key, 1)
			for range 100 {
				s.m.send(s.t, s.o, key)
				time.Sleep(5 * time.Millisecond)
			}
		}},
		"none, after a rollback": {event: func(s *embedded) {
			s.o.WakeKeys(key)
			time.Sleep(5 * queryTime)
			s.commit(key, 1)
		}},
		"a late wake-up after none": {event: func(s *embedded) {
			s.commit(key, 1)
			time.Sleep(2 * time.Second)
			overtaken(s, 5*time.Millisecond)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			embed(t, true, c.before, func(s *embedded) {
				s.o.WakeKeys(key)
				time.Sleep(3 * time.Second)
				s.traffic(50, 100)
				if c.event != nil {
					c.event(s)
				}
				time.Sleep(3 * time.Second)
				s.traffic(50, 50)
				if got := s.trusts(); got != c.trusts {
					t.Errorf("the relay relies on wake-ups: %v, want %v", got, c.trusts)
				}
			})
		})
	}
}

// A key's messages that wait behind its slow call were announced, although a later read finds them.
func TestSlowKeyKeepsTrust(t *testing.T) {
	slow := func(s *embedded) {
		s.b.answer = func(_ context.Context, m relay.Message) error {
			if m.Key == "slow" {
				time.Sleep(300 * time.Millisecond)
			}
			return nil
		}
	}
	embed(t, true, slow, func(s *embedded) {
		for range 5 {
			s.m.send(t, s.o, "slow")
			time.Sleep(50 * time.Millisecond)
		}
		time.Sleep(3 * time.Second)
		s.traffic(50, 50)
		if !s.trusts() {
			t.Error("the relay no longer relies on wake-ups")
		}
	})
}

// In a local file, polls go on beside rounds, so delayed messages are as punctual as new ones.
func TestSingleWriterKeepsPolling(t *testing.T) {
	embed(t, true, func(s *embedded) { s.m.SingleWriter = true }, func(s *embedded) {
		var ids []uuid.UUID
		var due []time.Time
		for n := range 200 {
			s.commit(keyIn(n%8, 8, 0), 1)
			if n%10 == 0 && n < 150 {
				ids = append(ids, s.m.enqueue(t, s.o, outbox.Message{Delay: 500 * time.Millisecond})...)
				due = append(due, time.Now().Add(500*time.Millisecond))
			}
			time.Sleep(20 * time.Millisecond)
		}
		for i, id := range ids {
			if late := s.wait(id, due[i]); late > 40*time.Millisecond {
				t.Errorf("message %d was %v late, want at most 40ms", i, late)
			}
		}
	})
}
