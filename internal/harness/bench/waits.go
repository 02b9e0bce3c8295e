package bench

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/bench/baseline"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/relay"
)

// slow is a publisher that delays each message and checks order per key.
type slow struct {
	each     func(*rand.Rand) time.Duration
	mu       sync.Mutex
	random   *rand.Rand
	last     map[string]int64
	inverted int
}

func newSlow(seed uint64, each func(*rand.Rand) time.Duration) *slow {
	return &slow{each: each, random: rand.New(rand.NewPCG(seed, 0)), last: make(map[string]int64)}
}

// Publish accepts all messages, one after the other.
func (s *slow) Publish(_ context.Context, messages []relay.Message) []error {
	s.mu.Lock()
	each := s.each(s.random)
	s.mu.Unlock()
	time.Sleep(time.Duration(len(messages)) * each)
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range messages {
		if m := &messages[i]; m.Seq < s.last[m.Key] {
			s.inverted++
		} else {
			s.last[m.Key] = m.Seq
		}
	}
	return nil
}

// disorder returns an error if any key was out of order.
func (s *slow) disorder() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inverted == 0 {
		return nil
	}
	return fmt.Errorf("%d messages were published after a newer one of their key", s.inverted)
}

// slowSide returns a side of relays with a slow publisher. It fails if order is broken.
func (r *run) slowSide(name string, relays int, each func(*rand.Rand) time.Duration, cfg relay.Config, measure probe) trial.Side {
	cfg.Retention, cfg.PublishSize = relay.NoRetention, 1
	return trial.Side{Name: name, Sample: func(ctx context.Context) ([]float64, error) {
		p := newSlow(r.opts.Seed, each)
		figures, err := r.side(name, fleet{relays: relays, config: cfg, wrap: instead(p)}, measure).Sample(ctx)
		return figures, cmp.Or(err, p.disorder())
	}}
}

func slowPublisher(ctx context.Context, r *run) error {
	many := relay.Config{Batch: 1000, Workers: 8, PublishConcurrency: 64}
	drain := r.drained(r.scale.slow, small, busyRate)
	got, err := r.rounds(ctx, r.opts.Rounds, "1 ms a message",
		r.slowSide("one relay", 1, constant(time.Millisecond), many, drain),
		r.slowSide("two relays", 2, constant(time.Millisecond), many, drain),
		r.side("loop", loops{delay: time.Millisecond}, r.drained(r.scale.serial, small, rate)))
	if err != nil {
		return err
	}
	const setting = "8 workers, 64 publishes each"
	r.emit(row{
		what: "1 ms, relays 1", unit: "messages/s", ours: got[0][0], against: "loop with UPDATE", base: got[2][0],
		goal: "slow-publisher/1", note: setting,
	})
	r.emit(row{
		what: "1 ms, relays 2", unit: "messages/s", ours: got[1][0], against: "loop with UPDATE", base: got[2][0],
		goal: "slow-publisher/2", note: setting,
	})
	r.emit(row{what: "1 ms, relays 2", unit: "messages/s", ours: got[1][0], against: "one relay", base: got[0][0], note: setting})
	r.emitBusy("1 ms, relays 2", got[1][1], got[0][1])
	chart := Chart{Title: "Drain by relays", X: "relays", Y: "messages/s"}
	r.plot(chart, "relays, publishing takes 1 ms", 1, got[0][0])
	r.plot(chart, "relays, publishing takes 1 ms", 2, got[1][0])

	what := fmt.Sprintf("%d ms, relays 2", slower.Milliseconds())
	drain = r.drained(r.scale.slower, small, busyRate)
	got, err = r.rounds(ctx, r.opts.Rounds, fmt.Sprintf("%v a message", slower),
		r.slowSide("one relay", 1, constant(slower), relay.Config{}, drain),
		r.slowSide("two relays", 2, constant(slower), relay.Config{}, drain))
	if err != nil {
		return err
	}
	r.emit(row{
		what: what, unit: "messages/s", ours: got[1][0], against: "one relay", base: got[0][0],
		goal: "slow-publisher/ratio", note: "4 workers, 32 publishes each",
	})
	r.emitBusy(what, got[1][1], got[0][1])
	return nil
}

// slower is a publish time so long that neither the database nor the CPU limits the rate.
const slower = 50 * time.Millisecond

// emitBusy reports CPU utilization, if available.
func (r *run) emitBusy(what string, two, one []float64) {
	if _, ok := used(); ok {
		r.emit(row{what: what + ": processors that were busy", unit: "%", ours: two, against: "one relay", base: one})
	}
}

// pollTimes returns the median time of an idle relay's polls, in microseconds.
func (r *run) pollTimes(ctx context.Context, g *rig) ([]float64, error) {
	var mu sync.Mutex
	var took []float64
	polls := trial.NewBroker(0) // it counts polls
	idle, err := fleet{config: relay.Config{
		PollMin: time.Millisecond, PollMax: time.Millisecond,
		Observer: relay.ObserverFunc(func(e relay.Event) {
			if p, ok := e.(relay.Polled); ok {
				mu.Lock()
				defer mu.Unlock()
				took = append(took, p.Took.Seconds()*1e6)
				polls.Mark(1)
			}
		}),
	}}.on(ctx, r, g.outbox)
	if err != nil {
		return nil, err
	}
	idle.Note = nil // any error spoils the figure
	err = idle.Run(ctx, trial.NewBroker(0), func(ctx context.Context) error {
		if err := polls.Await(ctx, 1); err != nil { // however slow the machine is
			return fmt.Errorf("wait for the first poll: %w", err)
		}
		backoff.Sleep(ctx, r.scale.polls)
		return nil
	})
	mu.Lock()
	defer mu.Unlock()
	return []float64{trial.Percentile(took, 50)}, err
}

// loopPolls is pollTimes for the hand-written loop.
func (r *run) loopPolls(ctx context.Context, g *rig) ([]float64, error) {
	b := trial.NewBroker(0)
	var took []float64
	for began := time.Now(); len(took) == 0 || time.Since(began) < r.scale.polls; time.Sleep(time.Millisecond) {
		began := time.Now()
		n, err := g.loop.Turn(ctx, b)
		if err != nil {
			return nil, err
		}
		if n > 0 {
			return nil, fmt.Errorf("%d messages were left", n)
		}
		took = append(took, time.Since(began).Seconds()*1e6)
	}
	return []float64{trial.Percentile(took, 50)}, nil
}

func idlePoll(ctx context.Context, r *run) error {
	empty, err := fleet{}.open(ctx, r)
	if err != nil {
		return err
	}
	const chunk = 1_000_000 // so that only the done table grows
	full, err := fleet{config: relay.Config{Batch: 1000}}.open(ctx, r)
	if err != nil {
		return err
	}
	loop, err := loops{}.open(ctx, r)
	if err != nil {
		return err
	}
	chart := Chart{Title: "Idle poll by done messages", X: "done messages, thousands", Y: "µs"}
	have := 0
	for _, done := range r.scale.done {
		for have < done {
			n := min(chunk, done-have)
			r.progress("%d of %d done messages", have, done)
			for _, g := range []*rig{full, loop} {
				if err := r.fill(ctx, g, n, nil); err != nil {
					return err
				}
				if _, err := g.drain(ctx, n); err != nil {
					return err
				}
			}
			have += n
		}
		if err := r.tidy(ctx, slices.Concat(full.tables, empty.tables, loop.tables)...); err != nil {
			return err
		}
		what := fmt.Sprintf("%s done", trial.Number(float64(done)))
		got, err := r.rounds(ctx, r.opts.Rounds, what, full.side("full", r.pollTimes), empty.side("empty", r.pollTimes), loop.side("loop", r.loopPolls))
		if err != nil {
			return err
		}
		r.emit(row{what: what, unit: "µs", less: true, ours: got[0][0], against: "empty tables", base: got[1][0], goal: "idle-poll"})
		r.emit(row{what: what, unit: "µs", less: true, ours: got[0][0], against: "loop's, a transaction with one SELECT", base: got[2][0]})
		if done == r.scale.done[0] {
			r.plot(chart, "relay", 0, got[1][0])
		}
		r.plot(chart, "relay", float64(done)/1000, got[0][0])
		r.plot(chart, "hand-written loop", float64(done)/1000, got[2][0])
		if err := r.serverTime(ctx, what, full.outbox); err != nil {
			return err
		}
	}
	return nil
}

// serverTime reports how long the server needs for a poll, if the server reports that time.
func (r *run) serverTime(ctx context.Context, what string, o *outbox.Outbox) error {
	if r.base.ServerTime == nil {
		return nil
	}
	var poll sqlhook.Statement
	through := sqlhook.Open(o.DB(), sqlhook.Hooks{Before: func(s sqlhook.Statement) error {
		if s.Kind == "query" && !s.Prepared {
			poll = s
		}
		return nil
	}})
	defer through.Close() //nolint:errcheck // this closes only the tap's connections
	if _, err := o.Store().Poll(ctx, through, "bench", 8); err != nil {
		return err
	}
	var args []any
	for _, a := range poll.Args {
		args = append(args, a.Value)
	}
	var took []float64
	for range 20 * r.opts.Rounds {
		d, err := r.base.ServerTime(ctx, o.DB(), poll.SQL, args)
		if err != nil {
			return fmt.Errorf("server time: %w", err)
		}
		took = append(took, d.Seconds()*1e6)
	}
	r.emit(row{what: what + ": time in the server", unit: "µs", less: true, ours: took, goal: "idle-poll/server"})
	return nil
}

// refuse is a publisher that rejects one key.
type refuse struct{ key string }

var errPoison = errors.New("poison")

// Publish accepts all messages except those of the key.
func (p refuse) Publish(_ context.Context, messages []relay.Message) []error {
	errs := make([]error, len(messages))
	for i := range messages {
		if messages[i].Key == p.key {
			errs[i] = relay.Permanent(errPoison)
		}
	}
	return errs
}

// KeepsOrder returns true: no message of a key succeeds after one has failed.
func (refuse) KeepsOrder() bool { return true }

func blockedKey(ctx context.Context, r *run) error {
	held, n := r.scale.held, r.scale.drain
	const poison = "blocked"
	blocked, err := fast.open(ctx, r)
	if err != nil {
		return err
	}
	free, err := fast.open(ctx, r)
	if err != nil {
		return err
	}
	// One message becomes dead, and all later messages of its key are held behind it.
	r.progress("%d messages of a key that is held back", held)
	if err := r.fill(ctx, blocked, held, keyed(poison)); err != nil {
		return err
	}
	parked := trial.NewBroker(0)
	parker, err := fleet{wrap: instead(refuse{poison}), config: relay.Config{
		Batch: 1000,
		Observer: relay.ObserverFunc(func(e relay.Event) {
			if s, ok := e.(relay.Settled); ok {
				parked.Mark(s.Held + s.Died)
			}
		}),
	}}.on(ctx, r, blocked.outbox)
	if err != nil {
		return err
	}
	parker.Note = nil // any error is a failure
	if _, err := parker.Drain(ctx, parked, held); err != nil {
		return fmt.Errorf("hold messages: %w", err)
	}
	drain := r.drained(n, small, rate)
	what := trial.Number(float64(held)) + " held"
	got, err := r.rounds(ctx, r.opts.Rounds, what, blocked.side("with", drain), free.side("without", drain))
	if err != nil {
		return err
	}
	r.emit(row{what: what, unit: "messages/s", ours: got[0][0], against: "without", base: got[1][0], goal: "blocked-key"})
	return nil
}

// snapshot opens a transaction that keeps an old snapshot. end closes it.
func (r *run) snapshot(ctx context.Context, t baseline.Tables) (end func() error, err error) {
	conn, err := r.db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	end = func() error {
		_, err := conn.ExecContext(context.WithoutCancel(ctx), "ROLLBACK")
		return cmp.Or(err, conn.Close())
	}
	for _, statement := range r.base.Snapshot {
		if _, err := conn.ExecContext(ctx, t.Expand(statement)); err != nil {
			_ = conn.Close()
			return nil, fmt.Errorf("snapshot: %w", err)
		}
	}
	return end, nil
}

func oldSnapshot(ctx context.Context, r *run) error {
	if len(r.base.Snapshot) == 0 {
		r.note("old-snapshot: the benchmark keeps no snapshot open on this engine")
		return nil
	}
	const cycles = 4
	n := max(r.scale.snapshot/cycles, 1)
	t, err := r.loopTables(ctx) // the snapshot reads its business table
	if err != nil {
		return err
	}
	// Alternate filling and draining, so deleted rows pile up.
	in := func(ctx context.Context, open bool, cycle func() (time.Duration, error)) ([]float64, error) {
		if open {
			end, err := r.snapshot(ctx, t)
			if err != nil {
				return nil, err
			}
			defer end() //nolint:errcheck // the pool replaces a broken connection
		}
		var total time.Duration
		for range cycles {
			took, err := cycle()
			if err != nil {
				return nil, err
			}
			total += took
		}
		return []float64{trial.PerSecond(cycles*n, total)}, nil
	}
	// The relay keeps running. A cycle's time starts when its messages are committed.
	ours := func(name string, open bool) trial.Side {
		return r.side(name, fleet{config: fast.config, shared: true}, func(ctx context.Context, g *rig) (figures []float64, err error) {
			b, committed := trial.NewBroker(0), 0
			err = g.Run(ctx, b, func(ctx context.Context) (err error) {
				figures, err = in(ctx, open, func() (time.Duration, error) {
					began, err := fillAtOnce(ctx, g, n)
					if err != nil {
						return 0, err
					}
					committed += n
					err = b.Await(ctx, committed)
					return time.Since(began), err
				})
				return err
			})
			return figures, err
		})
	}
	loop := func(name string, open bool) trial.Side {
		return r.side(name, loops{}, func(ctx context.Context, g *rig) ([]float64, error) {
			return in(ctx, open, func() (time.Duration, error) {
				if err := r.fill(ctx, g, n, nil); err != nil {
					return 0, err
				}
				return g.drain(ctx, n)
			})
		})
	}
	what := fmt.Sprintf("snapshot open for %s messages", trial.Number(float64(cycles*n)))
	got, err := r.rounds(ctx, r.roundsFor(cycles*n), what,
		ours("with", true), ours("without", false), loop("loop with", true), loop("loop without", false))
	if err != nil {
		return err
	}
	r.emit(row{what: what, unit: "messages/s", ours: got[0][0], against: "without", base: got[1][0], goal: "old-snapshot"})
	r.emit(row{what: what, unit: "messages/s", ours: got[0][0], against: "loop with UPDATE, with the snapshot", base: got[2][0]})
	r.emit(row{what: what + ", the loop alone", unit: "messages/s", ours: got[2][0], against: "loop without", base: got[3][0]})
	return nil
}

// fillAtOnce enqueues n messages in one transaction and returns when it began to commit.
func fillAtOnce(ctx context.Context, g *rig, n int) (committing time.Time, err error) {
	o := g.outbox
	err = trial.Retry(ctx, o.Dialect(), func() error {
		return trial.InTx(ctx, o.DB().BeginTx, sql.TxOptions{}, func(tx *sql.Tx) error {
			defer func() { committing = time.Now() }()
			return g.Source.Fill(ctx, n, 1, func(ctx context.Context, messages ...outbox.Message) error {
				_, err := o.Enqueue(ctx, tx, messages...)
				return err
			})
		})
	})
	o.Wake() //nolint:contextcheck // a wake-up has no context
	return committing, err
}
