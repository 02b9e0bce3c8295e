package bench

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/relay"
)

// stalledTopic marks the messages that are slow to publish.
const stalledTopic = "stalled"

func besideSlow(ctx context.Context, r *run) error {
	business, err := r.business(ctx)
	if err != nil {
		return err
	}
	alone := fleet{business: business, woken: true, shared: true}
	beside, latency := alone, r.paced(100)
	beside.wrap = func(p relay.Publisher) relay.Publisher {
		return relay.PublisherFunc(func(ctx context.Context, messages []relay.Message) []error {
			if messages[0].Topic == stalledTopic {
				backoff.Sleep(ctx, r.scale.stall)
			}
			return p.Publish(ctx, messages)
		})
	}
	stalled := func(ctx context.Context, g *rig) ([]float64, error) {
		if err := stall(ctx, g); err != nil {
			return nil, err
		}
		return latency(ctx, g)
	}
	got, err := r.rounds(ctx, r.opts.Rounds, "100/s", r.side("beside slow publishes", beside, stalled), r.side("alone", alone, latency))
	if err != nil {
		return err
	}
	const against = "no slow publish"
	r.emit(row{what: "100/s, p50", unit: "ms", less: true, ours: got[0][0], against: against, base: got[1][0]})
	r.emit(row{what: "100/s, p99", unit: "ms", less: true, ours: got[0][1], against: against, base: got[1][1], goal: "beside-slow"})
	return nil
}

// stall enqueues a slow key with two messages in every lane.
func stall(ctx context.Context, g *rig) error {
	var messages []outbox.Message
	for i, lane, lanes := 0, 0, g.outbox.Tables().Lanes; lane < lanes; i++ {
		if key := fmt.Sprint("slow-", i); dialect.LaneOfKey(dialect.KeyHash(key), lanes) == lane {
			for _, m := range g.Source.Messages(1e9, 2) { // the broker ignores such high numbers
				m.Topic, m.Key = stalledTopic, key
				messages = append(messages, m)
			}
			lane++
		}
	}
	return g.Producer.Send(ctx, messages...)
}

// constant returns a publish time that never varies.
func constant(d time.Duration) func(*rand.Rand) time.Duration {
	return func(*rand.Rand) time.Duration { return d }
}

// logNormal returns a time from 1 to 200 ms, with a median of 14 and a mean of 23.
func logNormal(random *rand.Rand) time.Duration {
	return time.Duration(min(max(14*math.Exp(random.NormFloat64()), 1), 200) * float64(time.Millisecond))
}

func unevenPublisher(ctx context.Context, r *run) error {
	rare := func(random *rand.Rand) time.Duration {
		if random.IntN(100) == 0 {
			return r.scale.stall
		}
		return time.Millisecond
	}
	const usual = "4 workers, 32 publishes each"
	for _, c := range []struct {
		what, note string
		n          int
		config     relay.Config
		uneven     func(*rand.Rand) time.Duration
		even       time.Duration
	}{
		{what: "1 to 200 ms", note: usual, n: r.scale.slow, uneven: logNormal, even: 23 * time.Millisecond},
		{what: fmt.Sprintf("1%% at %v", r.scale.stall), note: usual, n: r.scale.slow, uneven: rare, even: time.Millisecond},
		{
			what: fmt.Sprintf("1%% at %v, wide", r.scale.stall), note: "8 workers, 512 publishes each, batch 2,000",
			n: r.scale.drain, config: relay.Config{Workers: 8, Batch: 2000, PublishConcurrency: 512},
			uneven: rare, even: time.Millisecond,
		},
	} {
		got, err := r.rounds(ctx, r.opts.Rounds, c.what,
			r.slowSide("uneven", 1, c.uneven, c.config, r.unevenRate(c.n)), r.slowSide("even", 1, constant(c.even), c.config, r.unevenRate(c.n)))
		if err != nil {
			return err
		}
		for i, part := range []string{"first 90%", "all"} {
			r.emit(row{
				what: c.what + ", " + part, note: c.note, unit: "messages/s", ours: got[0][i],
				against: fmt.Sprintf("always %v", c.even), base: got[1][i],
			})
		}
	}
	return nil
}

// unevenRate drains n messages of 10,000 keys, and returns the rates for the first 90% and for all.
// The last messages wait for their own keys, so no relay could publish them faster.
func (r *run) unevenRate(n int) probe {
	return func(ctx context.Context, g *rig) ([]float64, error) {
		err := r.fill(ctx, g, n, func(i int, m *outbox.Message) { m.Key += fmt.Sprint("-", i%10) })
		if err := cmp.Or(err, r.tidy(ctx, g.tables...)); err != nil {
			return nil, err
		}
		b, began := trial.NewBroker(0), time.Now()
		most := sync.OnceValue(func() float64 { return trial.PerSecond(n*9/10, time.Since(began)) })
		b.OnMark = func(total int) {
			if total >= n*9/10 {
				most()
			}
		}
		took, err := g.Drain(ctx, b, n)
		return []float64{most(), trial.PerSecond(n, took)}, err
	}
}
