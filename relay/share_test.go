package relay_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/relay"
)

// A relay that runs alone keeps lanes in which some messages fail, so healthy messages do not wait for another relay.
func TestLoneRelayKeepsItsLanes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := newMemory(1)
		m.Full = true
		o := m.open(t)
		b := &broker{answer: failingTopic("sick", errAway)}
		defer run(t, o, b, relay.Config{PollMax: 3 * time.Second})()
		m.enqueue(t, o, keyed("sick", 10)...)
		trickle(t, m, o, b, 300, 200*time.Millisecond, 4*time.Second)
	})
}

// A quiet topic is published beside ever new topics that hang.
func TestQuietTopicBesideManyThatHang(t *testing.T) {
	level.Long(t, "measures the pace under a large load")
	inMemory(t, 8, func(t *testing.T, m *memory, o *outbox.Outbox) {
		b := hanging(func(key string) bool { return key == "" })
		defer run(t, o, serial{b}, relay.Config{})()
		trickle(t, m, o, b, 1, time.Second, 2*time.Second)
		for minute := range 4 {
			for i := range 60 {
				m.enqueue(t, o, outbox.Message{Topic: fmt.Sprint("sick", minute, "-", i)})
				time.Sleep(time.Second)
			}
			trickle(t, m, o, b, 1, 0, 23*time.Second)
		}
	})
}

// Relays add up until there are as many as lanes, since each may use all its calls in one lane.
func TestRelaysAddUp(t *testing.T) {
	level.Large(t)
	seconds := level.Size(20, 10)
	for _, c := range []struct{ lanes, relays int }{{1, 1}, {8, 4}, {8, 8}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			if c.relays > 4 {
				level.Long(t, "measures the pace of eight relays")
			}
			listed(t, c.lanes, func(t *testing.T, m *memory, o *outbox.Outbox) {
				m.enqueue(t, o, keyed("a", 50*seconds*c.relays)...)
				b := &broker{answer: func(_ context.Context, msg relay.Message) error {
					time.Sleep(time.Second/2 + time.Duration(msg.Seq*37%1000)*time.Millisecond)
					return nil
				}}
				for i := range c.relays {
					cfg := sixteen
					cfg.Owner, cfg.Batch = fmt.Sprint("relay-", i), 100
					defer run(t, o, serial{b}, cfg)()
					time.Sleep(time.Second)
				}
				time.Sleep(time.Duration(seconds) * time.Second)
				before := len(b.got())
				time.Sleep(time.Duration(seconds) * time.Second)
				if n, ideal := len(b.got())-before, seconds*16*c.relays; n < ideal*9/10 {
					t.Errorf("%d relays on %d lanes published %d messages, want nine tenths of %d", c.relays, c.lanes, n, ideal)
				}
			})
		})
	}
}

// A slow call does not hold up the other keys of its lane, during a burst or after it.
func TestSlowCallClosesNoLane(t *testing.T) {
	level.Long(t, "measures the pace under a large load")
	for _, relays := range []int{1, 2} {
		listed(t, 8, func(t *testing.T, m *memory, o *outbox.Outbox) {
			b, cfg := &broker{}, sixteen
			b.answer = func(ctx context.Context, msg relay.Message) error {
				time.Sleep(200 * time.Millisecond)
				return ofType("slow", taking(5*time.Minute))(ctx, msg)
			}
			cfg.PublishTimeout, cfg.Grace = time.Hour, time.Hour
			m.enqueue(t, o, outbox.Message{Type: "slow", Key: keyIn(0, 8, 0)})
			for range relays {
				defer run(t, o, handlers{b}, cfg)()
			}
			time.Sleep(2 * time.Second)
			var first []uuid.UUID
			for n := range 100 {
				first = append(first, m.enqueue(t, o, outbox.Message{Key: keyIn(0, 8, 1+n)})...)
			}
			m.enqueue(t, o, keyed("a", 5000)...)
			time.Sleep(20 * time.Second)
			b.wantAccepted(t, first...)
		})
	}
}

// A relay that cannot publish a topic leaves it to one that can, even if that one is busy. Other topics go on.
func TestSickRelayHandsOver(t *testing.T) {
	for name, a := range map[string]answer{"hangs": hang, "unavailable": always(errAway), "refused": always(errors.New("wrong password"))} {
		for _, load := range []int{0, level.Size(4000, 2000)} {
			t.Run(fmt.Sprint(name, " ", load), func(t *testing.T) {
				level.LongUnless(t, load == 0)
				listed(t, 2, func(t *testing.T, m *memory, o *outbox.Outbox) {
					sick, well := &broker{answer: func(ctx context.Context, msg relay.Message) error {
						time.Sleep(300 * time.Millisecond)
						return ofType("far", a)(ctx, msg)
					}}, &broker{answer: taking(300 * time.Millisecond)}
					cfg := sixteen
					cfg.Owner, cfg.RetryMax = "sick", time.Second
					defer run(t, o, handlers{sick}, cfg)()
					var far []uuid.UUID
					for i := range 400 {
						m.enqueue(t, o, outbox.Message{Key: keyIn(0, 2, i)})
						if i%20 == 0 && i < 200 {
							far = append(far, m.enqueue(t, o, outbox.Message{Type: "far", Key: keyIn(0, 2, 400+i)})...)
						}
						if time.Sleep(100 * time.Millisecond); i == 50 {
							for n := range load { // more than the relay can publish until the end
								m.enqueue(t, o, outbox.Message{Key: keyIn(1, 2, n%100)})
							}
							cfg.Owner = "well"
							defer run(t, o, handlers{well}, cfg)()
						}
					}
					well.wantAccepted(t, far...)
				})
			})
		}
	}
}

// The only relay keeps a lane that fails, even if it reads the list of relays before its own first heartbeat.
func TestOnlyRelayYieldsToNobody(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.Around = func(_ context.Context, op string, _ int, do func() error) error {
			if op == "announce" {
				time.Sleep(10 * time.Second)
			}
			return do()
		}
		id := m.enqueue(t, o, outbox.Message{Key: "poison", Topic: "sick"})[0]
		b := &broker{answer: failingID(id, errAway)}
		defer run(t, o, b, relay.Config{})()
		trickle(t, m, o, b, 6, 2*time.Second, 1300*time.Millisecond)
	})
}

// With calls that last longer than a turn, every lane still gets its calls.
func TestEveryLaneGetsACall(t *testing.T) {
	inMemory(t, 8, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.enqueue(t, o, keyed("a", 400)...)
		b := &broker{answer: taking(7 * time.Second)}
		defer run(t, o, serial{b}, relay.Config{Workers: 2, PublishConcurrency: 1})()
		time.Sleep(time.Minute)
		lanes := make(map[int]bool)
		for _, msg := range b.got() {
			lanes[msg.Lane] = true
		}
		if len(lanes) != 8 {
			t.Errorf("the lanes %v had calls, want all 8", lanes)
		}
	})
}

// A relay whose calls fail polls rarely, so that a relay that works finds new messages first.
func TestFailingRelayPollsRarely(t *testing.T) {
	listed(t, 2, func(t *testing.T, m *memory, o *outbox.Outbox) {
		e := &events{}
		stop := run(t, o, &broker{answer: always(errAway)}, relay.Config{Observer: e})
		for i := range 600 {
			m.enqueue(t, o, outbox.Message{Key: keyIn(0, 2, i)})
			time.Sleep(100 * time.Millisecond)
		}
		if stop(); count[relay.Polled](e) > 100 {
			t.Errorf("%d polls in a minute, want at most 100", count[relay.Polled](e))
		}
	})
}

// A relay that runs alone never gives up a lane for its failures, whether it runs or drains.
func TestLoneRelayHandsNothingOver(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		b, e := &broker{answer: failingTopic("sick", errAway)}, &events{}
		m.enqueue(t, o, keyed("sick", 1)...)
		stop := run(t, o, b, relay.Config{Observer: e})
		trickle(t, m, o, b, 100, 500*time.Millisecond, 1300*time.Millisecond)
		if stop(); count[relay.Claimed](e) != 1 {
			t.Errorf("%d claims, want 1", count[relay.Claimed](e))
		}
		r := newRelay(t, o, b, relay.Config{})
		for range 10 {
			ids := m.enqueue(t, o, outbox.Message{})
			if err := r.Drain(t.Context(), nil); err != nil {
				t.Fatal(err)
			}
			b.wantAccepted(t, ids...)
			time.Sleep(time.Second)
		}
	})
}

// A Drain leaves a lane in which it has failed to another relay, but only while that one runs.
func TestDrainNoticesThatItIsAlone(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.delay("settle", time.Millisecond) // the list of relays arrives before the lane is released
		stopOther := run(t, o, &broker{}, relay.Config{Owner: "other", PollMin: time.Hour, PollMax: time.Hour})
		time.Sleep(time.Second)
		b := &broker{answer: failingTopic("sick", errAway)}
		r := newRelay(t, o, b, relay.Config{PollMax: time.Minute, Lease: 3 * time.Minute})
		drain := func(enough bool) {
			if err := r.Drain(t.Context(), func() bool { return enough }); err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * r.Config().Turn)
		}
		m.enqueue(t, o, keyed("sick", 10)...)
		drain(false)
		ids := m.enqueue(t, o, outbox.Message{})
		drain(true)
		if len(b.got()) > 0 {
			t.Fatal("the lane was not left to the other relay")
		}

		stopOther()
		drain(true) // reads the list of relays
		drain(true)
		b.wantAccepted(t, ids...)
	})
}

// While a lane waits for a hanging call before its handover, its healthy topics go on.
func TestHandoverHoldsUpNoHealthyTopic(t *testing.T) {
	level.Large(t)
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		b := hanging(func(key string) bool { return strings.HasPrefix(key, "sick") })
		m.enqueue(t, o, keyed("sick", 500)...)
		for range 2 {
			defer run(t, o, serial{b}, relay.Config{PublishTimeout: 30 * time.Second, Grace: time.Millisecond})()
		}
		time.Sleep(2 * time.Minute)
		trickle(t, m, o, b, 300, 500*time.Millisecond, 5*time.Second)
	})
}

// A relay that can publish nothing gives its lane up, although ever new topics come that it has not tried.
func TestSickRelayGivesUpNewTopics(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		defer run(t, o, serial{&broker{answer: hang}}, relay.Config{Grace: time.Millisecond})()
		well := &broker{}
		for i := range 100 {
			m.enqueue(t, o, keyed(fmt.Sprint("tenant", i), 1)...)
			if time.Sleep(500 * time.Millisecond); i == 1 {
				defer run(t, o, well, relay.Config{})()
			}
		}
		if n := len(well.got()); n < 90 {
			t.Errorf("the other relay published %d of 100 messages, want at least 90", n)
		}
	})
}

// A relay whose calls all hang claims no more lanes.
func TestHangingRelayClaimsNothing(t *testing.T) {
	listed(t, 8, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.enqueue(t, o, outbox.Message{Key: keyIn(0, 8, 0)})
		defer run(t, o, &broker{answer: hang}, relay.Config{Owner: "me", Workers: 1, PublishConcurrency: 1, PublishTimeout: time.Hour, Grace: time.Millisecond})()
		time.Sleep(5 * time.Second)
		m.enqueue(t, o, keyed("a", 100)...)
		if time.Sleep(time.Minute); m.owners()["me"] != 1 {
			t.Errorf("it holds %d lanes, want 1", m.owners()["me"])
		}
	})
}

// A turn may last for only one call, so new messages get the first call of every second turn.
func TestNewMessagesGetEverySecondTurn(t *testing.T) {
	var first []string
	for epoch := range int64(2) {
		inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
			m.enqueue(t, o, keyed("retry", 1)...)
			drain(t, o, &broker{answer: always(relay.RetryAfter(errors.New("not now"), time.Second))}, relay.Config{})
			time.Sleep(time.Minute)
			m.enqueue(t, o, keyed("new", 1)...)
			m.Lanes[0].Epoch = epoch
			b := &broker{}
			drain(t, o, b, relay.Config{Workers: 1, PublishConcurrency: 1})
			first = append(first, b.got()[0].Topic)
		})
	}
	if first[0] == first[1] {
		t.Errorf("two turns began with %v, want one with each", first)
	}
}
