package trial

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"os"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/bench/sessions"
)

// Under steady traffic, other contenders get the relay's default batch size and shortest pause between polls.
const (
	SteadyBatch = 500
	SteadyPause = 25 * time.Millisecond
)

// Costs holds what a message costs. A figure that is not available is NaN.
type Costs struct {
	CPU               float64 // microseconds in the relays' sessions
	OwnCPU            float64 // microseconds in this process, beyond those of the producers
	Commits, LogBytes float64 // beyond those of the producers
}

// Steady sends rate messages a second for the time d. It measures what they cost, and the
// latency that this buys. It leaves out the relay's start and stop. Note must be set.
func (t *Trial) Steady(ctx context.Context, rate int, d time.Duration) (costs Costs, got Paced, err error) {
	p := &Pace{Rate: rate, GiveUp: true}
	counted := p.Count(d)
	lead := counted/2 + 1 // this many messages go without a relay, and as many warm it up
	b := t.follow(p, 2*lead+counted)
	// send commits up to n messages. It returns how many, and how much the counters grew.
	send := func(ctx context.Context, n int) (sent float64, grown Costs, err error) {
		before := t.counters(ctx)
		n, got.Rate, err = p.Run(ctx, n)
		after := t.counters(ctx)
		return float64(n), Costs{OwnCPU: after.OwnCPU - before.OwnCPU, Commits: after.Commits - before.Commits, LogBytes: after.LogBytes - before.LogBytes}, err
	}
	alone, producers, err := send(ctx, lead)
	if err != nil {
		return costs, got, err
	}
	cpu, err := t.serverCPU(ctx)
	if err != nil {
		return costs, got, err
	}
	var warm int
	err = t.Run(ctx, b, func(ctx context.Context) error {
		if _, _, err := p.Run(ctx, lead); err != nil {
			return err
		}
		if err := b.Await(ctx, int(alone)+1); err != nil {
			return err
		}
		warm = p.Next
		first, before := b.Done(), cpu()
		sent, all, err := send(ctx, counted)
		if err != nil {
			return err
		}
		if err := b.Await(ctx, first+1); err != nil {
			return err
		}
		n := float64(b.Done() - first)
		beyond := func(all, producers float64) float64 { return max(0, all-producers*sent/alone) / n }
		costs = Costs{
			CPU: (cpu() - before) / n, OwnCPU: beyond(all.OwnCPU, producers.OwnCPU),
			Commits: beyond(all.Commits, producers.Commits), LogBytes: beyond(all.LogBytes, producers.LogBytes),
		}
		return b.Await(ctx, p.Next)
	})
	got.Median, got.P99 = b.Latency(warm)
	return costs, got, err
}

var errUnreported = errors.New("the benchmark cannot read it on this engine")

// missing says why a figure is missing, and returns NaN.
func (t *Trial) missing(what string, why error) float64 {
	t.Note("steady: no figure for " + what + ": " + why.Error())
	return math.NaN()
}

// counters returns this process's CPU time, and the server's commits and log bytes, so far.
func (t *Trial) counters(ctx context.Context) Costs {
	read := func(what string, counter func(context.Context, *sql.DB) (int64, error)) float64 {
		if counter == nil {
			return t.missing(what, errUnreported)
		}
		n, err := counter(ctx, t.Admin)
		if err != nil && ctx.Err() == nil {
			return t.missing(what, err)
		}
		return float64(n)
	}
	own := math.NaN()
	if t.OwnCPU != nil {
		own = t.OwnCPU().Seconds() * 1e6
	}
	return Costs{OwnCPU: own, Commits: read("commits", t.Base.Commits), LogBytes: read("log bytes", t.Base.LogBytes)}
}

// serverCPU opens the connections that the relays will use. It returns a function that reads the
// microseconds that their threads have run so far.
func (t *Trial) serverCPU(ctx context.Context) (func() float64, error) {
	if t.Base.Thread == "" {
		return func() float64 { return t.missing("server CPU", errUnreported) }, nil
	}
	var all []sessions.Session
	for i := range t.Sessions * len(t.Relays) {
		tx, err := t.Relays[i/t.Sessions].Pool()(ctx, &sql.TxOptions{ReadOnly: true})
		if err != nil {
			return nil, err
		}
		defer tx.Rollback() //nolint:errcheck // it only holds the connection
		all = append(all, func() (id int64, err error) {
			err = tx.Each(ctx, t.Base.Thread, func() {}, &id)
			return id, err
		})
	}
	threads, err := sessions.Find(ctx, os.DirFS("/proc"), all)
	if errors.Is(err, sessions.ErrHidden) {
		return func() float64 { return t.missing("server CPU", err) }, context.Cause(ctx)
	}
	return func() float64 { return threads.CPU().Seconds() * 1e6 }, err
}
