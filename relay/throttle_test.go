package relay_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/relay"
)

var errThrottled = passthrough.OverQuota(relay.Backpressure(errors.New("throttled")))

// A meter is a quota of requests for the topic "metered".
type meter struct {
	rate, size      int // requests in a second, and messages in a request
	refill, latency time.Duration
}

// metered is a broker behind a meter.
type metered struct {
	broker
	meter
	lock            sync.Mutex
	tokens          float64
	filled          time.Time
	passed, refused int
}

func (b *metered) admit() error {
	b.lock.Lock()
	defer b.lock.Unlock()
	now := time.Now().Truncate(b.refill)
	b.tokens = min(float64(b.rate), b.tokens+float64(b.rate)*now.Sub(b.filled).Seconds())
	b.filled = now
	if b.tokens < 1 {
		b.refused++
		return errThrottled
	}
	b.tokens--
	b.passed++
	return nil
}

func (b *metered) Publish(ctx context.Context, messages []relay.Message) (errs []error) {
	defer time.Sleep(b.latency)
	if messages[0].Topic != "metered" {
		return b.broker.Publish(ctx, messages)
	}
	for request := range slices.Chunk(messages, b.size) {
		if err := b.admit(); err != nil {
			return append(errs, slices.Repeat([]error{err}, len(messages)-len(errs))...)
		}
		errs = append(errs, b.broker.Publish(ctx, request)...)
	}
	return errs
}

func meteredBacklog(n int) (all []outbox.Message) {
	for i := range n {
		all = append(all, outbox.Message{Topic: "metered", Key: fmt.Sprint("k", i%1000)})
	}
	return all
}

func TestThrottledRelayUsesItsQuota(t *testing.T) {
	level.Long(t, "measures the pace under a large load")
	const seconds = 10
	const ms = time.Millisecond
	for name, b := range map[string]*metered{
		"Requests":   {meter: meter{30, 10, ms, 10 * ms}},
		"Few":        {meter: meter{3, 10, ms, 10 * ms}},
		"FarAway":    {meter: meter{60, 10, ms, 150 * ms}},
		"EachSecond": {meter: meter{60, 10, time.Second, 20 * ms}},
		"Messages":   {meter: meter{500, 1, time.Second, 20 * ms}},
		"Ordered":    {meter: meter{500, 1, ms, 20 * ms}, broker: broker{ordered: true}},
	} {
		inMemory(t, 16, func(t *testing.T, m *memory, o *outbox.Outbox) {
			allowed := seconds * b.rate * b.size
			m.enqueue(t, o, meteredBacklog(allowed+1000)...)
			stop := run(t, o, b, relay.Config{})
			time.Sleep(seconds * time.Second)
			stop()
			if got := len(b.got()); got < allowed*8/10 || b.refused > 200+b.passed/3 {
				t.Errorf("%s: %d of %d allowed messages took %d requests, besides %d throttled ones", name, got, allowed, b.passed, b.refused)
			}
			last := make(map[string]int64)
			for _, got := range b.got() {
				if got.Seq <= last[got.Key] {
					t.Fatalf("%s: key %s is repeated or out of order", name, got.Key)
				}
				last[got.Key] = got.Seq
			}
		})
	}
}

func TestThrottledTopicLetsOthersPass(t *testing.T) {
	inMemory(t, 4, func(t *testing.T, m *memory, o *outbox.Outbox) {
		b := &metered{meter: meter{10, 10, time.Millisecond, 10 * time.Millisecond}}
		m.enqueue(t, o, outbox.Message{Topic: "other"})
		m.enqueue(t, o, meteredBacklog(6000)...)
		behind := m.enqueue(t, o, outbox.Message{Topic: "other"})
		stop := run(t, o, b, relay.Config{})
		time.Sleep(10 * time.Second)
		stop()
		b.wantAccepted(t, behind...)
		if got := len(b.got()); got < 800 {
			t.Errorf("%d of 1000 allowed messages were published", got)
		}
	})
}

func TestLastingThrottleIsAnOutage(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		ids := m.enqueue(t, o, meteredBacklog(100)...)
		b := &broker{answer: failingFor(5*time.Minute, errThrottled)}
		stop := run(t, o, b, relay.Config{MaxAttempts: 1})
		time.Sleep(time.Minute)
		if state, _ := m.State(ids[0]); state != dialect.Retry {
			t.Errorf("the state is %s, want retry", state)
		}
		time.Sleep(5 * time.Minute)
		stop()
		b.wantAccepted(t, ids...)
		if b.calls > 300 {
			t.Errorf("the relay made %d calls", b.calls)
		}
	})
}

func TestThrottledKeyIsParked(t *testing.T) {
	inMemory(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		hot := m.enqueue(t, o, outbox.Message{Key: "hot"})[0]
		b := &broker{answer: failingID(hot, errThrottled)}
		stop := run(t, o, b, relay.Config{})
		defer stop()
		for range 10 {
			other := m.enqueue(t, o, outbox.Message{Key: "other"})
			time.Sleep(2 * time.Second)
			b.wantAccepted(t, other...)
		}
		if state, _ := m.State(hot); state != dialect.Retry {
			t.Errorf("the state is %s, want retry", state)
		}
	})
}

func TestSharedCallThrottlesNoOtherTopic(t *testing.T) {
	withControls(t, 1, func(t *testing.T, c *controlled) {
		c.fill("orders", 10, 0)
		c.fill("payments", 10, 0)
		e := &events{}
		defer run(t, c.o, &broker{ordered: true, answer: failingTopic("payments", errThrottled)}, relay.Config{Observer: e})()
		time.Sleep(100 * time.Millisecond)
		c.fill("orders", 100, 0)
		time.Sleep(aPoll)
		if !slices.ContainsFunc(list[relay.Attempted](e), func(a relay.Attempted) bool { return len(a.Messages) == 100 }) {
			t.Error("100 healthy messages did not go in one call")
		}
	})
}
