package subscription

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
	"github.com/outbox-suite/outbox/receive"
)

const (
	// idleReport is how often a source reports a progress that has not changed.
	idleReport = 30 * time.Second
	// reportTimeout bounds a report, and lastReportTimeout the one at the end of Receive.
	reportTimeout, lastReportTimeout = 30 * time.Second, time.Second
)

// A reporter tells the producer how far the source has come, and the sink how much waits. It goes on while Store waits.
type reporter struct {
	source         *Source
	sink           receive.Sink
	log            *slog.Logger
	name, identity string

	mu      sync.Mutex
	feed    *donelog.Feed // nil until the source has found its place
	stored  mark
	standby bool
	waiting int64     // as of noted
	noted   time.Time // when the follower has last counted
	told    int64     // what the sink last got, or -1
	sent    mark      // what the producer last got
	sentAt  time.Time
	// sharedUntil is in the future if another database has lately had the name.
	sharedUntil time.Time
}

// begin reports a position that the source has checked.
func (r *reporter) begin(ctx context.Context, feed *donelog.Feed, at mark) error {
	if _, _, err := r.reported(ctx, feed); err != nil {
		return err
	}
	if err := r.send(ctx, feed, at); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.feed, r.stored, r.standby, r.told = feed, at, false, -1
	return nil
}

// noteRead notes how much waits, including the rows that the source is about to store.
func (r *reporter) noteRead(waiting int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.note(waiting)
}

// noteStored notes the lowest position, and how much waits behind the last batch.
func (r *reporter) noteStored(at mark, waiting int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stored = at
	r.note(waiting)
}

// noteStandby notes that another instance reads, and so reports.
func (r *reporter) noteStandby(feed *donelog.Feed, waiting int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.feed, r.standby = feed, true
	r.note(waiting)
}

// note passes on the first count, and one that says that the source has caught up. The caller holds r.mu.
func (r *reporter) note(waiting int64) {
	r.waiting, r.noted = waiting, time.Now()
	if r.told < 0 || waiting == 0 && r.told > 0 {
		r.told = waiting
		r.sink.Waiting(waiting)
	}
}

// run reports until ctx ends, and then once more.
func (r *reporter) run(ctx context.Context) {
	for backoff.Sleep(ctx, lookEvery) {
		r.count(ctx)
		if feed, at, due := r.due(idleReport); due {
			if err := r.renew(ctx, feed, at); ctx.Err() == nil {
				r.sink.Warn(err)
			}
		}
	}
	if feed, at, due := r.due(control.Forever); due {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastReportTimeout)
		defer cancel()
		_ = r.send(ctx, feed, at) // otherwise the purge spares a little more
	}
}

// count tells the sink what waits. It asks the producer only while the follower is busy.
func (r *reporter) count(ctx context.Context) {
	r.mu.Lock()
	feed, noted := r.feed, r.noted
	r.mu.Unlock()
	var last int64
	if feed == nil || noted.IsZero() {
		return
	}
	if time.Since(noted) > 2*longestPause {
		var err error
		if last, err = feed.LastPos(ctx); err != nil {
			return // the follower's next read reports it
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.told = max(r.waiting, last-r.stored.top)
	r.sink.Waiting(r.told)
}

// due returns the position, and reports whether it has changed since the last report, or that has an age.
func (r *reporter) due(age time.Duration) (*donelog.Feed, mark, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.feed, r.stored, r.feed != nil && !r.standby && (r.stored != r.sent || time.Since(r.sentAt) >= age)
}

// renew is like send. It first looks whether another database reports under the same name.
func (r *reporter) renew(ctx context.Context, feed *donelog.Feed, at mark) error {
	last, found, err := r.reported(ctx, feed)
	if found && last.Identity != r.identity {
		if r.sharedFor() == 0 {
			r.log.WarnContext(ctx, "a consumer with another database subscribes under this name too: give each its own name", "name", r.name)
		}
		r.share(2 * idleReport)
	}
	if err == nil {
		err = r.send(ctx, feed, at)
	}
	if err != nil {
		return fmt.Errorf("report the progress: %w", err)
	}
	return nil
}

// share makes the reports say for a while that the name is shared.
func (r *reporter) share(d time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if until := time.Now().Add(d); until.After(r.sharedUntil) {
		r.sharedUntil = until
	}
}

func (r *reporter) sharedFor() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(time.Until(r.sharedUntil), 0)
}

// reported returns the last report under the source's name, and learns from it whether that name is shared.
func (r *reporter) reported(ctx context.Context, feed *donelog.Feed) (_ control.Progress, found bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	producer := r.source.producer
	all, err := feed.Subscribers(ctx, engine.Of(producer), producer.DB())
	if i := slices.IndexFunc(all, func(p control.Progress) bool { return p.Name == r.name }); i >= 0 {
		if left := all[i].SharedFor - all[i].Seen; left >= time.Second { // another instance may have seen the other database
			r.share(left - time.Second) // so that it ends, however often instances pass it on
		}
		return all[i], true, nil
	}
	return control.Progress{}, false, r.source.wrap(ctx, err)
}

// send reports a stored position to the producer.
func (r *reporter) send(ctx context.Context, feed *donelog.Feed, at mark) error {
	return r.write(ctx, feed, at, true)
}

// write is like send, also for a position that is about to be stored.
func (r *reporter) write(ctx context.Context, feed *donelog.Feed, at mark, stored bool) error {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	producer := r.source.producer
	p := control.Progress{Name: r.name, Identity: r.identity, SharedFor: r.sharedFor(), Topics: r.source.cfg.Topics, Log: feed.ID, Generation: at.generation, Place: at.Place, Stored: stored}
	if err := p.Report(ctx, engine.Of(producer), producer.DB()); err != nil {
		return r.source.wrap(ctx, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sent, r.sentAt = at, time.Now()
	return nil
}
