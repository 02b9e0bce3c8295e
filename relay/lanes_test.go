package relay_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	engine "github.com/outbox-suite/outbox/internal/testing/memory"
	"github.com/outbox-suite/outbox/relay"
)

// keysByLane holds the keys that keyIn has found, for each number of lanes.
var keysByLane = struct {
	sync.Mutex
	found map[[2]int][]string
	tried map[int]int
}{found: map[[2]int][]string{}, tried: map[int]int{}}

// keyIn returns the nth key of a lane.
func keyIn(lane, lanes, nth int) string {
	keysByLane.Lock()
	defer keysByLane.Unlock()
	wanted := [2]int{lane, lanes}
	for len(keysByLane.found[wanted]) <= nth {
		key := fmt.Sprint("key ", keysByLane.tried[lanes])
		keysByLane.tried[lanes]++
		at := [2]int{dialect.LaneOfKey(dialect.KeyHash(key), lanes), lanes}
		keysByLane.found[at] = append(keysByLane.found[at], key)
	}
	return keysByLane.found[wanted][nth]
}

// ops counts a memory's operations.
type ops struct {
	mu sync.Mutex
	n  map[string]int
}

func countOps(m *memory) *ops {
	o := &ops{n: make(map[string]int)}
	m.Fail = func(op string) error {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.n[op]++
		return nil
	}
	return o
}

// take returns the counts since the last call.
func (o *ops) take() map[string]int {
	o.mu.Lock()
	defer o.mu.Unlock()
	n := o.n
	o.n = make(map[string]int)
	return n
}

// owners counts the lanes that are leased.
func (m *memory) owners() map[string]int {
	m.Mu.Lock()
	defer m.Mu.Unlock()
	n := make(map[string]int)
	for i := range m.Lanes {
		if !m.Free(i, "") {
			n[m.Lanes[i].Owner]++
		}
	}
	return n
}

// A relay keeps an emptied lane, so that the next message needs no claim and no release. It
// releases the lane if no message comes.
func TestLaneIsKept(t *testing.T) {
	inMemory(t, 16, func(t *testing.T, m *memory, o *outbox.Outbox) {
		b, e, ops := &broker{}, &events{}, countOps(m)
		stop := run(t, o, b, relay.Config{Owner: "me", Observer: e})
		key := keyIn(3, 16, 0)
		for range 10 {
			m.enqueue(t, o, outbox.Message{Key: key})
			o.Wake()
			time.Sleep(100 * time.Millisecond)
		}
		got := ops.take()
		if got["claim"] != 1 || got["release"] != 0 || got["settle and archive"] != 10 || got["surface"]+got["due"] != 0 {
			t.Errorf("ten messages of one lane cost %v, want 1 claim, 10 settles, and no release or read of due messages", got)
		}
		if n := got["poll"]; n > 50 {
			t.Errorf("%d polls for ten messages, want at most 50", n)
		}
		if got := m.owners(); got["me"] != 1 {
			t.Errorf("lanes held between messages: %v, want 1", got)
		}
		time.Sleep(2500 * time.Millisecond) // PollMax, and a poll
		if got := m.owners(); len(got) != 0 {
			t.Errorf("lanes held when nothing came for a while: %v, want none", got)
		}
		m.enqueue(t, o, outbox.Message{Key: key})
		time.Sleep(2 * time.Second)
		stop()
		if n := len(b.got()); n != 11 {
			t.Errorf("%d messages were published, want 11", n)
		}
		if claimed, released := count[relay.Claimed](e), count[relay.Released](e); claimed != 2 || released != 2 {
			t.Errorf("%d claims and %d releases, want 2 of each", claimed, released)
		}
	})
}

// A relay releases its empty lanes at once when it stops, and keeps none while it drains.
func TestKeptLaneIsReleased(t *testing.T) {
	for name, end := range map[string]func(t *testing.T, m *memory, o *outbox.Outbox){
		"at a stop": func(t *testing.T, m *memory, o *outbox.Outbox) {
			stop := run(t, o, &broker{}, relay.Config{Owner: "me"})
			m.enqueue(t, o, outbox.Message{Key: keyIn(3, 16, 0)})
			time.Sleep(100 * time.Millisecond)
			if n := m.owners()["me"]; n != 1 {
				t.Errorf("%d lanes are kept, want 1", n)
			}
			stop()
		},
		"in a drain": func(t *testing.T, m *memory, o *outbox.Outbox) {
			m.After = func(op string) {
				if op == "pending" && len(m.owners()) != 0 {
					t.Error("a lane is still held during the call of Pending, want none")
				}
			}
			m.enqueue(t, o, outbox.Message{Key: keyIn(3, 16, 0)})
			drain(t, o, &broker{}, relay.Config{Owner: "me"})
		},
		"when little of its lease is left": func(t *testing.T, m *memory, o *outbox.Outbox) {
			m.delay("settle and archive", 1900*time.Millisecond) // the lease is renewed after 1 s, and the next renewal is due after 2 s
			defer run(t, o, &broker{}, relay.Config{Owner: "me", Lease: 3 * time.Second, PollMax: time.Second})()
			m.enqueue(t, o, outbox.Message{Key: keyIn(3, 16, 0)})
			o.Wake()
			time.Sleep(1950 * time.Millisecond)
			if n := m.owners()["me"]; n != 0 {
				t.Errorf("%d lanes are kept after a settle that took two thirds of the lease, want none", n)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inMemory(t, 16, func(t *testing.T, m *memory, o *outbox.Outbox) {
				end(t, m, o)
				if got := m.owners(); len(got) != 0 {
					t.Errorf("lanes held after the run: %v, want none", got)
				}
			})
		})
	}
}

// A message that arrives during a release does not wait for the next poll.
func TestMessageDuringRelease(t *testing.T) {
	inMemory(t, 16, func(t *testing.T, m *memory, o *outbox.Outbox) {
		releasing := make(chan bool, 9)
		m.After = func(op string) {
			if op == "release" {
				releasing <- true
				time.Sleep(300 * time.Millisecond)
			}
		}
		b := &broker{}
		stop := run(t, o, b, relay.Config{Owner: "me", PollMin: 2 * time.Second, PollMax: 2 * time.Second})
		m.enqueue(t, o, outbox.Message{Key: keyIn(3, 16, 0)})
		o.Wake()
		<-releasing
		m.enqueue(t, o, outbox.Message{Key: keyIn(3, 16, 1)})
		o.Wake()
		time.Sleep(310 * time.Millisecond)
		if n := len(b.got()); n != 2 {
			t.Errorf("%d messages were published soon after the release, want 2", n)
		}
		stop()
	})
}

// A kept lane's lease is renewed while there is time for another try.
func TestKeptLaneIsRenewed(t *testing.T) {
	inMemory(t, 16, func(t *testing.T, m *memory, o *outbox.Outbox) {
		var extended []time.Time
		m.Fail = func(op string) error {
			if op == "extend" {
				extended = append(extended, time.Now())
			}
			return nil
		}
		b := &broker{answer: slowTopic(4 * time.Second)}
		stop := run(t, o, b, relay.Config{Owner: "me", Lease: 9 * time.Second, PollMax: 3 * time.Second})
		key := keyIn(3, 16, 0)
		m.enqueue(t, o, outbox.Message{Key: key})
		o.Wake()
		settled := time.Now()
		time.Sleep(2500 * time.Millisecond)
		m.enqueue(t, o, outbox.Message{Key: key, Topic: "slow"})
		o.Wake()
		time.Sleep(4 * time.Second)
		stop()
		if len(extended) == 0 || extended[0].Sub(settled) > 5*time.Second {
			t.Errorf("a lease of 9s began at %v and was renewed at %v, want a renewal within 5s", settled, extended)
		}
	})
}

// If a failover loses the claim of an empty lane without causing an error, the relay claims the
// lane again before publishing.
func TestKeptLaneIsLost(t *testing.T) {
	for name, lose := range map[string]func(l *engine.Lane){
		"a server that never saw the claim": func(l *engine.Lane) { *l = engine.Lane{Epoch: l.Epoch - 1} },
		"another owner since":               func(l *engine.Lane) { *l = engine.Lane{Epoch: l.Epoch + 1} },
	} {
		t.Run(name, func(t *testing.T) {
			inMemory(t, 16, func(t *testing.T, m *memory, o *outbox.Outbox) {
				e, ops := &events{}, countOps(m)
				b := &broker{}
				m.OnHorizon = func() dialect.Horizon { return dialect.Horizon{Newest: m.Seq, Begun: 1, Running: 1} }
				stop := run(t, o, b, relay.Config{Owner: "me", Observer: e, PollMax: 5 * time.Second})
				put := func(lane int) {
					m.enqueue(t, o, outbox.Message{Key: keyIn(lane, 16, 0)})
					o.Wake()
					time.Sleep(100 * time.Millisecond)
				}
				put(2)
				put(3)
				for range 4 { // give the floor time to rise
					o.Wake()
					time.Sleep(300 * time.Millisecond)
				}
				ops.take()
				m.Mu.Lock()
				floor := slices.Max(m.Floors)
				lose(&m.Lanes[3])
				m.Mu.Unlock()
				put(3)
				if got := m.owners()["me"]; floor == 0 || got != 2 || m.Floors[len(m.Floors)-1] != 0 {
					t.Errorf("%d lanes are held, and the floor is %d after %d; want 2 lanes, and a floor that rose and was reset", got, m.Floors[len(m.Floors)-1], floor)
				}
				stop()
				if n := len(b.got()); n != 3 {
					t.Errorf("got %d publishes, want 3", n)
				}
				if got := ops.take(); got["claim"] != 1 || got["settle and archive"] != 1 {
					t.Errorf("a message in the lost lane cost %v, want 1 claim and 1 settle", got)
				}
				if n := count[relay.LeaseLost](e); n != 1 {
					t.Errorf("%d LeaseLost events, want 1", n)
				}
				if got := m.owners(); len(got) != 0 {
					t.Errorf("lanes held after the run: %v, want none", got)
				}
			})
		})
	}
}

// An overloaded relay shares its lanes with a new one.
func TestOverloadedRelayShares(t *testing.T) {
	level.Long(t, "measures the pace of two relays under a steady load")
	bubble.Test(t, func(t *testing.T) {
		// Each relay has four workers, which together publish three fifths of the rate.
		const lanes = 16
		rate := level.Size(330, 165)
		m := newMemory(lanes)
		o := m.open(t)
		slow := taking(6600 * time.Millisecond / time.Duration(rate))
		one, two := &broker{answer: slow}, &broker{answer: slow}
		cfg := relay.Config{Owner: "one", PublishConcurrency: 1, PublishSize: 1}
		stopOne := run(t, o, one, cfg)
		feed, end := context.WithCancel(t.Context())
		var feeding sync.WaitGroup
		feeding.Go(func() {
			for n := 0; feed.Err() == nil; n++ {
				for lane := range lanes {
					m.enqueue(t, o, outbox.Message{Key: keyIn(lane, lanes, n%3)})
				}
				o.Wake()
				time.Sleep(lanes * time.Second / time.Duration(rate))
			}
		})
		time.Sleep(5 * time.Second)
		cfg.Owner = "two"
		stopTwo := run(t, o, two, cfg)
		time.Sleep(20 * time.Second) // until the first relay's backlog is gone
		before := [2]int{len(one.got()), len(two.got())}
		time.Sleep(20 * time.Second)
		first, second := len(one.got())-before[0], len(two.got())-before[1]
		end()
		feeding.Wait()
		stopOne()
		stopTwo()
		if all := first + second; all < 20*rate*95/100 || min(first, second) < all/4 {
			t.Errorf("of %d messages two relays published %d and %d, want 95%% in all and a quarter each", 20*rate, first, second)
		}
	})
}

// hanging is a broker whose calls for some keys only end with their context.
func hanging(hangs func(key string) bool) *broker {
	return &broker{answer: func(ctx context.Context, msg relay.Message) error {
		if hangs(msg.Key) {
			<-ctx.Done()
			return ctx.Err()
		}
		return nil
	}}
}

// A relay whose calls all hang releases its kept lanes.
func TestHangingRelayKeepsNoLanes(t *testing.T) {
	inMemory(t, 16, func(t *testing.T, m *memory, o *outbox.Outbox) {
		var hang sync.Map
		b := hanging(func(key string) bool { _, ok := hang.Load(key); return ok })
		stop := run(t, o, b, relay.Config{Owner: "me", Workers: 2, PublishConcurrency: 1, PublishTimeout: time.Minute, Grace: time.Millisecond})
		for lane := range 8 {
			m.enqueue(t, o, outbox.Message{Key: keyIn(lane, 16, 0)})
		}
		time.Sleep(500 * time.Millisecond)
		if n := m.owners()["me"]; n != 8 {
			t.Errorf("the relay keeps %d lanes, want 8", n)
		}
		for lane := range 2 {
			hang.Store(keyIn(lane, 16, 0), true)
			m.enqueue(t, o, outbox.Message{Key: keyIn(lane, 16, 0)})
		}
		o.Wake()
		time.Sleep(time.Second)
		if n := m.owners()["me"]; n != 2 {
			t.Errorf("%d lanes are held while both workers hang, want only the 2 with hanging calls", n)
		}
		stop()
	})
}

// A relay whose calls all hang also releases a lane whose last settle was still running when they began to hang.
func TestLaneKeptLateIsGivenBack(t *testing.T) {
	inMemory(t, 16, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.delay("settle", 200*time.Millisecond)
		hangs := keyIn(0, 16, 0)
		b := hanging(func(key string) bool { return key == hangs })
		stop := run(t, o, b, relay.Config{Owner: "me", Workers: 1, PublishConcurrency: 1, PublishTimeout: time.Minute, Grace: time.Millisecond})
		m.enqueue(t, o, outbox.Message{Key: keyIn(5, 16, 0)})
		o.Wake()
		time.Sleep(10 * time.Millisecond)
		m.enqueue(t, o, outbox.Message{Key: hangs})
		o.Wake()
		time.Sleep(3 * time.Second)
		if n := m.owners()["me"]; n != 1 {
			t.Errorf("%d lanes are held while the worker hangs, want only the one with the hanging call", n)
		}
		stop()
	})
}

// A drain ends even if another relay always holds a lane.
func TestDrainBesideTraffic(t *testing.T) {
	inMemory(t, 16, func(t *testing.T, m *memory, o *outbox.Outbox) {
		stop := run(t, o, &broker{}, relay.Config{Owner: "service"})
		feed, end := context.WithCancel(t.Context())
		var feeding sync.WaitGroup
		feeding.Go(func() {
			for n := 0; feed.Err() == nil; n++ {
				m.enqueue(t, o, outbox.Message{Key: keyIn(n%16, 16, 0)})
				o.Wake()
				time.Sleep(200 * time.Millisecond)
			}
		})
		time.Sleep(time.Second)
		began := time.Now()
		drain(t, m.open(t), &broker{}, relay.Config{Owner: "drain"})
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("the drain took %v, want at most 10s", took)
		}
		end()
		feeding.Wait()
		stop()
	})
}

// During a turn's last settle the worker serves other lanes. Messages that arrive
// meanwhile are found after the settle.
func TestSettleNeedsNoWorker(t *testing.T) {
	inMemory(t, 16, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.delay("settle", time.Second)
		b := &broker{}
		stop := run(t, o, b, relay.Config{Workers: 1, Retention: relay.NoRetention})
		began := time.Now()
		for lane := range 8 {
			m.enqueue(t, o, outbox.Message{Key: keyIn(lane, 16, 0)})
		}
		again := keyIn(0, 16, 0)
		time.Sleep(500 * time.Millisecond)
		if n := len(b.got()); n != 8 {
			t.Errorf("%d messages are published while the first is being settled, want all 8", n)
		}
		id := m.enqueue(t, o, outbox.Message{Key: again})[0]
		o.Wake()
		time.Sleep(time.Second)
		if times := b.times(id); len(times) != 1 || times[0].Sub(began) > 1100*time.Millisecond {
			t.Errorf("a message that arrived during its lane's settle was tried at %v, want once, right after the settle", times)
		}
		stop()
	})
}

// The relay reads parked messages only when the poll says some are due.
func TestDueIsAsked(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		b, ops := &broker{}, countOps(m)
		stop := run(t, o, b, relay.Config{})
		m.enqueue(t, o, outbox.Message{Key: "now"})
		time.Sleep(500 * time.Millisecond)
		if got := ops.take(); got["surface"]+got["due"] != 0 {
			t.Errorf("with nothing parked, the operations are %v, want no surface and no due", got)
		}
		m.enqueue(t, o, outbox.Message{Key: "later", Delay: time.Second})
		time.Sleep(3 * time.Second)
		stop()
		if got := ops.take(); got["surface"] == 0 || got["due"] == 0 || len(b.got()) != 2 {
			t.Errorf("with a scheduled message, the operations are %v and %d are published, want a surface, a due and 2", got, len(b.got()))
		}
	})
}

// Lanes with little traffic share their reads and settles. Losing one lane does not affect the others.
func TestTrickleSharesRounds(t *testing.T) {
	level.Long(t, "counts the cost of a large load")
	bubble.Test(t, func(t *testing.T) {
		m, e := newMemory(8), &events{}
		m.Full = true
		o, b, ops := m.open(t), &broker{}, countOps(m)
		stop := run(t, o, b, relay.Config{Observer: e})
		send := func(count int) {
			for n := range count {
				m.enqueue(t, o, outbox.Message{Key: keyIn(n%8, 8, 0)})
				time.Sleep(2 * time.Millisecond)
			}
		}
		send(500)
		ops.take()
		send(5000)
		if got := ops.take(); got["settle and archive"] > 101 || got["round"] > 450 || got["poll"] > 45 || got["ready"]+got["claim"]+got["extend"] > 0 {
			t.Errorf("operations in ten seconds: %v, want at most 101 settles, 450 rounds and 45 polls, and none for a single lane", got)
		}
		m.Mu.Lock()
		m.Lanes[3] = engine.Lane{Epoch: 9}
		m.Mu.Unlock()
		send(500)
		time.Sleep(time.Second)
		stop()
		lost := list[relay.LeaseLost](e)
		if len(lost) != 1 || len(b.got()) != 6000+lost[0].Accepted || len(m.DoneRows) != 6000 || count[relay.Claimed](e) != 9 {
			t.Errorf("%d publishes and %d claims for %d messages, after %+v; want one lost lease, 9 claims, and only its duplicates", len(b.got()), count[relay.Claimed](e), len(m.DoneRows), lost)
		}
	})
}
