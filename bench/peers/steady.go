package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math"
	"os"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/bench/sessions"
)

// steadyTuning holds the relay's default batch size and shortest poll interval.
var steadyTuning = tuning{batch: 500, poll: 25 * time.Millisecond}

// steady measures what steady traffic costs the server, per marked message, and the latency that this buys.
func (t *trial) steady(ctx context.Context) ([]float64, error) {
	counted := max(1, int(t.duration.Seconds()*float64(t.rate)))
	alone, lead := counted/2+1, counted/2+1
	b, next := newBroker(alone+lead+counted), 0
	committed := make([]time.Duration, len(b.arrived))
	// send commits n messages, and returns how many commits and log bytes the server added meanwhile.
	send := func(ctx context.Context, n int) ([2]float64, error) {
		before := t.db.counters(ctx)
		err := t.pace(ctx, next, n, func(e event) error {
			err := t.producer.send(ctx, e)
			committed[e.N] = time.Since(b.began)
			if o, ok := t.relays[0].(ours); ok && !o.apart {
				o.reader.WakeKeys(e.key())
			}
			return err
		})
		next += n
		after := t.db.counters(ctx)
		return [2]float64{after[0] - before[0], after[1] - before[1]}, err
	}
	producers, err := send(ctx, alone)
	if err != nil {
		return nil, err
	}
	threads, err := t.threads(ctx)
	if errors.Is(err, sessions.ErrHidden) {
		warnHidden.Do(func() { log.Print("peers: no figure for server CPU: ", err) })
	} else if err != nil {
		return nil, err
	}
	cpu := func() float64 {
		if threads == nil {
			return math.NaN()
		}
		return threads.CPU().Seconds() * 1e6
	}
	var figures []float64
	var rate float64
	_, err = t.relay(ctx, b, func(ctx context.Context) error {
		if _, err := send(ctx, lead); err != nil {
			return err
		}
		first, before, began := markedBeyond(ctx, b, int64(alone)), cpu(), time.Now()
		all, err := send(ctx, counted)
		if err != nil {
			return err
		}
		rate = float64(counted) / time.Since(began).Seconds()
		n := float64(markedBeyond(ctx, b, first) - first)
		figures = []float64{(cpu() - before) / n}
		for i := range all {
			figures = append(figures, max(0, all[i]-producers[i]*float64(counted)/float64(alone))/n)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	waits := b.waits(committed, alone+lead)
	return append(figures, quantile(waits, 0.5), quantile(waits, 0.99), rate), nil
}

var warnHidden sync.Once

// markedBeyond waits until more than n messages are marked, and returns their number.
func markedBeyond(ctx context.Context, b *broker, n int64) int64 {
	for b.marked.Load() <= n && b.missing() > 0 && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	return b.marked.Load()
}

// threads opens all connections of the relay's pool, and finds their threads.
func (t *trial) threads(ctx context.Context) (*sessions.Threads, error) {
	if t.db.admin == nil {
		return nil, fmt.Errorf("%w: there is no server", sessions.ErrHidden)
	}
	var all []sessions.Session
	for range poolSize {
		tx, err := t.relays[0].pool().BeginTx(ctx, nil)
		if err != nil {
			return nil, err
		}
		defer tx.Rollback() //nolint:errcheck // it only holds the connection
		all = append(all, func() (id int64, err error) {
			rows, err := tx.QueryContext(ctx, t.db.probes.thread)
			if err != nil {
				return 0, err
			}
			if rows.Next() {
				err = rows.Scan(&id)
			}
			return id, errors.Join(err, rows.Close())
		})
	}
	return sessions.Find(ctx, os.DirFS("/proc"), all)
}

// counters returns the server's commits and log bytes so far. A counter that the server does not provide is NaN.
func (d *database) counters(ctx context.Context) (all [2]float64) {
	for i, query := range []string{d.probes.commits, d.probes.logBytes} {
		if d.admin == nil || d.admin.QueryRowContext(ctx, query).Scan(&all[i]) != nil {
			all[i] = math.NaN()
		}
	}
	return all
}
