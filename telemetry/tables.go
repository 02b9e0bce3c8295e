package telemetry

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// WatchTables reports table metrics until stop is called. It queries the tables when
// metrics are read, and caches the result for Config.StatsEvery. If the query fails,
// the reader gets the error and the metrics are absent, not stale.
//
// Any program with access to the database can watch. All watchers report the same
// values, so aggregate with max, not sum.
func WatchTables(o *outbox.Outbox, cfg Config) (stop func() error, err error) {
	if o == nil {
		return nil, fmt.Errorf("watch tables: %w: outbox is required", outbox.ErrInvalid)
	}
	cfg, err = cfg.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("watch tables: %w", err)
	}
	t := &tables{outbox: o, cfg: cfg}
	return watchStats(cfg, t.read)
}

// reading is the result of one count.
type reading struct {
	stats     *outbox.Stats // nil if unknown
	waits     []outbox.Wait
	controls  []outbox.Control
	obedience outbox.Obedience
	explained []string // the topics whose retries the controls explain

	subscribers *outbox.Subscribers // nil if unknown
}

// watchStats reports what read returns, unless the counts are unknown.
func watchStats(cfg Config, read func(context.Context) (reading, error)) (stop func() error, err error) {
	m := cfg.meter()
	messages := m.gauge("outbox.messages", "{message}", fmt.Sprintf("Messages in the tables by state, each counted up to %d.", cfg.StatsLimit))
	keys := m.gauge("outbox.blocked.keys", "{key}", fmt.Sprintf("Keys that are held back by a message that failed or is shelved, counted up to %d.", cfg.StatsLimit))
	lanes := m.gauge("outbox.lanes", "{lane}", "Lanes by state: held by a relay; expired, whose relay neither renewed nor released; free.")
	oldest := m.age("outbox.oldest.age", "How long the oldest ready message has waited, or a retry is overdue; 0 when there is none.")
	undelivered := m.age("outbox.undelivered.age", "How long the oldest message has waited for delivery, by topic and state: ready, or retry, due or not; 0 when there is none.")
	controls, subscribers := newControlGauges(&m), newSubscriberGauges(&m)
	if m.err != nil {
		return nil, fmt.Errorf("watch tables: %w", m.err)
	}
	name := with(m.name...)
	registration, err := m.RegisterCallback(func(ctx context.Context, observer metric.Observer) error {
		r, err := read(ctx)
		s := r.stats
		if err != nil || s == nil {
			return err
		}
		for _, of := range []struct {
			gauge metric.Int64ObservableGauge
			state string
			n     int64
		}{
			{messages, "ready", s.Ready},
			{messages, dialect.Scheduled, s.Scheduled},
			{messages, dialect.Retry, s.Retry},
			{messages, dialect.Shelved, s.Shelved},
			{messages, dialect.Held, s.Held},
			{messages, dialect.Dead, s.Dead},
			{lanes, "held", int64(s.LanesHeld)},
			{lanes, "expired", int64(s.LanesExpired)},
			{lanes, "free", int64(s.LanesTotal - s.LanesHeld - s.LanesExpired)},
		} {
			observer.ObserveInt64(of.gauge, of.n, with(stateKey.String(of.state)), name)
		}
		observer.ObserveInt64(keys, s.BlockedKeys, name)
		observer.ObserveFloat64(oldest, s.OldestReady.Seconds(), name)
		for of, age := range longestWaits(slices.DeleteFunc(slices.Clone(r.waits), r.intended), cfg.Topics) {
			observer.ObserveFloat64(undelivered, age.Seconds(), with(attribute.String("topic", of.topic), stateKey.String(of.state)), name)
		}
		controls.observe(observer, &r, name)
		subscribers.observe(observer, r.subscribers, name)
		return nil
	}, append(subscribers.all(), messages, keys, lanes, oldest, undelivered, controls.pauses, controls.paces, controls.unaware)...)
	if err != nil {
		return nil, fmt.Errorf("watch tables: %w", err)
	}
	return registration.Unregister, nil
}

const stateKey = attribute.Key("state")

// waitSeries identifies a series of outbox.undelivered.age.
type waitSeries struct{ topic, state string }

// longestWaits returns the value of every series. Topics that are not named share theirs.
func longestWaits(waits []outbox.Wait, named []string) map[waitSeries]time.Duration {
	longest := make(map[waitSeries]time.Duration)
	for _, topic := range append([]string{other}, named...) {
		longest[waitSeries{topic, outbox.Ready}], longest[waitSeries{topic, outbox.Retry}] = 0, 0
	}
	for _, w := range waits {
		of := waitSeries{w.Topic, w.State}
		if _, ok := longest[of]; !ok {
			of.topic = other
		}
		longest[of] = max(longest[of], w.Age)
	}
	return longest
}

// tables caches the latest counts.
type tables struct {
	outbox *outbox.Outbox
	cfg    Config
	size   batchsize.Size

	mu   sync.Mutex
	last reading
	err  error
	next time.Time
}

// statsShare limits counting to 1/statsShare of the time.
const statsShare = 20

func (t *tables) read(ctx context.Context) (reading, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	began := time.Now()
	if began.Before(t.next) {
		return t.last, t.err
	}
	// Ignore this reader's cancellation, or the next reader would get the cached error.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.cfg.StatsTimeout)
	defer cancel()
	t.last, t.err = t.count(ctx)
	interval := t.cfg.StatsEvery
	if t.err != nil {
		// Retry soon even after a slow failure, since the metrics are absent until then.
		t.err = fmt.Errorf("count the messages of the outbox: %w", t.err)
	} else {
		interval = max(interval, statsShare*time.Since(began))
	}
	t.next = time.Now().Add(interval)
	return t.last, t.err
}

func (t *tables) count(ctx context.Context) (r reading, err error) {
	s, _, err := t.size.Stats(ctx, engine.Of(t.outbox), t.outbox.DB(), t.cfg.StatsLimit)
	r.stats = &s
	if err == nil {
		r.waits, err = t.outbox.Waits(ctx)
	}
	if err == nil {
		r.controls, err = t.outbox.Controls(ctx)
	}
	if err == nil && len(r.controls) > 0 {
		r.obedience, err = t.outbox.Obedience(ctx)
	}
	if err == nil {
		r.explained = statusreport.ExplainedRetries(ctx, t.outbox, r.controls, s, r.waits)
		if all, err := t.outbox.Subscribers(ctx); err == nil { // the other metrics do not need its grants
			r.subscribers = &all
		}
	}
	return r, err
}
