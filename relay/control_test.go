package relay_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/relay"
)

// controlled is an outbox in virtual time whose engine has controls. Each of its operations takes a millisecond.
type controlled struct {
	*memory
	t   *testing.T
	o   *outbox.Outbox
	op  *outbox.Operator
	ops map[string]int // guarded by Mu
}

var payments = outbox.Scope{Topic: "payments"}

// aPoll is the longest pause between polls, with time for a few statements.
const aPoll = 1300 * time.Millisecond

func withControls(t *testing.T, lanes int, f func(t *testing.T, c *controlled)) {
	t.Helper()
	bubble.Test(t, func(t *testing.T) {
		c := &controlled{memory: newMemory(lanes), t: t, ops: map[string]int{}}
		c.Full = true
		c.Fail = func(op string) error { c.ops[op]++; return nil }
		c.delay("", time.Millisecond)
		c.o = c.open(t)
		var err error
		c.op, err = c.o.As("ada", "incident")
		c.must(err)
		f(t, c)
	})
}

func (c *controlled) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *controlled) resume(s outbox.Scope) {
	c.t.Helper()
	_, err := c.op.Resume(c.t.Context(), s)
	c.must(err)
}

// fill enqueues n messages of a topic, spread over some keys, or without keys. Their payloads count up.
func (c *controlled) fill(topic string, n, keys int) {
	c.t.Helper()
	messages := make([]outbox.Message, n)
	for i := range messages {
		if messages[i] = (outbox.Message{Topic: topic, Payload: fmt.Appendf(nil, "%06d", i)}); keys > 0 {
			messages[i].Key = fmt.Sprint(topic, i%keys)
		}
	}
	c.enqueue(c.t, c.o, messages...)
}

// count returns how often each operation has run since the last call.
func (c *controlled) count() map[string]int {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	defer clear(c.ops)
	return maps.Clone(c.ops)
}

// of returns a topic's accepted messages.
func (b *broker) of(topic string) []relay.Message {
	return slices.DeleteFunc(b.got(), func(m relay.Message) bool { return m.Topic != topic })
}

// wantAll checks that a topic's n messages were accepted once, at their first attempt and in the order of their keys.
func (b *broker) wantAll(t *testing.T, topic string, n int) {
	t.Helper()
	got, last := b.of(topic), map[string]string{}
	for _, m := range got {
		if m.Attempt != 1 || m.Key != "" && string(m.Payload) <= last[m.Key] {
			t.Fatalf("message %s came after %s, at attempt %d", m.Payload, last[m.Key], m.Attempt)
		}
		last[m.Key] = string(m.Payload)
	}
	if len(got) != n {
		t.Fatalf("%d messages of %s were accepted, want %d", len(got), topic, n)
	}
}

func TestUnusedControlsCostNoStatement(t *testing.T) {
	withControls(t, 4, func(t *testing.T, c *controlled) {
		defer run(t, c.o, &broker{}, relay.Config{PurgeEvery: time.Hour})() // a purge reads the stored retention
		time.Sleep(time.Second)
		c.count()
		for range 100 {
			c.fill("orders", 3, 3)
			time.Sleep(3 * time.Second)
		}
		ops := c.count()
		if n := ops["clock"] + ops["entries"] + ops["swap"] + ops["shelves"] + ops["unshelve"]; n > 0 || ops["poll"] == 0 {
			t.Errorf("the relay ran %v, want nothing for controls", ops)
		}
	})
}

func TestPauseAndResume(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		withControls(t, 4, func(t *testing.T, c *controlled) {
			b, e := &broker{ordered: ordered}, &events{}
			stop := run(t, c.o, b, relay.Config{Batch: 50, Observer: e})
			time.Sleep(time.Minute)
			c.must(c.op.Pause(t.Context(), payments, 0))
			c.fill("payments", 600, 20)
			c.fill("orders", 100, 20)
			behind := c.enqueue(t, c.o, outbox.Message{Topic: "mail", Key: "payments0", Payload: []byte("1")})
			time.Sleep(2 * aPoll)
			if b.wantAll(t, "orders", 100); len(b.got()) != 100 || count[relay.Failed](e) > 0 {
				t.Fatalf("got %d messages and %d failures, want only the orders", len(b.got()), count[relay.Failed](e))
			}
			c.count()
			time.Sleep(time.Minute)
			if ops := c.count(); ops["claim"]+ops["due"]+ops["ready"] > 0 {
				t.Errorf("during the pause the relay ran %v, want no work in any lane", ops)
			}
			stop()

			c.resume(payments) // no relay hears of it
			drain(t, c.o, b, relay.Config{Batch: 50})
			b.wantAll(t, "payments", 600)
			if got := slices.DeleteFunc(b.got(), func(m relay.Message) bool { return m.Key != "payments0" }); got[len(got)-1].ID != behind[0] {
				t.Error("a message of another topic has overtaken its paused key")
			}
		})
	}
}

func TestTimedPauseEnds(t *testing.T) {
	for _, scope := range []outbox.Scope{payments, {Type: "test"}, {}} {
		withControls(t, 2, func(t *testing.T, c *controlled) {
			c.Skew = -time.Hour
			c.must(c.op.Pause(t.Context(), scope, time.Minute))
			c.fill("payments", 10, 0)
			b := &broker{}
			drain(t, c.o, b, relay.Config{}) // it does not wait for a pause
			defer run(t, c.o, b, relay.Config{})()
			if time.Sleep(58 * time.Second); len(b.got()) > 0 {
				t.Fatalf("%v: a message was published during the pause", scope)
			}
			time.Sleep(2*time.Second + aPoll)
			b.wantAll(t, "payments", 10)

			time.Sleep(11 * time.Minute)
			c.count()
			time.Sleep(time.Minute)
			if ops := c.count(); ops["shelves"]+ops["clock"] > 0 {
				t.Errorf("%v: long after the pause the relay ran %v, want nothing for controls", scope, ops)
			}
		})
	}
}

// A pause also stops the messages that a relay has already read. The relay confirms it when their calls have ended.
func TestPauseReachesTheWindow(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		c.fill("payments", 100, 1)
		b := &broker{answer: taking(5 * time.Second)}
		defer run(t, c.o, b, relay.Config{})()
		time.Sleep(6 * time.Second)
		c.must(c.op.Pause(t.Context(), payments, 0))
		if ob, err := c.o.AwaitRelays(t.Context()); err != nil || len(ob.Pending)+len(ob.Unaware) > 0 {
			t.Fatalf("AwaitRelays returned %+v and %v", ob, err)
		}
		b.wantAll(t, "payments", 2)
		time.Sleep(time.Minute)
		b.wantAll(t, "payments", 2)
	})
}

// A slow call keeps its lane from being released during a pause. The lane's other keys must not wait for it afterwards.
func TestResumeBesideSlowCall(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		c.fill("slow", 2, 1)
		b := &broker{answer: slowTopic(time.Minute)}
		defer run(t, c.o, b, relay.Config{PublishTimeout: time.Hour})()
		time.Sleep(aPoll)
		c.must(c.op.Pause(t.Context(), outbox.Scope{}, 0))
		time.Sleep(aPoll)
		c.fill("payments", 10, 2)
		time.Sleep(aPoll)
		b.wantAll(t, "payments", 0)

		c.resume(outbox.Scope{})
		time.Sleep(aPoll)
		b.wantAll(t, "payments", 10)
		time.Sleep(2 * time.Minute)
		b.wantAll(t, "slow", 2)
	})
}

// Without the new rules a relay takes no new lane, since it might publish what is paused.
func TestUnreadRulesStopClaims(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		c.must(c.op.Pause(t.Context(), payments, 0))
		c.fill("payments", 1, 1)
		c.failAlways("entries", dialect.Other)
		b := &broker{}
		defer run(t, c.o, b, relay.Config{})()
		if time.Sleep(time.Minute); len(b.got()) > 0 {
			t.Error("a paused message was published")
		}
	})
}

// busiest returns the most tries within any period.
func (b *broker) busiest(period time.Duration) (most int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := slices.Concat(slices.Collect(maps.Values(b.tries))...)
	slices.SortFunc(all, time.Time.Compare)
	for i, first := 0, 0; i < len(all); i++ {
		for all[i].Sub(all[first]) > period {
			first++
		}
		most = max(most, i-first+1)
	}
	return most
}

func TestPaceIsReachedAndKept(t *testing.T) {
	for _, p := range []struct {
		rate         float64
		relays, keys int
		ordered      bool
	}{{50, 1, 0, false}, {50, 3, 40, true}, {50, 2, 1, false}, {50, 1, 1, true}, {7, 3, 0, false}, {0.2, 3, 5, false}} {
		t.Run(fmt.Sprintf("%+v", p), func(t *testing.T) {
			level.LongUnless(t, p.relays == 3)
			withControls(t, 4, func(t *testing.T, c *controlled) {
				c.must(c.op.Pace(t.Context(), payments, p.rate))
				backlog := level.Size(1500, 100+int(22*p.rate))
				c.fill("payments", backlog, p.keys)
				b := &broker{ordered: p.ordered, answer: taking(time.Millisecond)}
				for range p.relays {
					defer run(t, c.o, b, relay.Config{})()
				}
				time.Sleep(20 * time.Second)
				if got := len(b.got()); float64(got) < 19*p.rate {
					t.Errorf("%d messages in 20 s, want the rate", got)
				}
				for _, period := range []time.Duration{time.Second, 10 * time.Second} {
					if got, most := b.busiest(period), p.rate*period.Seconds()+float64(p.relays+1)*max(1, p.rate/5); float64(got) > most {
						t.Errorf("%d tries within %v, want at most %v", got, period, most)
					}
				}
				c.must(c.op.Pace(t.Context(), payments, outbox.NoLimit))
				time.Sleep(5 * time.Second)
				b.wantAll(t, "payments", backlog)
			})
		})
	}
}

func TestPaceSlowsNothingElse(t *testing.T) {
	level.Long(t, "measures the pace under a large load")
	for _, keys := range []int{0, 1, 100} {
		t.Run(fmt.Sprint(keys, " keys"), func(t *testing.T) {
			withControls(t, 1, func(t *testing.T, c *controlled) {
				c.must(c.op.Pace(t.Context(), outbox.Scope{Topic: "slow"}, 5))
				c.fill("slow", 2*dialect.MaxExcepted, keys)
				c.fill("orders", 1000, 50)
				c.delay("", 20*time.Millisecond) // so the first shelved messages return before the last have left
				b := &broker{answer: slowTopic(100 * time.Millisecond)}
				defer run(t, c.o, b, relay.Config{})()
				time.Sleep(10 * time.Second) // shelving 40 batches takes about six
				b.wantAll(t, "orders", 1000)
			})
		})
	}
}

// Traffic below the rate stays in the ready table, although it comes in bursts.
func TestLightTrafficIsNotShelved(t *testing.T) {
	withControls(t, 4, func(t *testing.T, c *controlled) {
		c.must(c.op.Pace(t.Context(), payments, 50))
		b, e := &broker{}, &events{}
		defer run(t, c.o, b, relay.Config{Observer: e})()
		for range 20 {
			c.fill("payments", 30, 0)
			c.o.Wake()
			time.Sleep(time.Second)
		}
		if b.wantAll(t, "payments", 600); slices.ContainsFunc(list[relay.Settled](e), func(s relay.Settled) bool { return s.Shelved > 0 }) {
			t.Error("messages were shelved")
		}
	})
}

func TestShelvedMessagesGoBeforeNewOnes(t *testing.T) {
	withControls(t, 2, func(t *testing.T, c *controlled) {
		c.must(c.op.Pace(t.Context(), outbox.Scope{}, 20))
		c.fill("payments", 200, 200) // random ids could leave one lane with far more
		b := &broker{}
		defer run(t, c.o, b, relay.Config{})()
		time.Sleep(2 * time.Second)
		for range 100 {
			c.fill("orders", 6, 0)
			time.Sleep(100 * time.Millisecond)
		}
		b.wantAll(t, "payments", 200)
	})
}

func TestPacesCombine(t *testing.T) {
	withControls(t, 2, func(t *testing.T, c *controlled) {
		c.must(errors.Join(c.op.Pace(t.Context(), payments, 20), c.op.Pace(t.Context(), outbox.Scope{}, 30)))
		c.fill("payments", 100, 0)
		b := &broker{}
		defer run(t, c.o, b, relay.Config{})()
		time.Sleep(2 * time.Second)
		for range 100 {
			c.fill("orders", 5, 0)
			time.Sleep(100 * time.Millisecond)
		}
		b.wantAll(t, "payments", 100)
		if got := len(b.got()); got < 300 || b.busiest(time.Second) > 30+2*6 {
			t.Errorf("%d messages in 12 s and up to %d in one, want 30 a second", got, b.busiest(time.Second))
		}
	})
}

// Far more messages come than the pace allows. Those that expire must not keep the others from their tokens.
func TestPaceWithExpiringBacklog(t *testing.T) {
	level.Large(t)
	withControls(t, 4, func(t *testing.T, c *controlled) {
		c.must(errors.Join(c.op.Pace(t.Context(), payments, 2), c.op.Expire(t.Context(), payments, 3*time.Second)))
		c.delay("", 10*time.Millisecond)
		b := &broker{}
		defer run(t, c.o, b, relay.Config{})()
		for range 40 {
			c.fill("payments", 200, 0)
			time.Sleep(time.Second)
		}
		c.Mu.Lock()
		defer c.Mu.Unlock()
		if got := len(b.got()); got < 70 || len(c.ParkedRows) > 2000 {
			t.Errorf("%d messages are published after 40 s and %d are parked, want about 80 and those of a few seconds", got, len(c.ParkedRows))
		}
	})
}

func TestConfigNamesTheDestination(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		c.must(c.op.Pause(t.Context(), outbox.Scope{Destination: "bank"}, 0))
		for want, destination := range []string{"bank", "shop"} {
			c.fill(destination, 1, 0)
			b := &broker{}
			drain(t, c.o, b, relay.Config{Destination: destination})
			b.wantAll(t, destination, want)
		}
	})
}

func TestPaceAfterAnOutage(t *testing.T) {
	level.Large(t)
	withControls(t, 4, func(t *testing.T, c *controlled) {
		c.must(c.op.Pace(t.Context(), payments, 50))
		c.fill("payments", 1000, 0)
		b := &broker{answer: failingFor(time.Minute, errAway)}
		for range 2 {
			defer run(t, c.o, b, relay.Config{BreakerMax: time.Second})()
		}
		time.Sleep(90 * time.Second)
		if b.wantAll(t, "payments", 1000); b.busiest(time.Second) > 50+3*10 {
			t.Errorf("%d tries within a second, want about 50", b.busiest(time.Second))
		}
	})
}

// Health checks see only retries, so a slow pace must not shelve all the messages that fail.
func TestPaceLeavesAFailureInSight(t *testing.T) {
	for _, failure := range []error{errAway, errors.New("declined")} {
		withControls(t, 4, func(t *testing.T, c *controlled) {
			c.must(c.op.Pace(t.Context(), payments, 0.05))
			ids := c.enqueue(t, c.o, keyed("payments", 20)...)
			defer run(t, c.o, &broker{answer: always(failure)}, relay.Config{})()
			for second := range 300 {
				time.Sleep(time.Second)
				seen := false
				for _, id := range ids {
					state, row := c.State(id)
					seen = seen || state == outbox.Retry && row.Reason == failure.Error()
				}
				if !seen {
					t.Fatalf("after %d seconds, no retry shows the failure %q", second+1, failure)
				}
			}
		})
	}
}

func TestShelvingKeepsAttemptsAndReason(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		ids := c.enqueue(t, c.o, outbox.Message{Topic: "payments", Key: "k"})
		b := &broker{answer: failingID(ids[0], errors.New("declined"))}
		defer run(t, c.o, b, relay.Config{})()
		time.Sleep(3 * time.Second)
		c.must(c.op.Pause(t.Context(), payments, 0))
		time.Sleep(time.Hour)
		if state, row := c.State(ids[0]); state != outbox.Shelved || row.Attempts != len(b.times(ids[0])) || row.Reason != "declined" || !row.Blocking {
			t.Errorf("the message is %s after %d tries: %+v", state, len(b.times(ids[0])), row)
		}
	})
}

// A shop calls Drain, which must wait for a pace and report a pause.
func TestDrainWithControls(t *testing.T) {
	withControls(t, 2, func(t *testing.T, c *controlled) {
		c.must(errors.Join(c.op.Pause(t.Context(), payments, 0), c.op.Pace(t.Context(), payments, 10)))
		c.fill("payments", 50, 5)
		b := &broker{}
		r := newRelay(t, c.o, b, relay.Config{})
		if c.must(r.Drain(t.Context(), nil)); !r.Shelved() || len(b.got()) > 0 {
			t.Fatalf("after a Drain during the pause, Shelved is %v and %d messages are published", r.Shelved(), len(b.got()))
		}
		c.resume(payments)
		c.must(r.Drain(t.Context(), nil))
		if b.wantAll(t, "payments", 50); r.Shelved() {
			t.Error("Shelved is true with an empty outbox")
		}
	})
}

func TestDeadlineEndsRetries(t *testing.T) {
	for _, skew := range []time.Duration{-time.Hour, time.Hour} {
		withControls(t, 1, func(t *testing.T, c *controlled) {
			c.Skew = skew
			end := time.Now().Add(time.Minute)
			ids := c.enqueue(t, c.o, outbox.Message{Key: "k", Deadline: end.Add(skew)}, outbox.Message{Key: "k"})
			b, e := &broker{answer: failingID(ids[0], errors.New("no"))}, &events{}
			defer run(t, c.o, b, relay.Config{RetryMin: 40 * time.Second, RetryMax: time.Hour, Observer: e})()
			if time.Sleep(59 * time.Second); len(b.got()) > 0 {
				t.Fatal("the key was freed before the deadline")
			}
			time.Sleep(time.Second + 2*aPoll)
			b.wantAccepted(t, ids[1])
			if state, _ := c.State(ids[0]); state != outbox.Expired || count[relay.Expired](e) != 1 || slices.ContainsFunc(b.times(ids[0]), end.Before) {
				t.Errorf("the message is %s after tries at %v", state, b.times(ids[0]))
			}
		})
	}
}

func TestWhatExpires(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		withControls(t, 1, func(t *testing.T, c *controlled) {
			c.must(c.op.Expire(t.Context(), outbox.Scope{Topic: "codes"}, time.Minute))
			header := func(value string) map[string]string { return map[string]string{"expirytime": value} }
			old := c.enqueue(t, c.o, outbox.Message{Topic: "codes", Key: "k"}, outbox.Message{Key: "k"},
				outbox.Message{Key: "k", Headers: header("1999-12-31 23:00:00+00")}, outbox.Message{Key: "k", Headers: header("soon")},
				outbox.Message{Topic: "codes", Key: "k", Revision: 1, Headers: header("1999-12-31T23:00:00Z")},
				outbox.Message{Topic: "codes", Deadline: time.Now().Add(time.Second)})
			c.ReadyRows[5].Replay = 1
			time.Sleep(2 * time.Minute)
			young := c.enqueue(t, c.o, outbox.Message{Topic: "codes", Key: "k", Deadline: time.Now().Add(time.Hour)})
			want := time.Now().Add(time.Minute).UTC().Format(time.RFC3339Nano)
			b := &broker{ordered: ordered}
			drain(t, c.o, b, relay.Config{})
			b.published(t, "k", append(append(old[1:2:2], old[3:5]...), young...))
			b.wantAccepted(t, old[5])
			for _, m := range b.got() {
				if got := m.Headers["expirytime"]; m.ID == young[0] && got != want || m.ID == old[5] && got != "" {
					t.Errorf("message %v has the expirytime %q", m.ID, got)
				}
			}
		})
	}
}

// The deadline may pass between the relay's decision and the call, here while a mark is stored.
func TestDeadlineAtTheLastMoment(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		c.Lanes[0].Owner, c.Lanes[0].Epoch = "crashed", 1
		ids := c.enqueue(t, c.o, outbox.Message{Deadline: time.Now().Add(3 * time.Second)}, outbox.Message{})
		var settles atomic.Int64
		c.Around = func(_ context.Context, op string, _ int, do func() error) error {
			if op == "settle" && settles.Add(1) == 1 {
				time.Sleep(4 * time.Second)
			}
			return do()
		}
		b := &broker{ordered: true}
		drain(t, c.o, b, relay.Config{})
		b.wantAccepted(t, ids[1])
		if state, _ := c.State(ids[0]); state != outbox.Expired || len(b.times(ids[0])) > 0 || settles.Load() == 0 {
			t.Errorf("the message is %s after %d tries and %d marks", state, len(b.times(ids[0])), settles.Load())
		}
	})
}

// A relay that only a shop wakes is no reason to wait. So it must notice by itself that its claim took long.
func TestLateClaimPollsAgain(t *testing.T) {
	for _, enough := range []bool{false, true} {
		withControls(t, 1, func(t *testing.T, c *controlled) {
			c.fill("payments", 1, 1)
			c.fill("orders", 1, 1)
			c.Around = func(_ context.Context, op string, _ int, do func() error) error {
				if op == "claim" {
					c.must(c.op.Pause(t.Context(), payments, 0))
					time.Sleep(3 * time.Second)
				}
				return do()
			}
			b := &broker{}
			c.must(newRelay(t, c.o, b, relay.Config{PollMax: time.Minute}).Drain(t.Context(), func() bool { return enough }))
			b.wantAll(t, "payments", 0)
			b.wantAll(t, "orders", 1)
		})
	}
}

// waitingHandler is a broker whose calls wait for a turn, as a consumer's do.
type waitingHandler struct {
	broker
	rules handling.Rules
}

func (h *waitingHandler) Classify(string, string) relay.Class { return relay.Class{Rules: &h.rules} }

func TestPacedHandlersDoNotPileUp(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		c.must(c.op.Pace(t.Context(), payments, 1))
		c.fill("payments", 20, 0)
		free := time.Now().Add(10 * time.Second)
		h := &waitingHandler{rules: handling.Rules{Enter: func(context.Context) (func(), error) {
			time.Sleep(time.Until(free))
			return func() {}, nil
		}}}
		drain(t, c.o, h, relay.Config{})
		if h.wantAll(t, "payments", 20); h.busiest(time.Second) > 3 {
			t.Errorf("%d handlers began within a second, want at most 3", h.busiest(time.Second))
		}
	})
}

func TestLostConfirmationIsRenewed(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		c.must(c.op.Pause(t.Context(), payments, 0))
		defer run(t, c.o, &broker{}, relay.Config{})()
		time.Sleep(time.Second)
		c.Mu.Lock()
		c.EntryRows = slices.DeleteFunc(c.EntryRows, func(e dialect.Entry) bool { return e.Kind != dialect.RuleKind })
		c.Mu.Unlock()
		for _, want := range []int{1, 0} {
			if ob, err := c.o.Obedience(t.Context()); err != nil || len(ob.Unaware) != want {
				t.Errorf("got %+v and %v, want %d unaware relays", ob, err, want)
			}
			time.Sleep(time.Minute)
		}
	})
}
