package bench

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/relay"
)

// A starter returns a relay in place of ours, which calls polled after each poll, or only after the first.
type starter func(ours trial.Ours, polled func()) trial.Contender

// inProcess is the starter for a relay in this process.
func inProcess(ours trial.Ours, polled func()) trial.Contender {
	ours.Config.Observer = relay.ObserverFunc(func(e relay.Event) {
		if _, ok := e.(relay.Polled); ok {
			polled()
		}
	})
	return ours
}

// asProcess is the starter for a relay in its own process.
func (r *run) asProcess(ours trial.Ours, polled func()) trial.Contender {
	return process{ours, r.target, polled}
}

type process struct {
	trial.Ours
	target Target
	polled func()
}

// Relay runs the process, which discards its messages.
func (p process) Relay(ctx context.Context, _ *trial.Broker, stop <-chan struct{}) error {
	child, err := p.target.Process(ctx, p.Outbox.Tables().Prefix, p.Outbox.Tables().Lanes)
	if err != nil {
		return err
	}
	defer child.Stop()
	for polled := child.Polled; ; polled = nil {
		select {
		case <-polled:
			p.polled()
		case err := <-child.Ended:
			return err
		case <-stop:
			return nil
		}
	}
}

// warmDrainRate measures the drain rate of warmed-up relays. The bench holds all lanes until
// every relay has polled. An untimed drain follows, because a session's first
// statements are much slower. It then holds the lanes again, refills the tables, and
// times from the first release until nothing is ready.
func (r *run) warmDrainRate(n int, start starter) probe {
	return func(ctx context.Context, g *rig) ([]float64, error) {
		polled := trial.NewBroker(0) // it counts relays
		for i, c := range g.Relays {
			ours, _ := c.(trial.Ours)
			g.Relays[i] = start(ours, sync.OnceFunc(func() { polled.Mark(1) }))
		}
		letGo, err := r.hold(ctx, g.outbox)
		if err != nil {
			return nil, err
		}
		var took time.Duration
		drain := func(ctx context.Context) error {
			if err := r.backlog(ctx, g, n); err != nil {
				return err
			}
			began := time.Now()
			defer func() { took = time.Since(began) }()
			if err := letGo(); err != nil {
				return err
			}
			return r.emptied(ctx, g.outbox, n)
		}
		err = g.Run(ctx, trial.NewBroker(0), func(ctx context.Context) (err error) {
			if err := polled.Await(ctx, len(g.Relays)); err != nil {
				return fmt.Errorf("wait for the first polls: %w", err)
			}
			if err := drain(ctx); err != nil {
				return err
			}
			letGo, err = r.hold(ctx, g.outbox)
			if err != nil {
				return err
			}
			return drain(ctx)
		})
		return []float64{trial.PerSecond(n, took)}, err
	}
}

// emptied waits until none of the n messages is ready.
func (r *run) emptied(ctx context.Context, o *outbox.Outbox, n int) error {
	began := time.Now()
	for {
		work, _, err := o.Store().Pending(ctx, o.DB(), benchOwner)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil || !work:
			return err
		case time.Since(began) > trial.Patience+time.Duration(n)*time.Millisecond:
			return fmt.Errorf("%d messages were not drained in %v", n, time.Since(began))
		}
		backoff.Sleep(ctx, 5*time.Millisecond)
	}
}

// benchOwner is the owner of the lanes that the bench holds.
const benchOwner = "bench"

// hold claims all lanes, concurrently if the engine allows, and waits for lanes that a relay still
// owns. letGo releases the lanes on the same connections.
func (r *run) hold(ctx context.Context, o *outbox.Outbox) (letGo func() error, err error) {
	const long = time.Hour
	began := time.Now()
	epochs := make([]int64, o.Tables().Lanes)
	each := func(do func(ctx context.Context, lane int) error) error {
		if r.base.OneWriter {
			for lane := range epochs {
				if err := do(ctx, lane); err != nil {
					return err
				}
			}
			return nil
		}
		return trial.Together(ctx, len(epochs), do)
	}
	err = each(func(ctx context.Context, lane int) (err error) {
		for ok := false; !ok; backoff.Sleep(ctx, time.Millisecond) {
			epochs[lane], ok, err = o.Store().Claim(ctx, o.DB(), lane, benchOwner, long)
			switch {
			case err != nil || ok:
				return err
			case time.Since(began) > trial.Patience:
				return fmt.Errorf("lane %d could not be held", lane)
			}
		}
		return nil
	})
	return func() error {
		return each(func(ctx context.Context, lane int) error {
			return o.Store().Release(ctx, o.DB(), dialect.Lease{Lane: lane, Owner: benchOwner, Epoch: epochs[lane]})
		})
	}, err
}
