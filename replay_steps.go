package outbox

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/internal/batchsize"
	"github.com/outbox-suite/outbox/internal/selection"
)

// A replayStep replays or counts up to limit messages after a cursor. The next cursor is nil at the end.
type replayStep func(ctx context.Context, at *dialect.Cursor, limit int) (n int, next *dialect.Cursor, err error)

// storeStep returns the store's own step for a filter.
func (o *Outbox) storeStep(d selection.Filter, dryRun bool) replayStep {
	do := o.store.Replay
	if dryRun {
		do = o.store.Replayable
	}
	return func(ctx context.Context, at *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
		return do(ctx, o.db, d.Filter, at, limit)
	}
}

// runReplay runs a replay's steps at its pace, and reports its progress.
func (o *Outbox) runReplay(ctx context.Context, q selection.Request, opts ReplayOptions, do replayStep) (int, error) {
	cursor := &q.Cursor
	r := replay{limit: opts.Limit, rate: opts.Rate, began: time.Now()} //nolint:forbidigo // pacing uses the local clock
	if opts.DryRun {
		r.rate = 0
	}
	defer func() { //nolint:contextcheck // the signal outlives the call
		if r.done > 0 && !opts.DryRun {
			o.Wake()
		}
	}()
	for {
		place := o.encodeCursor(q.Filter, opts.NewIDs, *cursor)
		if opts.Progress != nil {
			opts.Progress(r.done, place)
		}
		n := r.next()
		if n == 0 {
			return r.done, nil
		}
		err := r.wait(ctx)
		if err == nil {
			err = r.size.Do(ctx, o.store, n, func(n int) error {
				return batchsize.Insist(ctx, o.dialect, func() error {
					did, next, err := r.step(ctx, func(ctx context.Context) (int, *dialect.Cursor, error) {
						return do(ctx, cursor, n)
					})
					r.done += did
					if err == nil {
						cursor = next
					}
					return err
				})
			})
		}
		if err != nil {
			return r.done, &ReplayError{Replayed: r.done, Resume: place, Err: o.wrap("replay", err)}
		}
		if cursor == nil {
			return r.done, nil
		}
	}
}

// replay tracks the progress and pace of a replay.
type replay struct {
	limit, rate, done int
	began             time.Time
	size              batchsize.Size
}

// next returns the size of the next step. With a rate, a step holds the messages of a tenth of a second.
func (r *replay) next() int {
	n := selection.Step
	if r.rate > 0 {
		n = min(n, max(1, r.rate/10))
	}
	if r.limit > 0 {
		n = min(n, r.limit-r.done)
	}
	return n
}

// wait waits until the rate allows the next step.
func (r *replay) wait(ctx context.Context) error {
	if r.rate == 0 || ctx.Err() != nil {
		return ctx.Err()
	}
	due := r.began.Add(time.Duration(float64(r.done) / float64(r.rate) * float64(time.Second)))
	if late := time.Since(due); late > replayLate { //nolint:forbidigo // pacing uses the local clock
		r.began = r.began.Add(late) // do not catch up after a stall
	}
	if !backoff.Sleep(ctx, time.Until(due)) { //nolint:forbidigo // pacing uses the local clock
		return ctx.Err()
	}
	return nil
}

// replayLate is how late a step may be before pacing restarts.
const replayLate = 100 * time.Millisecond

// replayGrace is how long a step may outlive the caller's context.
const replayGrace = 10 * time.Second

// step runs one step to completion, so that its outcome is known.
func (r *replay) step(ctx context.Context, do func(context.Context) (int, *dialect.Cursor, error)) (int, *dialect.Cursor, error) {
	own, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		if backoff.Sleep(own, replayGrace) {
			cancel()
		}
	})()
	return do(own)
}
