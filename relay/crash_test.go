package relay_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	engine "github.com/outbox-suite/outbox/internal/testing/memory"
	"github.com/outbox-suite/outbox/relay"
)

// live runs one relay after another for an hour. A message with the type or payload "killer" ends the relay: from then
// on, nothing reaches the database. It returns the number of crashes.
func live(t *testing.T, m *memory, o *outbox.Outbox, b *broker, cfg relay.Config) (crashes int) {
	t.Helper()
	var dead atomic.Bool
	m.Around = func(_ context.Context, _ string, _ int, do func() error) error {
		if time.Sleep(time.Millisecond); dead.Load() {
			return classError(dialect.Transient)
		}
		return do()
	}
	killed := make(chan struct{}, 1)
	b.answer = func(_ context.Context, msg relay.Message) error {
		kills := msg.Type == "killer" || string(msg.Payload) == "killer"
		if b.ordered && !kills && !dead.Load() {
			return nil // a call has hundreds of messages
		}
		if time.Sleep(5 * time.Millisecond); kills && !dead.Swap(true) {
			killed <- struct{}{}
		}
		if msg.Topic == "slow" {
			time.Sleep(3 * time.Second) // longer than a turn
		}
		if time.Sleep(20 * time.Millisecond); dead.Load() {
			return errAway
		}
		return nil
	}
	var p relay.Publisher = serial{b}
	if b.ordered {
		p = b
	}
	cfg.Grace = time.Millisecond
	for end := time.After(time.Hour); ; crashes++ {
		stop := run(t, o, p, cfg)
		select {
		case <-end:
			stop()
			return crashes
		case <-killed:
			stop()
			time.Sleep(5 * time.Second) // its calls end
			dead.Store(false)
		}
	}
}

func TestCrashingMessageDiesAlone(t *testing.T) {
	level.Large(t)
	for name, c := range map[string]struct {
		killers, attempts int
		owner             string
	}{
		"one":                {1, 3, ""},
		"one attempt":        {1, 1, ""},
		"many":               {20, 1, ""},
		"a name that recurs": {1, 3, "pod-0"},
	} {
		t.Run(name, func(t *testing.T) {
			listed(t, 4, func(t *testing.T, m *memory, o *outbox.Outbox) {
				others := m.enqueue(t, o, append(keyed("slow", 20), typed("before", 100)...)...)
				killers := m.enqueue(t, o, typed("killer", c.killers)...)
				others = append(others, m.enqueue(t, o, typed("after", 100)...)...)
				b, e := &broker{}, &events{}
				crashes := live(t, m, o, b, relay.Config{MaxAttempts: c.attempts, Owner: c.owner, Observer: e})
				if most := c.killers * (c.attempts + 2); crashes > most {
					t.Errorf("%d crashes, want at most %d", crashes, most)
				}
				for _, id := range killers {
					if state, row := m.State(id); state != dialect.Dead || row.Attempts != c.attempts || !strings.Contains(row.Reason, "the process ended") {
						t.Errorf("a killer is %s after %d attempts, with the reason %q; want dead after %d", state, row.Attempts, row.Reason, c.attempts)
					}
					if !slices.ContainsFunc(list[relay.Suspected](e), func(s relay.Suspected) bool { return s.ID == id }) {
						t.Error("no event names a killer")
					}
				}
				m.wantState(t, "done", others...)
				if slices.ContainsFunc(b.got(), func(msg relay.Message) bool { return msg.Attempt > 1 }) {
					t.Error("a neighbour lost an attempt")
				}
			})
		})
	}
}

// The log of each process has one line and one count for the harmless suspects. It names the killer when that returns.
func TestLogCondensesSuspects(t *testing.T) {
	level.Large(t)
	listed(t, 4, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.enqueue(t, o, typed("before", 100)...)
		killer := m.enqueue(t, o, typed("killer", 1)...)[0]
		m.enqueue(t, o, typed("after", 100)...)
		e := &events{}
		live(t, m, o, &broker{}, relay.Config{MaxAttempts: 4, Observer: e})

		// One log gets the suspects of all processes, so that the killer is never its first.
		l, out := textLog(t)
		l.Observe(relay.Suspected{Message: messageOfType("first")})
		harmless := 0
		for _, s := range list[relay.Suspected](e) {
			l.Observe(s)
			if s.ID != killer {
				harmless++
			}
		}
		var named []string
		for line := range strings.Lines(out.String()) {
			if strings.Contains(line, killer.String()) {
				named = append(named, regexp.MustCompile(`attempt=\d+`).FindString(line))
			}
		}
		l.Flush()
		if got := strings.Join(named, " "); got != "attempt=2 attempt=3 attempt=4" {
			t.Errorf("the log names the killer with %q, want each attempt after its first", got)
		}
		count := fmt.Sprintf("repeats=%d ", harmless+1)
		if harmless < 20 || strings.Count(out.String(), "\n") != 5 || !strings.Contains(out.String(), count) {
			t.Errorf("after %d harmless suspects, want at least 20, and 5 lines, one with %q:\n%s", harmless, count, out)
		}
	})
}

// Suspects that have failed before cannot flood the log either.
func TestLogBoundsSuspectedRetries(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l, out := textLog(t)
		for i := range 120 {
			m := messageOfType(fmt.Sprint(i))
			m.Attempt = 2
			l.Observe(relay.Suspected{Message: m})
		}
		if n := strings.Count(out.String(), "\n"); n != 10 {
			t.Errorf("120 suspects got %d lines, want 10", n)
		}
	})
}

// A retry that ends its relay is found too, and so is a message that is held behind a retry.
func TestCrashingRetryDies(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		ids := m.enqueue(t, o, outbox.Message{Key: "k"}, outbox.Message{Key: "k", Type: "killer"}, outbox.Message{Key: "k"})
		drain(t, o, &broker{answer: always(relay.RetryAfter(errors.New("not now"), time.Minute))}, relay.Config{})
		if crashes := live(t, m, o, &broker{}, relay.Config{MaxAttempts: 2}); crashes > 4 {
			t.Errorf("%d crashes, want at most 4", crashes)
		}
		for i, state := range []string{"done", dialect.Dead, dialect.Held} {
			m.wantState(t, state, ids[i])
		}
	})
}

// A crash costs one batch a few writes and no attempts. A release costs nothing, even if it fails.
func TestOnlyACrashIsFollowedUp(t *testing.T) {
	for owner, want := range map[string]int{"": 0, "crashed": 2 * 20} {
		listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
			m.Lanes[0] = engine.Lane{Owner: owner, Epoch: 7}
			m.failAlways("release", dialect.Transient)
			b, e := &broker{}, &events{}
			stop := run(t, o, b, relay.Config{Batch: 20, MaxAttempts: 1, Observer: e})
			for range 2 {
				ids := m.enqueue(t, o, keyed("a", 100)...)
				time.Sleep(time.Minute)
				m.wantState(t, "done", ids...)
			}
			if stop(); m.Parkings != want || count[relay.Suspected](e) > 0 {
				t.Errorf("after the owner %q: %d writes to parked rows and %d suspects, want %d and none", owner, m.Parkings, count[relay.Suspected](e), want)
			}
			for _, f := range list[relay.Failed](e) {
				if kind := relay.ErrorKind(f.Err); kind != relay.KindInterrupted {
					t.Fatalf("a message that was parked after the crash has the kind %q, want %q", kind, relay.KindInterrupted)
				}
			}
		})
	}
}

// A watched message is not published before its mark is stored. A mark that is stored without an answer costs nothing.
func TestMarkPrecedesTheCall(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.Lanes[0] = engine.Lane{Owner: "crashed", Epoch: 7}
		id := m.enqueue(t, o, outbox.Message{Key: "k"})[0]
		until, refused := time.Now().Add(10*time.Second), 0
		m.Around = func(_ context.Context, op string, _ int, do func() error) error {
			err := do()
			if op == "settle" && time.Now().Before(until) { // a mark archives nothing
				refused++
				return classError(dialect.OutcomeUnknown)
			}
			return err
		}
		b := &broker{}
		defer run(t, o, b, relay.Config{MaxAttempts: 1})()
		time.Sleep(time.Minute)
		if tries := b.times(id); len(tries) != 1 || tries[0].Before(until) || refused > 20 {
			t.Errorf("the message was tried at %v after %d refused marks, want once after %v, and at most 20", tries, refused, until)
		}
	})
}

// Suspects that hang hold the others up for a turn each, not for a timeout.
func TestHangingSuspectStopsNoOthers(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		suspects(t, m, o, keyed("sick", 5))
		b, e := hanging(func(key string) bool { return strings.HasPrefix(key, "sick") }), &events{}
		defer run(t, o, handlers{b}, relay.Config{Observer: e, Grace: time.Millisecond})()
		trickle(t, m, o, b, 60, time.Second, 3300*time.Millisecond)
		if n := count[relay.Suspected](e); n != 5 {
			t.Errorf("%d suspects were tried, want 5", n)
		}
	})
}

// suspects parks messages with the mark that a crash leaves.
func suspects(t *testing.T, m *memory, o *outbox.Outbox, messages []outbox.Message) []uuid.UUID {
	t.Helper()
	ids := m.enqueue(t, o, messages...)
	drain(t, o, &broker{answer: always(relay.RetryAfter(errors.New("the process ended while it was being published or handled"), time.Second))}, relay.Config{})
	time.Sleep(time.Second)
	return ids
}

// No call starts or ends beside a suspect's, and no other suspect of the process is tried. Yet healthy messages go on.
func TestSuspectsGoAlone(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		other := newMemory(1)
		otherBox := other.open(t)
		ids := suspects(t, m, o, typed("suspect", 20))
		suspects(t, other, otherBox, typed("suspect", 20))
		var inProcess gauge
		var healthy atomic.Int64
		b := &broker{answer: func(ctx context.Context, msg relay.Message) error {
			if msg.Type != "suspect" {
				healthy.Add(1)
				defer healthy.Add(-1)
				return taking(300*time.Millisecond)(ctx, msg)
			}
			before := healthy.Load()
			if _ = inProcess.of(taking(time.Second))(ctx, msg); before+healthy.Load() > 0 {
				t.Error("a healthy message is published beside a suspect")
			}
			return nil
		}}
		defer run(t, o, serial{b}, relay.Config{})()
		defer run(t, otherBox, serial{&broker{answer: inProcess.of(taking(time.Second))}}, relay.Config{})()
		trickle(t, m, o, b, 400, 200*time.Millisecond, 3*time.Second)
		if b.wantAccepted(t, ids...); inProcess.take() != 1 {
			t.Error("two suspects of one process were tried at once")
		}
	})
}

// A suspect is settled at once, so that many quick ones pass quickly.
func TestManySuspectsPassQuickly(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		ids := suspects(t, m, o, keyed("a", 100))
		b := &broker{answer: taking(time.Millisecond)}
		defer run(t, o, b, relay.Config{})()
		time.Sleep(time.Second)
		b.wantAccepted(t, ids...)
	})
}

// The process never ends here, so no reason may say so: not during a call, and not after a failure earlier in the key.
func TestWatchedMessagesBlameNoCrash(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
			ids := m.enqueue(t, o, outbox.Message{Key: "k"}, outbox.Message{Key: "k"}, outbox.Message{Key: "k"})
			drain(t, o, &broker{answer: always(relay.RetryAfter(errors.New("not now"), time.Second))}, relay.Config{})
			time.Sleep(time.Minute)
			m.Lanes[0] = engine.Lane{Owner: "crashed", Epoch: 7}
			ids = append(ids, m.enqueue(t, o, outbox.Message{Key: "new"}, outbox.Message{})...)
			b := &broker{ordered: ordered, answer: func(_ context.Context, msg relay.Message) error {
				for i, id := range ids {
					state, row := m.State(id)
					if strings.Contains(row.Reason, "the process ended") {
						t.Errorf("ordered %v: message %d is %s with the reason %q", ordered, i, state, row.Reason)
					}
				}
				if msg.ID == ids[0] && msg.Attempt == 2 {
					return errors.New("not yet")
				}
				return nil
			}}
			defer run(t, o, b, relay.Config{})()
			time.Sleep(time.Minute)
			m.wantState(t, "done", ids...)
		})
	}
}

func TestCallsShareTheirMarks(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.Lanes[0] = engine.Lane{Owner: "crashed", Epoch: 7}
		ids := m.enqueue(t, o, keyed("a", 500)...)
		transactions := 0
		m.Fail = func(op string) error {
			if strings.HasPrefix(op, "settle") {
				transactions++
			}
			return nil
		}
		b := &broker{answer: func(_ context.Context, msg relay.Message) error {
			if _, row := m.State(msg.ID); row.Reason != frozen.BegunText {
				t.Errorf("a call began while its message had the reason %q", row.Reason)
			}
			time.Sleep(300 * time.Millisecond)
			return nil
		}}
		drain(t, o, serial{b}, relay.Config{})
		m.wantState(t, "done", ids...)
		if transactions > 30 {
			t.Errorf("500 calls after a crash took %d transactions, want at most 30", transactions)
		}
	})
}

func TestKillerInABatchDiesAlone(t *testing.T) {
	level.Large(t)
	for _, before := range []int{0, 123, 250, 399} {
		listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
			others := m.enqueue(t, o, typed("before", before)...)
			killer := m.enqueue(t, o, typed("killer", 1)...)
			others = append(others, m.enqueue(t, o, typed("after", 399-before)...)...)
			crashes := live(t, m, o, &broker{ordered: true}, relay.Config{MaxAttempts: 1})
			m.wantState(t, dialect.Dead, killer...)
			m.wantState(t, "done", others...)
			if crashes > 1+2 {
				t.Errorf("behind %d messages: %d crashes, want at most 3", before, crashes)
			}
		})
	}
}

// A head that has failed is no longer watched, but its held messages still are.
func TestThrottledMarksStallNoKey(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		c.fill("orders", 2000, 40)
		stop := run(t, c.o, &broker{answer: always(errAway)}, relay.Config{}) // an outage parks the backlog
		time.Sleep(10 * time.Second)
		stop()
		time.Sleep(time.Minute)
		c.Lanes[0] = engine.Lane{Owner: "crashed", Epoch: 70}
		began := time.Now()
		b := &broker{ordered: true}
		var n atomic.Int64
		b.answer = func(_ context.Context, _ relay.Message) error {
			switch since := time.Since(began); {
			case since < time.Second:
				return errAway
			case n.Add(1) > 5 && since < 8*time.Second:
				return errThrottled
			}
			return nil
		}
		stop = run(t, c.o, b, relay.Config{})
		time.Sleep(5 * time.Minute)
		if len(b.got()) != 2000 {
			t.Errorf("%d of 2,000 messages were published", len(b.got()))
		}
		defer time.AfterFunc(10*time.Minute, func() { panic("Run does not return") }).Stop()
		stop()
	})
}

func TestSeveralKillersInABatchDie(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		messages := typed("mixed", 400)
		for i := 88; i < len(messages); i += 133 {
			messages[i].Type = "killer"
		}
		ids := m.enqueue(t, o, messages...)
		crashes := live(t, m, o, &broker{ordered: true}, relay.Config{MaxAttempts: 2})
		m.wantState(t, dialect.Dead, ids[88], ids[221], ids[354])
		if most := 3 * (2 + 2); crashes > most {
			t.Errorf("%d crashes, want at most %d", crashes, most)
		}
	})
}
