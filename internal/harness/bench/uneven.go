package bench

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/relay"
)

// stalledTopic marks the messages that are slow to publish.
const stalledTopic = "stalled"

func besideSlow(ctx context.Context, r *run) error {
	const rate = 100
	n := max(int(rate*r.scale.paced.Seconds()), 1)
	with := func(stall bool) sampler {
		return func(ctx context.Context) ([]float64, error) {
			return r.relayLatency(ctx, rate, n, true, stall)
		}
	}
	got, err := r.rounds(ctx, r.opts.Rounds, "100/s", side{"beside slow publishes", with(true)}, side{"alone", with(false)})
	if err != nil {
		return err
	}
	const against = "no slow publish"
	r.emit(row{what: "100/s, p50", unit: "ms", less: true, ours: got[0][0], against: against, base: got[1][0]})
	r.emit(row{
		what: "100/s, p99", unit: "ms", less: true, ours: got[0][1], against: against, base: got[1][1],
		goal: "beside-slow", fallback: Goal{Text: "≤ 50 ms", Most: 50},
	})
	return nil
}

// stall enqueues a slow key in every lane. It returns a publisher that delays those keys
// and passes the others to p.
func (r *run) stall(ctx context.Context, o *outbox.Outbox, p relay.Publisher) (relay.Publisher, error) {
	var messages []outbox.Message
	for i, lane, lanes := 0, 0, o.Tables().Lanes; lane < lanes; i++ {
		if key := fmt.Sprint("slow-", i); dialect.LaneOfKey(dialect.KeyHash(key), lanes) == lane {
			m := outbox.Message{Topic: stalledTopic, Key: key, Type: kind}
			messages, lane = append(messages, m, m), lane+1
		}
	}
	err := r.inTx(ctx, o.DB(), func(tx *sql.Tx) error { return enqueueIn(o)(ctx, tx, messages) })
	return relay.PublisherFunc(func(ctx context.Context, messages []relay.Message) []error {
		if messages[0].Topic == stalledTopic {
			backoff.Sleep(ctx, r.scale.stall)
		}
		return p.Publish(ctx, messages)
	}), err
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
		goal       Goal
	}{
		{what: "1 to 200 ms", note: usual, n: r.scale.slow, uneven: logNormal, even: 23 * time.Millisecond},
		{what: fmt.Sprintf("1%% at %v", r.scale.stall), note: usual, n: r.scale.slow, uneven: rare, even: time.Millisecond},
		{
			what: fmt.Sprintf("1%% at %v, wide", r.scale.stall), note: "8 workers, 512 publishes each, batch 2,000",
			n: r.scale.drain, config: relay.Config{Workers: 8, Batch: 2000, PublishConcurrency: 512},
			uneven: rare, even: time.Millisecond, goal: Goal{Text: "≥ 0.8 × without", RatioLeast: 0.8},
		},
	} {
		got, err := r.rounds(ctx, r.opts.Rounds, c.what,
			side{"uneven", r.unevenRate(c.n, c.uneven, c.config)}, side{"even", r.unevenRate(c.n, constant(c.even), c.config)})
		if err != nil {
			return err
		}
		for i, part := range []string{"first 90%", "all"} {
			r.emit(row{
				what: c.what + ", " + part, note: c.note, unit: "messages/s", ours: got[0][i],
				against: fmt.Sprintf("always %v", c.even), base: got[1][i], fallback: c.goal,
			})
		}
	}
	return nil
}

// unevenRate drains n messages of 10,000 keys, and returns the rates for the first 90% and for all.
// The last messages wait for their own keys, so no relay could publish them faster.
func (r *run) unevenRate(n int, each func(*rand.Rand) time.Duration, cfg relay.Config) sampler {
	return func(ctx context.Context) ([]float64, error) {
		o, err := r.outbox(ctx)
		if err != nil {
			return nil, err
		}
		err = r.fill(ctx, func(ctx context.Context, tx *sql.Tx, messages []outbox.Message) error {
			for i := range messages {
				messages[i].Key += fmt.Sprint("-", i%10)
			}
			return enqueueIn(o)(ctx, tx, messages)
		}, n, small)
		if err := cmp.Or(err, r.tidy(ctx, tablesOf(o)...)); err != nil {
			return nil, err
		}
		p, began := newSlow(r.opts.Seed, each), time.Now()
		most := sync.OnceValue(func() float64 { return perSecond(n*9/10, time.Since(began)) })
		cfg.Retention, cfg.PublishSize = relay.NoRetention, 1
		took, err := r.drain(ctx, n, fleet{outbox: o, relays: 1, publisher: p, config: cfg, settled: func(total int64) {
			if total >= int64(n*9/10) {
				most()
			}
		}})
		if err := cmp.Or(err, p.disorder()); err != nil {
			return nil, err
		}
		return []float64{most(), perSecond(n, took)}, r.drop(ctx, tablesOf(o)...)
	}
}
