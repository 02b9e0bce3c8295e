package nats

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/publish/internal/track"
	"github.com/outbox-suite/outbox/receive"
)

// trustFor is how long a reader assumes that the durable was not replaced.
const trustFor = time.Second

// reader stores a durable's messages without gaps, and moves the consumer's position with them.
// See [Source.receive] for the two contexts of its methods.
//
// It ignores how often a message was delivered, because the server does not count a delivery that found no subscriber.
type reader struct {
	*durable
	puller   *puller
	sink     receive.Sink
	memory   receive.Memory
	tracker  *track.Tracker
	presence *presence
	startAt  time.Time // the consumer's start; it may be zero
	filters  []string  // the durable's, at the last look
	ledger   *ledger   // as of the last look
	leads    track.Leads
	stall    track.Stall[storing]
	// wasMissing says that the reader has found no durable, and has reported what that means.
	wasMissing bool
	// joined says that the reader has called Waiting, so the consumer's past now includes this connection.
	joined bool

	at mark // the position, as last read or moved
	// number is like at.number, but this connection has seen it. A server that crashes can reuse numbers.
	number uint64
	// astray says that the durable may skip messages after the position without a gap in its numbers.
	astray bool
	// suspect is the offset at which the last look missed messages that an instance may be about to store.
	suspect string
	// lateAt is the last pull that was sent before the reader fell behind.
	lateAt int
	owed   atomic.Uint64 // at most this many acknowledged messages are still to be read again

	// undecided holds the position while it waits for an operator, and otherwise nil.
	undecided atomic.Pointer[position.Position]

	asked, looked, checked time.Time
}

func (r *reader) filtered() bool { return r.filters[0] != ">" }

// run reads until something fails.
func (r *reader) run(ctx, link context.Context) error {
	var reporter sync.WaitGroup
	defer reporter.Wait()
	reporting, stop := context.WithCancel(link)
	defer stop()
	reporter.Go(func() { r.keepReporting(reporting) })

	var batch []*message
	err := r.look(ctx, link, nil)
	for err == nil {
		oldPin := r.puller.pin
		batch, err = r.puller.next(link)
		if r.puller.pin != oldPin && r.puller.pin != "" {
			r.tracker.LogTakeover(ctx, "stream", r.Stream)
		}
		if err == nil {
			err = r.take(ctx, link, batch)
		}
	}
	r.puller.leave(ctx, batch)
	if ctx.Err() != nil {
		r.stop(ctx)
	}
	return err
}

// stop updates the position for the next start. A failure leaves it as a kill would.
func (r *reader) stop(ctx context.Context) {
	if r.undecided.Load() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	r.followAtStop(ctx)
	_ = r.noteStop(ctx)
	_ = r.recordAtStop(ctx)
}

// take stores and acknowledges a batch, which may be empty. It then looks at the position, if that is due.
func (r *reader) take(ctx, link context.Context, batch []*message) error {
	due := time.Since(r.looked) >= lookEvery
	r.presence.extend()
	if len(batch) > 0 {
		pull, more := r.puller.pulls, batch[len(batch)-1].more
		if err := r.storeBatch(ctx, link, batch, !due); err != nil {
			return err
		}
		if err := r.puller.ack(batch); err != nil {
			return err
		}
		if more {
			r.presence.end()
		} else if pull > r.lateAt {
			r.presence.begin()
		}
	}
	if due {
		return r.look(ctx, link, nil)
	}
	return nil
}

// storeBatch sorts a batch, and stores it after whatever is missing before it. With prefetch, the next batch arrives meanwhile.
func (r *reader) storeBatch(ctx, link context.Context, batch []*message, prefetch bool) error {
	number, follows := r.follows(batch)
	slices.SortFunc(batch, bySeq)
	if !follows {
		return r.look(ctx, link, batch)
	}
	fits, err := r.fitsFilter(link, batch)
	if err != nil {
		return err
	}
	if !fits {
		return r.look(ctx, link, batch)
	}
	if prefetch {
		if err := r.puller.pull(); err != nil {
			return err
		}
	}
	to := r.at.past(batch)
	to.number = max(to.number, number)
	r.number = number
	began := time.Now()
	err = r.advance(ctx, link, batch, to)
	if errors.Is(err, position.ErrElsewhere) {
		r.number = 0
		return r.look(ctx, link, batch)
	}
	if err != nil {
		return err
	}
	if r.filtered() && time.Since(began) >= r.puller.cfg.AckWait {
		return r.countRedeliveries(ctx, link, batch)
	}
	return nil
}

// countRedeliveries lets the position cover the deliveries that a slow Store has caused. Once the batch is
// acknowledged, they would look like messages that the database has lost.
func (r *reader) countRedeliveries(ctx, link context.Context, batch []*message) error {
	info, err := r.info(link)
	if err != nil || info.NumRedelivered == 0 {
		return err
	}
	return r.look(ctx, link, batch)
}

// follows reports whether no delivery is missing before or among those of the batch. If so, it returns the last number.
func (r *reader) follows(batch []*message) (uint64, bool) {
	number := r.number
	for _, m := range batch {
		if m.number == number+1 {
			number++
		} else if m.number > number || m.seq > r.at.seq {
			return 0, false
		}
	}
	return number, !r.astray
}

// advance stores sorted messages, and moves the position to a mark. It first reports what the stream has dropped on the way.
func (r *reader) advance(ctx, link context.Context, batch []*message, to mark) error {
	began := time.Now() // a mend may take as long as a Store
	if err := r.reportDropped(link, batch, to.seq); err != nil {
		return err
	}
	deliveries := make([]receive.Delivery, 0, len(batch))
	for _, m := range batch {
		if m.seq > min(r.at.seq, r.at.direct) { // the inbox may have forgotten the others
			deliveries = append(deliveries, m.delivery(r.Stream))
		}
	}
	if len(batch) > 0 {
		defer r.stall.Begin(storing{from: r.at, to: to, first: batch[0].time, filtered: r.filtered()})()
	}
	if err := r.tracker.Store(ctx, deliveries, r.move(r.at.offset(), to)); err != nil {
		return err
	}
	r.at = to
	if time.Since(r.checked) < trustFor {
		return nil
	}
	// Acknowledgements and reads name only a sequence. After a long Store, that could be a message of a new stream.
	info, err := r.info(link)
	if err != nil {
		return err
	}
	r.checked = time.Now()
	took := time.Since(began)
	madeWait := took >= pullFor && info.NumPending > 0
	if madeWait || took >= longestAbsence {
		r.presence.end()
		r.lateAt = r.puller.pulls
	}
	return nil
}

// keepReporting runs beside the reader, which may wait in Store for hours.
func (r *reader) keepReporting(ctx context.Context) {
	for backoff.Sleep(ctx, lookEvery) {
		_ = r.reportOverrun(ctx) // the next round tries again, and the reader reports the loss before it goes on
		info, err := r.info(ctx)
		if err == nil {
			r.report(info)
		}
	}
}

// report tells the sink how many messages wait, and whether the position is undecided or the durable is paused.
func (r *reader) report(info *jetstream.ConsumerInfo) {
	var undecided, paused error
	if p := r.undecided.Load(); p != nil {
		undecided = track.Undecided(*p)
	}
	if info.Paused {
		paused = fmt.Errorf("nats source: the %v is paused for another %v: resume it (nats consumer resume)", r.durable, info.PauseRemaining.Round(time.Second))
	}
	r.sink.Warn(errors.Join(undecided, paused))
	r.sink.Waiting(int64(info.NumPending+r.owed.Load()) + int64(info.NumAckPending)) //nolint:gosec // no stream has that many messages
}
