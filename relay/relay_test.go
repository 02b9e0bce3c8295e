package relay_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	engine "github.com/outbox-suite/outbox/internal/testing/memory"
	"github.com/outbox-suite/outbox/relay"
)

// broker is a publisher that records what it accepted.
type broker struct {
	mu       sync.Mutex
	ordered  bool
	answer   answer // nil accepts all
	accepted []relay.Message
	tries    map[uuid.UUID][]time.Time
	calls    int
}

var errAway = relay.Unavailable(errors.New("connection refused"))

// An answer returns the broker's result for a message. It may block on ctx.
type answer func(ctx context.Context, m relay.Message) error

// failingIf answers err to the messages that match, and accepts the others.
func failingIf(err error, match func(relay.Message) bool) answer {
	return func(_ context.Context, m relay.Message) error {
		if match(m) {
			return err
		}
		return nil
	}
}

func failingID(id uuid.UUID, err error) answer {
	return failingIf(err, func(m relay.Message) bool { return m.ID == id })
}

func failingTopic(topic string, err error) answer {
	return failingIf(err, func(m relay.Message) bool { return m.Topic == topic })
}

// failingFor answers err from now until d has passed.
func failingFor(d time.Duration, err error) answer {
	until := time.Now().Add(d)
	return failingIf(err, func(relay.Message) bool { return time.Now().Before(until) })
}

// taking accepts each message after d.
func taking(d time.Duration) answer {
	return func(context.Context, relay.Message) error { time.Sleep(d); return nil }
}

// slowTopic accepts the messages of the topic "slow" after d, and the others at once.
func slowTopic(d time.Duration) answer {
	return func(_ context.Context, m relay.Message) error {
		if m.Topic == "slow" {
			time.Sleep(d)
		}
		return nil
	}
}

func (b *broker) KeepsOrder() bool { return b.ordered }

func (b *broker) Publish(ctx context.Context, messages []relay.Message) []error {
	b.mu.Lock()
	b.calls++
	b.mu.Unlock()
	errs := make([]error, len(messages))
	failed := map[string]bool{}
	for i, m := range messages {
		b.mu.Lock()
		if b.tries == nil {
			b.tries = map[uuid.UUID][]time.Time{}
		}
		b.tries[m.ID] = append(b.tries[m.ID], time.Now())
		b.mu.Unlock()
		if b.ordered && m.HasKey() && failed[m.Key] {
			errs[i] = errors.New("an earlier message of the key failed")
			continue
		}
		if b.answer != nil {
			errs[i] = b.answer(ctx, m)
		}
		if errs[i] != nil {
			failed[m.Key] = true
			continue
		}
		b.mu.Lock()
		b.accepted = append(b.accepted, m)
		b.mu.Unlock()
	}
	return errs
}

func (b *broker) got() []relay.Message {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.accepted)
}

// count is len(b.got()) without the copy.
func (b *broker) count() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.accepted)
}

// published compares the accepted messages of a key, in order, with ids.
func (b *broker) published(t *testing.T, key string, ids []uuid.UUID) {
	t.Helper()
	var order []uuid.UUID
	for _, msg := range b.got() {
		if msg.Key == key {
			order = append(order, msg.ID)
		}
	}
	if !slices.Equal(order, ids) {
		t.Errorf("the key's messages were published in the order %v, want %v", order, ids)
	}
}

// wantAccepted checks that the broker has the messages.
func (b *broker) wantAccepted(t *testing.T, ids ...uuid.UUID) {
	t.Helper()
	got := make(map[uuid.UUID]bool)
	for _, m := range b.got() {
		got[m.ID] = true
	}
	for i, id := range ids {
		if !got[id] {
			t.Fatalf("message %d is not published", i)
		}
	}
}

func (b *broker) times(id uuid.UUID) []time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.tries[id])
}

// events records a relay's events.
type events struct {
	mu   sync.Mutex
	list []relay.Event
}

func (e *events) Observe(ev relay.Event) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.list = append(e.list, ev)
}

func count[E relay.Event](e *events) int { return len(list[E](e)) }

// started counts the relays of each test.
var started sync.Map

// newRelay returns a relay. Its owner seeds its jitter, so each run of the tests has the same owners. With -count, each repeat has new ones.
func newRelay(t *testing.T, o *outbox.Outbox, p relay.Publisher, cfg relay.Config) *relay.Relay {
	t.Helper()
	if cfg.Owner == "" {
		n, _ := started.LoadOrStore(t.Name(), new(atomic.Int64))
		cfg.Owner = fmt.Sprint("seed-", n.(*atomic.Int64).Add(1))
	}
	r, err := relay.New(o, p, cfg)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// run starts a relay and returns a function that stops it and waits.
func run(t *testing.T, o *outbox.Outbox, p relay.Publisher, cfg relay.Config) (stop func()) {
	t.Helper()
	r := newRelay(t, o, p, cfg)
	t.Logf("owner, which seeds the relay: %s", r.Config().Owner)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- r.Run(ctx) }()
	return func() {
		t.Helper()
		cancel()
		if err := <-done; err != nil {
			t.Errorf("Run: %v", err)
		}
	}
}

// drain runs a relay until nothing is left.
func drain(t *testing.T, o *outbox.Outbox, p relay.Publisher, cfg relay.Config) {
	t.Helper()
	cfg.UntilEmpty = true
	r := newRelay(t, o, p, cfg)
	if err := r.Run(t.Context()); err != nil {
		t.Fatalf("Run: %v", err)
	}
}

// With or without an Orderer, the relay keeps each key in order whatever fails, and publishes every message once.
func TestOrderPerKey(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		t.Run(fmt.Sprintf("ordered=%v", ordered), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				rng := level.Rand(t)
				m := newMemory(4)
				o := m.open(t)
				next := map[string]int64{}
				for range 2000 {
					key := fmt.Sprint(rng.IntN(60))
					next[key]++
					m.enqueue(t, o, outbox.Message{Key: key, Revision: next[key]})
				}
				var mu sync.Mutex
				b := &broker{ordered: ordered, answer: func(ctx context.Context, _ relay.Message) error {
					mu.Lock()
					fails, pause := rng.IntN(20) == 0, time.Duration(rng.IntN(5))*time.Millisecond
					mu.Unlock()
					time.Sleep(pause)
					if fails {
						return errors.New("not now")
					}
					return nil
				}}
				drainDelayed(t, m, o, b, relay.Config{Batch: 100, PublishSize: 7, MaxAttempts: 100, RetryMax: 2 * time.Second})
				seen := map[string]int64{}
				for _, msg := range b.got() {
					if msg.Revision != seen[msg.Key]+1 {
						t.Fatalf("key %s: revision %d published after %d", msg.Key, msg.Revision, seen[msg.Key])
					}
					seen[msg.Key] = msg.Revision
				}
				for key, n := range next {
					if seen[key] != n {
						t.Errorf("key %s: %d messages were published, want %d", key, seen[key], n)
					}
				}
			})
		})
	}
}

// drainDelayed runs a relay until delayed messages are gone too.
func drainDelayed(t *testing.T, m *memory, o *outbox.Outbox, p relay.Publisher, cfg relay.Config) {
	t.Helper()
	stop := run(t, o, p, cfg)
	defer stop()
	for range 100_000 {
		m.Mu.Lock()
		left := len(m.ReadyRows) + len(m.ParkedRows)
		m.Mu.Unlock()
		if left == 0 {
			return
		}
		time.Sleep(100 * time.Millisecond) // in virtual time
	}
	t.Fatal("messages are still waiting, want the outbox empty")
}

func TestRetries(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		ids := m.enqueue(t, o, outbox.Message{Key: "bad"}, outbox.Message{Key: "bad"}, outbox.Message{Key: "good"})
		b := &broker{answer: failingID(ids[0], errors.New("no"))}
		e := &events{}
		stop := run(t, o, b, relay.Config{MaxAttempts: 5, RetryMin: time.Second, RetryMax: 4 * time.Second, Observer: e})
		time.Sleep(time.Minute)
		stop()
		tries := b.times(ids[0])
		if len(tries) != 5 {
			t.Fatalf("got %d attempts, want MaxAttempts 5", len(tries))
		}
		for i := 1; i < len(tries); i++ {
			// Allow the longest retry delay, a pause between polls with a quarter of jitter, and rounding.
			most := min(time.Second<<(i-1), 4*time.Second) + 1250*time.Millisecond + 10*time.Millisecond
			if gap := tries[i].Sub(tries[i-1]); gap > most {
				t.Errorf("attempt %d came %v after the one before, want at most %v", i+1, gap, most)
			}
		}
		if state, row := m.State(ids[0]); state != dialect.Dead || row.Attempts != 5 || row.Reason != "no" {
			t.Errorf("bad message: state %s, attempts %d, reason %q, want dead, 5 and the broker's", state, row.Attempts, row.Reason)
		}
		if state, _ := m.State(ids[1]); state != dialect.Held {
			t.Errorf("message behind it: state %s, want held", state)
		}
		if state, _ := m.State(ids[2]); state != "done" {
			t.Errorf("other key: state %s, want done", state)
		}
		if n := count[relay.Died](e); n != 1 {
			t.Errorf("got %d Died events, want 1", n)
		}
	})
}

func TestPermanentAndPassKey(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
			ids := m.enqueue(t, o, outbox.Message{Key: "k"}, outbox.Message{Key: "k"}, outbox.Message{Key: "k"})
			b := &broker{ordered: ordered, answer: failingID(ids[0], fmt.Errorf("refused: %w", relay.Permanent(errors.New("too large"))))}
			drain(t, o, b, relay.Config{OnDead: relay.PassKey})
			if n := len(b.times(ids[0])); n != 1 {
				t.Errorf("ordered=%v: permanent error: %d attempts, want 1", ordered, n)
			}
			if state, _ := m.State(ids[0]); state != dialect.Dead {
				t.Errorf("ordered=%v: state %s, want dead", ordered, state)
			}
			got := b.got()
			if len(got) != 2 || got[0].ID != ids[1] || got[1].ID != ids[2] {
				t.Errorf("ordered=%v: published %v, want the two messages behind the dead one, in order", ordered, got)
			}
			if got[0].Epoch != 1 || got[1].Epoch != 1 {
				t.Errorf("ordered=%v: the messages behind the dead one were published under a later lease, want epoch 1", ordered)
			}
			if got[0].Attempt != 1 || got[1].Attempt != 1 {
				t.Errorf("ordered=%v: a message refused only because of the dead one lost an attempt", ordered)
			}
		})
	}
}

// Messages that were refused only because an earlier one died are sent again before their key's later messages.
func TestPassKeyAcrossRuns(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		ids := m.enqueue(t, o, outbox.Message{Key: "k"}, outbox.Message{Key: "k"}, outbox.Message{Key: "k"}, outbox.Message{Key: "k"})
		b := &broker{ordered: true, answer: failingID(ids[0], relay.Permanent(errors.New("too large")))}
		drain(t, o, b, relay.Config{OnDead: relay.PassKey, PublishSize: 2})
		b.published(t, "k", ids[1:])
	})
}

// Messages behind a dead one keep their order if the relay stops while a later one's destination is down.
func TestPassKeyStopsBehindTheDead(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		ctx, cancel := context.WithCancel(t.Context())
		b := &broker{ordered: true}
		b.answer = func(_ context.Context, msg relay.Message) error {
			switch {
			case msg.Key == "other" && ctx.Err() == nil:
				return errAway
			case msg.Revision == 1:
				cancel()
				return relay.Permanent(errors.New("too large"))
			}
			return nil
		}
		m.enqueue(t, o, outbox.Message{Topic: "b", Key: "other"})
		cfg := relay.Config{OnDead: relay.PassKey, BreakerMin: time.Minute, BreakerMax: time.Minute}
		r := newRelay(t, o, fleet{b}, cfg)
		done := make(chan error, 1)
		go func() { done <- r.Run(ctx) }()
		time.Sleep(10 * time.Second) // the destination of b is down
		ids := m.enqueue(t, o, outbox.Message{Topic: "a", Key: "k", Revision: 1}, outbox.Message{Topic: "a", Key: "k"}, outbox.Message{Topic: "b", Key: "k"})
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		drain(t, o, fleet{b}, cfg)
		b.published(t, "k", ids[1:])
	})
}

// An unavailable broker costs no attempts and is probed with growing pauses. The backlog is
// published when the broker is back.
func TestUnavailable(t *testing.T) {
	inMemory(t, 4, func(t *testing.T, m *memory, o *outbox.Outbox) {
		var ids []uuid.UUID
		for i := range 300 {
			ids = append(ids, m.enqueue(t, o, outbox.Message{Key: fmt.Sprint(i)})...)
		}
		away := true
		var mu sync.Mutex
		b := &broker{answer: func(context.Context, relay.Message) error {
			mu.Lock()
			defer mu.Unlock()
			if away {
				return errAway
			}
			return nil
		}}
		e := &events{}
		stop := run(t, o, b, relay.Config{MaxAttempts: 2, PublishConcurrency: 3, PublishSize: 1, Observer: e})
		time.Sleep(10 * time.Minute)
		b.mu.Lock()
		calls := b.calls
		b.mu.Unlock()
		m.Mu.Lock()
		parkings := m.Parkings
		m.Mu.Unlock()
		// Expect one try per message, plus up to 32 probes in ten minutes: pauses double from 500ms to
		// 30s, and jitter may shorten them by a quarter.
		if most := 300 + 32; calls > most || parkings > most {
			t.Errorf("%d calls and %d stored failures in an outage of 10 minutes, want at most %d each", calls, parkings, most)
		}
		mu.Lock()
		away = false
		mu.Unlock()
		time.Sleep(40 * time.Second)
		stop()
		for _, id := range ids {
			if state, row := m.State(id); state != "done" || row.Attempts != 0 {
				t.Fatalf("state %s after %d attempts, want done after 0", state, row.Attempts)
			}
		}
		if count[relay.BreakerOpened](e) == 0 || count[relay.BreakerClosed](e) != 1 {
			t.Errorf("the breaker opened %d times and closed %d times, want it to open, and to close once", count[relay.BreakerOpened](e), count[relay.BreakerClosed](e))
		}
		for _, opened := range list[relay.BreakerOpened](e) {
			if opened.Wait > 30*time.Second {
				t.Errorf("the breaker paused for %v, want at most BreakerMax, 30s", opened.Wait)
			}
		}
	})
}

// After a successful probe, batches are full again at once.
func TestProbeIsOneMessage(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.enqueue(t, o, make([]outbox.Message, 1000)...)
		var away atomic.Bool
		away.Store(true)
		b := &broker{answer: func(context.Context, relay.Message) error {
			if away.Load() {
				return errAway
			}
			return nil
		}}
		e := &events{}
		stop := run(t, o, b, relay.Config{Batch: 100, Observer: e})
		time.Sleep(time.Minute)
		before := count[relay.Settled](e)
		away.Store(false)
		time.Sleep(time.Minute)
		stop()
		if n := len(b.got()); n != 1000 {
			t.Errorf("%d messages were published, want 1000", n)
		}
		if n := count[relay.Settled](e) - before; n > 12 {
			t.Errorf("%d settles for 1000 messages in batches of 100, want one for the probe and 10 more", n)
		}
	})
}

// One unavailable topic stops no other and costs few calls. A whole outage pauses all
// topics.
func TestTopicUnavailableAlone(t *testing.T) {
	level.Large(t)
	bursts := level.Size(10, 3)
	for _, ordered := range []bool{false, true} {
		inMemory(t, 8, func(t *testing.T, m *memory, o *outbox.Outbox) {
			var away, sick atomic.Bool
			sick.Store(true)
			b := &broker{ordered: ordered, answer: failingIf(errAway, func(msg relay.Message) bool { return away.Load() || sick.Load() && msg.Topic == "sick" })}
			e := &events{}
			defer run(t, o, b, relay.Config{MaxAttempts: 3, Observer: e})()
			calls := func() int {
				b.mu.Lock()
				defer b.mu.Unlock()
				return b.calls
			}
			well, all := 0, 0
			some := func() {
				for i := range 100 {
					topic := "sick"
					if i%10 > 0 {
						topic = "well"
						well++
					}
					all++
					m.enqueue(t, o, outbox.Message{Key: fmt.Sprint(all), Topic: topic})
				}
			}
			for range bursts {
				some()
				time.Sleep(2 * time.Minute)
				if n := len(b.got()); n != well {
					t.Fatalf("ordered=%v: %d messages published beside the topic that is unavailable, want %d", ordered, n, well)
				}
			}
			if n := count[relay.Died](e); n > 0 {
				t.Errorf("ordered=%v: %d messages died because their topic is unavailable, want none", ordered, n)
			}
			away.Store(true)
			before := calls()
			some()
			time.Sleep(10 * time.Minute)
			// Some thirty probes of each topic, and one more try for each waiting message.
			if n, most := calls()-before, 60+10*bursts+100; n > most {
				t.Errorf("ordered=%v: %d calls during the broker's outage, want at most %d", ordered, n, most)
			}
			away.Store(false)
			sick.Store(false)
			time.Sleep(2 * time.Minute)
			if n := len(b.got()); n != all {
				t.Errorf("ordered=%v: %d messages were published in the end, want %d", ordered, n, all)
			}
		})
	}
}

// fleet is a publisher with one destination per topic.
type fleet struct{ *broker }

func (fleet) Destination(topic string) string { return topic }

func TestOneDestinationAway(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		var away, up []uuid.UUID
		for i := range 100 {
			away = append(away, m.enqueue(t, o, outbox.Message{Topic: "away", Key: fmt.Sprint("a", i%10)})...)
		}
		up = m.enqueue(t, o, outbox.Message{Topic: "up", Key: "u1"}, outbox.Message{Topic: "up", Key: "u2"})
		var back atomic.Bool
		b := &broker{answer: failingIf(errAway, func(msg relay.Message) bool { return msg.Topic == "away" && !back.Load() })}
		stop := run(t, o, fleet{b}, relay.Config{Batch: 10, MaxAttempts: 1})
		time.Sleep(time.Second)
		m.wantState(t, "done", up...)
		for i := range 60 { // the other destination stays busy
			m.enqueue(t, o, outbox.Message{Topic: "up", Key: fmt.Sprint("more", i)})
			time.Sleep(time.Second)
		}
		for _, id := range away {
			if state, row := m.State(id); row.Attempts != 0 || (state != dialect.Retry && state != dialect.Held) {
				t.Fatalf("a message for the destination that is down has state %s and %d attempts, want retry or held, and 0", state, row.Attempts)
			}
		}
		back.Store(true)
		time.Sleep(2 * time.Minute)
		stop()
		if len(b.got()) != 162 {
			t.Errorf("%d messages published, want 162", len(b.got()))
		}
	})
}

// A topic whose publishes hang holds the others up once, not again and again.
func TestSlowTopic(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		for i := range 50 {
			m.enqueue(t, o, outbox.Message{Topic: "slow", Key: fmt.Sprint("s", i)})
		}
		var fast []uuid.UUID
		for i := range 50 {
			fast = append(fast, m.enqueue(t, o, outbox.Message{Topic: "fast", Key: fmt.Sprint("f", i)})...)
		}
		b := &broker{answer: func(ctx context.Context, msg relay.Message) error {
			if msg.Topic == "slow" {
				<-ctx.Done()
				return ctx.Err()
			}
			return nil
		}}
		stop := run(t, o, b, relay.Config{Batch: 20, PublishTimeout: 5 * time.Second})
		began := time.Now()
		for {
			time.Sleep(10 * time.Millisecond)
			if n := len(b.got()); n == 50 {
				break
			}
			if time.Since(began) > time.Minute {
				t.Fatalf("%d messages of the fast topic were published in a minute, want 50", len(b.got()))
			}
		}
		if took := time.Since(began); took > 7*time.Second {
			t.Errorf("the fast topic took %v, want about one publish timeout of 5s", took)
		}
		for _, id := range fast {
			if len(b.times(id)) != 1 {
				t.Error("a message of the fast topic was published twice")
			}
		}
		stop()
	})
}

func TestBrokenPublishers(t *testing.T) {
	for name, p := range map[string]relay.PublisherFunc{
		"panics":          func(context.Context, []relay.Message) []error { panic("oops") },
		"too few results": func(_ context.Context, m []relay.Message) []error { return make([]error, len(m)-1) },
	} {
		t.Run(name, func(t *testing.T) {
			inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
				id := m.enqueue(t, o, outbox.Message{Key: "a"}, outbox.Message{Key: "b"})[0]
				stop := run(t, o, p, relay.Config{MaxAttempts: 1})
				time.Sleep(20 * time.Second)
				stop()
				if state, row := m.State(id); state != dialect.Dead || row.Reason == "" {
					t.Errorf("state %s, reason %q, want dead with a reason", state, row.Reason)
				}
			})
		})
	}
}

func TestCorruptHeadersParkOneMessage(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
			ids := m.enqueue(t, o, outbox.Message{Key: "a"}, outbox.Message{Key: "b"}, outbox.Message{Key: "b"}, outbox.Message{Key: "c"})
			m.ReadyRows[1].Headers = `{"n": 1}`
			b := &broker{ordered: ordered}
			drain(t, o, b, relay.Config{})
			want := []string{"done", dialect.Dead, dialect.Held, "done"}
			for i, id := range ids {
				if state, _ := m.State(id); state != want[i] {
					t.Errorf("ordered=%v: message %d: state %s, want %s", ordered, i, state, want[i])
				}
			}
		})
	}
}

func TestErasedMessageDiesAsErased(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.enqueue(t, o, outbox.Message{Key: "a"})
		m.ReadyRows[0].Headers = "erased"
		var reason string
		drain(t, o, &broker{}, relay.Config{Observer: relay.ObserverFunc(func(e relay.Event) {
			if died, ok := e.(relay.Died); ok {
				reason = died.Err.Error()
			}
		})})
		if reason != "erased" {
			t.Errorf("the reason is %q, want erased", reason)
		}
	})
}

// A settle that fails is tried again by itself: nothing is published twice.
func TestSettleIsRetried(t *testing.T) {
	for _, class := range []dialect.Class{dialect.Conflict, dialect.Transient, dialect.OutcomeUnknown, dialect.Other} {
		t.Run(class.String(), func(t *testing.T) {
			inMemory(t, 2, func(t *testing.T, m *memory, o *outbox.Outbox) {
				for i := range 20 {
					m.enqueue(t, o, outbox.Message{Key: fmt.Sprint(i)})
				}
				tries := 0
				m.Fail = func(op string) error {
					if strings.HasPrefix(op, "settle") {
						if tries++; tries%5 != 0 {
							return classError(class)
						}
					}
					return nil
				}
				b, e := &broker{}, &events{}
				drain(t, o, b, relay.Config{Observer: e})
				if len(b.got()) != 20 {
					t.Errorf("got %d publishes, want 20, one per message", len(b.got()))
				}
				if count[relay.SettleRetried](e) == 0 {
					t.Error("got no SettleRetried event, want at least one")
				}
			})
		})
	}
}

// When another relay takes the lane in the middle of a publish, the publish is
// cancelled and nothing is settled.
func TestLeaseLost(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		ids := m.enqueue(t, o, outbox.Message{Key: "a"}, outbox.Message{Key: "b"}, outbox.Message{Key: "b"})
		var cancelled atomic.Bool
		b := &broker{answer: func(ctx context.Context, msg relay.Message) error {
			if msg.ID == ids[0] {
				time.Sleep(2 * time.Second) // accepted after the other relay has taken the lane
				return nil
			}
			<-ctx.Done()
			cancelled.Store(true)
			return ctx.Err()
		}}
		e := &events{}
		stop := run(t, o, b, relay.Config{Lease: 15 * time.Second, PublishTimeout: time.Minute, Observer: e})
		time.Sleep(time.Second)
		m.Mu.Lock()
		m.Lanes[0] = engine.Lane{Owner: "thief", Epoch: m.Lanes[0].Epoch + 1, Until: time.Now().Add(time.Hour)}
		m.Mu.Unlock()
		began := time.Now()
		for count[relay.LeaseLost](e) == 0 {
			time.Sleep(10 * time.Millisecond)
		}
		if took := time.Since(began); took > 6*time.Second {
			t.Errorf("the relay noticed the lost lease after %v, want it noticed at the next renewal, within 5s", took)
		}
		synctest.Wait()
		if !cancelled.Load() {
			t.Error("the publish under way was not cancelled")
		}
		time.Sleep(time.Minute)
		stop()
		for _, id := range ids {
			if state, row := m.State(id); state != "ready" || row.Attempts != 0 {
				t.Errorf("a message has state %s and %d attempts after the lease was lost, want ready and 0", state, row.Attempts)
			}
		}
		if n := count[relay.LeaseLost](e); n != 1 {
			t.Errorf("%d LeaseLost events, want 1", n)
		}
	})
}

// If no renewal succeeds, publishing stops when the lease expires. Accepted messages are settled
// once the database answers, unless another relay has taken the lane.
func TestRenewalFails(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		ids := m.enqueue(t, o, outbox.Message{Key: "a"}, outbox.Message{Key: "b"})
		cancelled := make(chan time.Duration, 1)
		began := time.Now()
		b := &broker{answer: func(ctx context.Context, msg relay.Message) error {
			if msg.ID == ids[0] {
				return nil
			}
			<-ctx.Done()
			select {
			case cancelled <- time.Since(began):
			default:
			}
			return ctx.Err()
		}}
		away := func(string) error {
			if time.Since(began) < time.Minute {
				return classError(dialect.Transient)
			}
			return nil
		}
		stop := run(t, o, b, relay.Config{PublishTimeout: time.Hour})
		time.Sleep(time.Second)
		m.Mu.Lock()
		m.Fail = away
		m.Mu.Unlock()
		if after := <-cancelled; after < 15*time.Second || after > 17*time.Second {
			t.Errorf("publish cancelled after %v, want the end of the lease, 15s", after)
		}
		time.Sleep(2 * time.Minute)
		if state, _ := m.State(ids[0]); state != "done" || len(b.times(ids[0])) != 1 {
			t.Errorf("accepted message: state %s after %d publishes, want done after 1", state, len(b.times(ids[0])))
		}
		stop()
	})
}

// A stop in mid-batch settles exactly what was accepted and frees the lane.
func TestGracefulStop(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		var ids []uuid.UUID
		for i := range 100 {
			ids = append(ids, m.enqueue(t, o, outbox.Message{Key: fmt.Sprint(i)})...)
		}
		b := &broker{answer: func(ctx context.Context, msg relay.Message) error {
			for i, id := range ids {
				if id == msg.ID && i < 10 {
					return nil
				}
			}
			<-ctx.Done()
			return ctx.Err()
		}}
		stop := run(t, o, b, relay.Config{PublishConcurrency: 100, PublishTimeout: time.Hour, Grace: 3 * time.Second})
		time.Sleep(time.Second)
		began := time.Now()
		stop()
		if took := time.Since(began); took < 3*time.Second || took > 4*time.Second {
			t.Errorf("stop took %v, want the grace period of 3s", took)
		}
		for i, id := range ids {
			want := "ready"
			if i < 10 {
				want = "done"
			}
			if state, row := m.State(id); state != want || row.Attempts != 0 {
				t.Errorf("message %d: state %s, attempts %d, want %s, 0", i, state, row.Attempts, want)
			}
		}
		if m.Lanes[0].Owner != "" {
			t.Error("the lane was not released")
		}
	})
}

// After a stop nothing more is handed to the publisher.
func TestStopPublishesNothingMore(t *testing.T) {
	for _, ordered := range []bool{false, true} {
		inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
			for i := range 100 {
				m.enqueue(t, o, outbox.Message{Key: fmt.Sprint(i)})
			}
			b := &broker{ordered: ordered, answer: taking(time.Second)}
			stop := run(t, o, b, relay.Config{Workers: 1, PublishConcurrency: 1, PublishSize: 1, Grace: time.Minute})
			time.Sleep(3500 * time.Millisecond)
			stop()
			if n := len(b.got()); n != 4 || len(m.DoneRows) != 4 {
				t.Errorf("ordered=%v: %d accepted, %d settled, want 4: three before the stop and the one under way", ordered, n, len(m.DoneRows))
			}
		})
	}
}

// A full batch is followed by the next at once. An idle relay backs off to PollMax.
func TestPolling(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.enqueue(t, o, make([]outbox.Message, 1000)...)
		b := &broker{}
		began := time.Now()
		drain(t, o, b, relay.Config{Batch: 10, Turn: time.Hour})
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("100 full batches took %v of pauses, want at most 100ms", took)
		}
		e := &events{}
		stop := run(t, o, b, relay.Config{PollMax: time.Second, Observer: e})
		time.Sleep(time.Minute)
		if n := count[relay.Polled](e); n < 48 || n > 90 {
			t.Errorf("%d polls in an idle minute, want about 60", n)
		}
		id := m.enqueue(t, o, outbox.Message{})[0]
		began = time.Now()
		o.Wake()
		synctest.Wait()
		if tries := b.times(id); len(tries) != 1 || tries[0].Sub(began) > 0 {
			t.Errorf("after a wake-up, the message was tried at %v, want once and without delay", tries)
		}
		stop()
	})
}

// Polls and reads start above the floor, but the floor never passes a message that commits late.
// That message is published at once, before the next one of its key.
func TestFloorIsBelowLateCommits(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		running := int64(0) // the number of the transaction that is open
		begun := int64(1)
		m.OnHorizon = func() dialect.Horizon {
			h := dialect.Horizon{Newest: m.Seq, Begun: begun, Running: begun}
			if running > 0 {
				h.Running = running
			}
			return h
		}
		b := &broker{}
		stop := run(t, o, b, relay.Config{})
		for range 30 {
			m.Mu.Lock()
			begun++
			m.Mu.Unlock()
			m.enqueue(t, o, outbox.Message{Key: "other"})
			time.Sleep(time.Second)
		}
		m.Mu.Lock()
		high := slices.Max(m.Floors)
		m.Mu.Unlock()
		if high < 25 {
			t.Errorf("the floor rose to %d of 30, want at least 25", high)
		}
		for round := range 20 {
			id := m.enqueue(t, o, outbox.Message{Key: "late"})[0]
			m.Mu.Lock()
			row := m.ReadyRows[len(m.ReadyRows)-1]
			m.ReadyRows = m.ReadyRows[:len(m.ReadyRows)-1] // not yet committed
			running = begun
			begun++
			m.Mu.Unlock()
			for range round {
				m.enqueue(t, o, outbox.Message{Key: "other"})
				time.Sleep(700 * time.Millisecond)
			}
			m.Mu.Lock()
			m.ReadyRows = append(m.ReadyRows, row)
			slices.SortFunc(m.ReadyRows, func(a, b engine.Row) int { return int(a.Seq - b.Seq) })
			running = 0
			m.Mu.Unlock()
			next := m.enqueue(t, o, outbox.Message{Key: "late"})[0]
			o.Wake()
			synctest.Wait()
			// A message of another key may come between them.
			got := slices.DeleteFunc(b.got(), func(m relay.Message) bool { return m.Key != "late" })
			if len(got) < 2 || got[len(got)-2].ID != id || got[len(got)-1].ID != next {
				t.Fatalf("round %d: a message that committed late was not published before the next of its key", round)
			}
		}
		stop()
	})
}

// Within a turn too, a late commit precedes the next message of its key.
func TestLateCommitWithinATurn(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		late := m.enqueue(t, o, outbox.Message{Key: "late"})[0]
		row := m.ReadyRows[0]
		m.ReadyRows = nil
		for range 10 {
			m.enqueue(t, o, outbox.Message{Key: "other"})
		}
		var next uuid.UUID
		committed := false
		m.After = func(op string) {
			if !strings.HasPrefix(op, "settle") || committed {
				return
			}
			committed = true
			m.Mu.Lock()
			m.ReadyRows = append([]engine.Row{row}, m.ReadyRows...)
			m.Mu.Unlock()
			next = m.enqueue(t, o, outbox.Message{Key: "late"})[0]
		}
		b := &broker{}
		drain(t, o, b, relay.Config{Batch: 5, Turn: time.Hour})
		b.published(t, "late", []uuid.UUID{late, next})
	})
}

// Messages go out even if the relay may not read a horizon.
func TestHorizonMayFail(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.failAlways("horizon", dialect.Other)
		m.enqueue(t, o, outbox.Message{Key: "a"})
		b := &broker{}
		drain(t, o, b, relay.Config{})
		if len(b.got()) != 1 {
			t.Error("the message was not published without a horizon")
		}
	})
}

// A horizon that takes longer than a lease does not delay polls.
func TestSlowHorizonStarvesNobody(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		horizons := 0
		m.Fail = func(op string) error {
			if op != "horizon" {
				return nil
			}
			horizons++
			time.Sleep(20 * time.Second)
			return context.DeadlineExceeded
		}
		b := &broker{}
		stop := run(t, o, b, relay.Config{Lease: 15 * time.Second})
		m.enqueue(t, o, outbox.Message{Key: "a"})
		time.Sleep(time.Minute)
		if len(b.got()) != 1 {
			t.Error("the message was not published while a horizon query was slow")
		}
		stop()
		if horizons > 2 {
			t.Errorf("%d slow horizons in a minute, want at most 2", horizons)
		}
	})
}

// A server that lost its last commits reuses seqs below the floor.
func TestFloorFollowsSeqsBack(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		begun := int64(1)
		m.OnHorizon = func() dialect.Horizon { return dialect.Horizon{Newest: m.Seq, Begun: begun, Running: begun} }
		b := &broker{}
		stop := run(t, o, b, relay.Config{})
		for range 40 { // between two sweeps
			m.Mu.Lock()
			begun++
			m.Mu.Unlock()
			m.enqueue(t, o, outbox.Message{Key: "a"})
			time.Sleep(time.Second)
		}
		m.Mu.Lock()
		high := slices.Max(m.Floors)
		m.Seq = 5
		m.Mu.Unlock()
		if high < 35 {
			t.Fatalf("the floor rose to %d of 40, want at least 35", high)
		}
		m.enqueue(t, o, outbox.Message{Key: "a"})
		time.Sleep(3 * time.Second)
		if n := len(b.got()); n != 41 {
			t.Errorf("%d messages are published, want 41, including the one with a reused seq below the floor", n)
		}
		stop()
	})
}

// A lane whose work cannot be done yet is not claimed again at once.
func TestLaneThatComesToNothingRests(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		m.failAlways("surface", dialect.Conflict) // somebody else's open transaction
		m.enqueue(t, o, outbox.Message{Key: "a", Delay: time.Second})
		e := &events{}
		stop := run(t, o, &broker{}, relay.Config{Workers: 1, Observer: e})
		time.Sleep(time.Minute)
		stop()
		if n := count[relay.Claimed](e); n == 0 || n > 200 {
			t.Errorf("%d claims in a minute for a lane in which nothing can be done, want 1 to 200", n)
		}
	})
}

// A lane that cannot be read is retried with growing pauses, and the other lanes keep working.
func TestUnreadableLaneRests(t *testing.T) {
	inMemory(t, 2, func(t *testing.T, m *memory, o *outbox.Outbox) {
		for i := range 20 {
			m.enqueue(t, o, outbox.Message{Key: fmt.Sprint(i)})
		}
		bad := m.ReadyRows[0].Lane
		m.Unreadable = func(lane int) bool { return lane == bad }
		b, e := &broker{}, &events{}
		stop := run(t, o, b, relay.Config{Workers: 1, Observer: e})
		time.Sleep(time.Minute)
		stop()
		if n := count[relay.Claimed](e); n > 40 {
			t.Errorf("%d claims in a minute for a lane that cannot be read, want at most 40", n)
		}
		for _, msg := range b.got() {
			if msg.Lane == bad {
				t.Error("a message of the unreadable lane was published")
			}
		}
		if len(b.got()) == 0 {
			t.Error("nothing was published from the readable lane")
		}
	})
}

// A message that always gets Unavailable spends no attempt, whatever else succeeds, and is retried after each longest pause.
func TestUnavailableForOneMessage(t *testing.T) {
	level.Large(t)
	for _, ordered := range []bool{false, true} {
		listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
			id := m.enqueue(t, o, outbox.Message{Key: "poison", Topic: "well"})[0]
			b := &broker{ordered: ordered, answer: failingID(id, errAway)}
			defer run(t, o, b, relay.Config{MaxAttempts: 1})()
			trickle(t, m, o, b, 600, time.Second, 1300*time.Millisecond)
			if state, row := m.State(id); state != dialect.Retry || row.Attempts != 0 {
				t.Errorf("ordered=%v: the failing message is %s after %d attempts, want retry after 0", ordered, state, row.Attempts)
			}
			if n := len(b.times(id)); n < 20 || n > 40 {
				t.Errorf("ordered=%v: %d tries in ten minutes, want 20 to 40", ordered, n)
			}
		})
	}
}

// A key stays in order if its first message is unavailable once, whatever happens to another topic's message meanwhile.
func TestUnavailableKeepsItsKey(t *testing.T) {
	for _, second := range []error{nil, errors.New("not now")} {
		inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
			ids := m.enqueue(t, o,
				outbox.Message{Topic: "a", Key: "k"}, outbox.Message{Topic: "b", Key: "other"},
				outbox.Message{Topic: "a", Key: "k"}, outbox.Message{Topic: "a", Key: "k"})
			first := true
			b := &broker{ordered: true}
			b.answer = func(_ context.Context, msg relay.Message) error {
				b.mu.Lock()
				defer b.mu.Unlock()
				if msg.ID == ids[0] && first {
					first = false
					return errAway
				}
				if msg.ID == ids[1] {
					return second
				}
				return nil
			}
			stop := run(t, o, b, relay.Config{PublishSize: 2, MaxAttempts: 3, OnDead: relay.PassKey, RetryMax: time.Second})
			time.Sleep(5 * time.Minute)
			stop()
			b.published(t, "k", []uuid.UUID{ids[0], ids[2], ids[3]})
		})
	}
}

type badError struct{ text string }

func (e *badError) Error() string { return e.text }

func TestTypedNilError(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		id := m.enqueue(t, o, outbox.Message{Key: "a"})[0]
		drain(t, o, relay.PublisherFunc(func(context.Context, []relay.Message) []error {
			var none *badError
			return []error{none}
		}), relay.Config{MaxAttempts: 1})
		if state, row := m.State(id); state != dialect.Dead || !strings.Contains(row.Reason, "badError") {
			t.Errorf("state %s, reason %q, want dead for an unusable error", state, row.Reason)
		}
	})
}

// The probe of a recovered broker does not wait behind a blocked key's rows.
func TestProbeBehindBlockedKey(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		ids := m.enqueue(t, o, outbox.Message{Key: "dead"})
		var away atomic.Bool
		b := &broker{answer: func(_ context.Context, msg relay.Message) error {
			switch {
			case away.Load():
				return errAway
			case msg.ID == ids[0]:
				return relay.Permanent(errors.New("no"))
			}
			return nil
		}}
		e := &events{}
		stop := run(t, o, b, relay.Config{Batch: 50, Observer: e})
		time.Sleep(time.Second)
		away.Store(true)
		m.enqueue(t, o, outbox.Message{Key: "trigger"})
		time.Sleep(5 * time.Second)
		for range 1000 {
			m.enqueue(t, o, outbox.Message{Key: "dead"})
		}
		last := m.enqueue(t, o, outbox.Message{Key: "last"})[0]
		away.Store(false)
		time.Sleep(40 * time.Second)
		stop()
		if state, _ := m.State(last); state != "done" {
			t.Errorf("state %s, want done", state)
		}
		if n := count[relay.Claimed](e); n > 60 {
			t.Errorf("%d claims, want a few", n)
		}
	})
}

func TestScheduledIsNotEarly(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		began := time.Now()
		ids := m.enqueue(t, o, outbox.Message{Key: "k", Delay: 10 * time.Second}, outbox.Message{Key: "k"})
		b := &broker{}
		stop := run(t, o, b, relay.Config{})
		time.Sleep(20 * time.Second)
		stop()
		if late := b.times(ids[0])[0].Sub(began); late < 10*time.Second || late > 11*time.Second+250*time.Millisecond {
			t.Errorf("published after %v, want 10s and at most a poll", late)
		}
		if late := b.times(ids[1])[0].Sub(began); late > 2*time.Second {
			t.Errorf("the message behind it waited %v, want at most 2s", late)
		}
	})
}

func TestPurgeIsOneRelaysTurn(t *testing.T) {
	minutes := level.Size(60, 24)
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		var stops []func()
		for range 3 {
			stops = append(stops, run(t, o, &broker{}, relay.Config{PurgeEvery: time.Minute}))
		}
		time.Sleep(time.Duration(minutes) * time.Minute)
		for _, stop := range stops {
			stop()
		}
		if m.Purges < minutes*55/60 || m.Purges > minutes*125/60 {
			t.Errorf("%d purges in %d minutes by three relays, want one or two a minute", m.Purges, minutes)
		}
	})
}

// Run returns nil if it is stopped while it checks the database.
func TestStopAtStart(t *testing.T) {
	m := newMemory(1)
	ctx, cancel := context.WithCancel(t.Context())
	m.OnInspect = func() error { cancel(); return ctx.Err() }
	e := &events{}
	r, err := relay.New(m.open(t), &broker{}, relay.Config{})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Run(ctx); err != nil {
		t.Errorf("Run: %v, want nil", err)
	}
	m.OnInspect = func() error { return errors.New("no such host") }
	if err := r.Run(t.Context()); !errors.Is(err, outbox.ErrInvalid) {
		t.Errorf("a second Run: %v, want ErrInvalid", err)
	}
	if r, err = relay.New(m.open(t), &broker{}, relay.Config{Observer: e}); err != nil {
		t.Fatal(err)
	}
	if err := r.Run(t.Context()); err == nil || count[relay.Started](e) > 0 {
		t.Errorf("Run without a database returned %v, want an error and no Started event", err)
	}
}

// Started is observed once. Stopping is observed before Run returns, and only if the relay was stopped.
func TestStartAndStopAreObserved(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		for range 20 {
			e := &events{}
			run(t, newMemory(1).open(t), &broker{}, relay.Config{Owner: "one", Observer: e})()
			if n := count[relay.Stopping](e); n != 1 {
				t.Errorf("%d Stopping events at a stop, want 1", n)
			}
			if n := count[relay.Started](e); n != 1 || e.list[0] != (relay.Started{Owner: "one"}) {
				t.Errorf("%d Started events, and the first event is %#v; want one, by its owner", n, e.list[0])
			}
			e = &events{}
			drain(t, newMemory(1).open(t), &broker{}, relay.Config{Observer: e})
			if n := count[relay.Stopping](e); n != 0 {
				t.Errorf("%d Stopping events in a run that was not stopped, want 0", n)
			}
		}
	})
}

func TestConfigIsChecked(t *testing.T) {
	o := newMemory(1).open(t)
	_, err := relay.New(o, &broker{}, relay.Config{Workers: -1, Lease: time.Millisecond, Retention: -5, Listen: true})
	for _, field := range []string{"Config.Workers", "Config.Lease", "Config.Retention"} {
		if err == nil || !strings.Contains(err.Error(), field) {
			t.Errorf("error %v does not name %s", err, field)
		}
	}
	if !errors.Is(err, outbox.ErrInvalid) {
		t.Errorf("error %v is not ErrInvalid", err)
	}
}

// A purge drops the partitions that are past the retention. It deletes single rows only if they
// will not be dropped with a partition.
func TestPurgeKeepsPartitions(t *testing.T) {
	for name, c := range map[string]struct {
		kept   dialect.Partitions
		err    error
		purged time.Duration
	}{
		"Plain":       {purged: time.Hour},
		"Partitioned": {kept: dialect.Partitions{Partitioned: true, Dropped: 2, Made: 1}, purged: 26 * time.Hour},
		"Failing":     {kept: dialect.Partitions{Partitioned: true}, err: errors.New("busy"), purged: 26 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				p := &partitioned{memory: newMemory(1), kept: c.kept, err: c.err}
				o := p.openAs(t, p)
				var mu sync.Mutex
				dropped, failed := 0, 0
				stop := run(t, o, &broker{}, relay.Config{
					PurgeEvery: time.Minute, Retention: time.Hour,
					Observer: relay.ObserverFunc(func(e relay.Event) {
						mu.Lock()
						defer mu.Unlock()
						switch e := e.(type) {
						case relay.Purged:
							dropped = e.Partitions
						case relay.Erred:
							if e.Op == "partition" && errors.Is(e.Err, c.err) {
								failed++
							}
						}
					}),
				})
				time.Sleep(5 * time.Minute)
				stop()
				if (p.age == time.Hour) != c.kept.Partitioned || p.PurgedAge != c.purged || dropped != c.kept.Dropped || (failed > 0) != (c.err != nil) {
					t.Errorf("partitions of %v and messages of %v were purged, %d dropped, %d errors reported; want 1h if there are partitions, and %+v", p.age, p.PurgedAge, dropped, failed, c)
				}
			})
		})
	}
}

// An idle relay polls a slow server less often, up to a limit.
func TestSlowPollsAreRare(t *testing.T) {
	for name, c := range map[string]struct {
		took, pollMax time.Duration
		least, most   int // polls in ten seconds
	}{
		"fast":   {0, time.Second, 200, 400},
		"quick":  {4 * time.Millisecond, 10 * time.Millisecond, 600, 1100},
		"slow":   {15 * time.Millisecond, time.Second, 90, 120},
		"slower": {100 * time.Millisecond, 50 * time.Millisecond, 28, 60},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				m := newMemory(16)
				m.delay("poll", c.took)
				o, e := m.open(t), &events{}
				stop := run(t, o, &broker{}, relay.Config{Observer: e, PollMin: 5 * time.Millisecond, PollMax: c.pollMax})
				for range 50 {
					o.Wake() // as if another relay had taken the message first
					time.Sleep(200 * time.Millisecond)
				}
				stop()
				if n := count[relay.Polled](e); n < c.least || n > c.most {
					t.Errorf("%d polls in ten seconds, want %d to %d", n, c.least, c.most)
				}
			})
		})
	}
}
