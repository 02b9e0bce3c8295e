package nats

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/handling/position"
	"github.com/outbox-suite/outbox/publish/internal/loss"
	"github.com/outbox-suite/outbox/publish/internal/track"
	"github.com/outbox-suite/outbox/receive"
)

const (
	trimRemedy = "raise the stream's limits or set discard: new, and do not purge it"
	cutRemedy  = "use three replicas, or sync_interval: always"
)

// reportDropped reports the messages after the position and up to end that have
// left the front of the stream, unless the sorted batch has them.
func (r *reader) reportDropped(ctx context.Context, batch []*message, end uint64) error {
	from := r.at.reached()
	if absent(batch, from, end) == 0 || !r.gapMayBeLoss() {
		return nil
	}
	first, err := r.get(ctx, 1, ">")
	if err != nil {
		return err
	}
	if first != nil {
		end = min(end, first.seq-1)
	}
	if absent(batch, from, end) == 0 || r.beginsWith(batch) {
		return nil
	}
	p, err := r.confirm(ctx)
	if err != nil {
		return err
	}
	isOwn := len(batch) > 0 && batch[len(batch)-1].number == r.number && r.number > 0
	if p.Stale && !isOwn { // another receiver may have stored them just now
		info, err := r.info(ctx)
		if err != nil {
			return err
		}
		if info.Delivered.Consumer != r.at.number {
			from = max(from, lent(info))
		}
	}
	n := absent(batch, from, end)
	if n == 0 {
		return nil
	}
	return r.memory.Lost(ctx, r.dropLoss(r.filtered(), p, from, end, n))
}

// dropLoss is the loss of n sequences after from and up to end, which have left the stream and follow a position.
func (r *reader) dropLoss(filtered bool, p position.Position, from, end, n uint64) receive.Loss {
	reason := fmt.Sprintf("the stream has dropped messages between the sequences %d and %d that the consumer of the durable %q has not stored: %s", from+1, end, r.Durable, trimRemedy)
	switch {
	case filtered && r.settings == nil:
		reason = fmt.Sprintf("the stream has dropped messages that the durable %q had not reached. If it has limits retention, some may have had its subjects: %s. "+
			"To let the receiver see the retention, let the user publish to %s", r.Durable, trimRemedy, r.subject("STREAM.INFO."+r.Stream))
	case filtered:
		reason = fmt.Sprintf("the stream has dropped messages that the durable %q had not reached, and some may have had its subjects: %s", r.Durable, trimRemedy)
	}
	lost := r.rangeLoss(p, from, end, reason)
	if !filtered {
		lost.Messages = int64(n) //nolint:gosec // no stream has that many messages
	}
	return lost
}

// rangeLoss is a loss of sequences after from and up to end. Its id has both: if more are lost after a recovery, that is a new loss.
func (r *reader) rangeLoss(p position.Position, from, end uint64, reason string) receive.Loss {
	return receive.Loss{ID: r.lossID("trimmed", fmt.Sprint(from+1, "-", end)), Topic: r.Stream, Since: r.sincePosition(p), Reason: reason}
}

// storing describes a batch that is being stored.
type storing struct {
	from, to mark
	first    time.Time // of its first message
	filtered bool
}

// reportOverrun reports the messages that the stream has dropped while the reader has waited to store a batch, as it does
// when the backlog is full. It runs beside the reader.
func (r *reader) reportOverrun(ctx context.Context) error {
	s := r.stall.Since(time.Now().Add(-lookEvery))
	if s == nil || s.filtered && (!r.mayRetainByLimits() || r.stall.Since(time.Now().Add(-longestAbsence)) == nil) {
		return nil
	}
	stream, err := r.bounds(ctx)
	if err != nil {
		return err
	}
	info, err := r.info(ctx)
	if err != nil {
		return err
	}
	held := max(s.to.seq+minus(info.Delivered.Consumer, s.to.number), s.to.peak) // instances may hold later deliveries
	if stream.gone <= held {
		return nil
	}
	all, err := r.tracker.Read(ctx)
	p := all.Positions[r.key()]
	if err != nil || p.Stale || p.Offset != s.from.offset() {
		return err
	}
	lost := r.dropLoss(s.filtered, p, held, stream.gone, stream.gone-held)
	lost.Since = s.first                                                                        // the batch must come first
	return r.stall.Report(int64(stream.gone), func() error { return r.memory.Lost(ctx, lost) }) //nolint:gosec // no stream has that many messages
}

// beginsWith reports whether the consumer was to begin with the oldest message, and the batch is
// its first. A full stream drops old messages while the durable is being created.
func (r *reader) beginsWith(batch []*message) bool {
	if r.at.stamp != 0 || len(batch) == 0 {
		return false
	}
	return batch[0].number == 1 && batch[0].time.Before(r.created) && r.presence.unbroken()
}

// gapMayBeLoss reports whether sequences that have left the stream after the position may have been for the consumer.
func (r *reader) gapMayBeLoss() bool {
	if r.filtered() {
		// Other retentions remove the messages of other subjects as soon as their consumers have them.
		return r.mayRetainByLimits() && !r.presence.unbroken()
	}
	// Neither an empty stream's messages nor a cluster's new durable tell where the stream begins.
	unknownStart := r.at.seq == 0 && r.settings == nil && r.conn.ConnectedClusterName() != ""
	return !unknownStart
}

func (d *durable) mayRetainByLimits() bool {
	return d.settings == nil || d.retains(jetstream.LimitsPolicy)
}

// countMissing counts the acknowledged messages after the position that neither the stream nor the sorted batch has.
// With a filter, redeliveries can make the count too high.
func (r *reader) countMissing(ctx context.Context, v view, batch []*message) (uint64, error) {
	unseen, end := r.at.unseen(v.ConsumerInfo), v.AckFloor.Stream
	if unseen == 0 {
		return 0, nil
	}
	if r.retains(jetstream.LimitsPolicy) {
		dropped := absent(batch, r.at.reached(), min(v.gone, end))
		if dropped == 0 || !r.filtered() {
			return dropped, nil
		}
	}
	scan := r.scan(r.filters, max(r.at.seq, v.gone), v.acked(), batch)
	for !scan.done() {
		found, err := scan.next(ctx)
		if err != nil {
			return 0, err
		}
		unseen = minus(unseen, between(found, r.at.seq, end))
	}
	return unseen, nil
}

// reportLead reports what it means if the durable is ahead of the position: missing messages, or a stranger.
func (r *reader) reportLead(ctx context.Context, v view, missing uint64) error {
	if r.at.unseen(v.ConsumerInfo) == 0 || v.AckFloor.Stream <= r.at.peak {
		return nil
	}
	// In a whole stream that keeps acknowledged messages, reportDropped gives a better count.
	counted := r.retains(jetstream.LimitsPolicy) && !r.filtered()
	if missing > 0 && !counted {
		p, err := r.confirm(ctx)
		if err != nil {
			return err
		}
		lost := r.dropLoss(r.filtered(), p, r.at.reached(), v.AckFloor.Stream, missing)
		lost.Reason = fmt.Sprintf("the stream has dropped messages that the durable %q has delivered and the database lacks, as after a failover or a restore", r.Durable)
		err = r.memory.Lost(ctx, lost)
		if err != nil {
			return err
		}
	}
	if missing > 0 && r.retains(jetstream.LimitsPolicy) {
		return nil // the server itself may have acknowledged them
	}
	stranger := r.leads.Add(strconv.FormatUint(v.AckFloor.Stream, 10))
	if stranger {
		lost := loss.Shared(r.Stream, r.String())
		lost.Since = r.since(r.at)
		return r.memory.Lost(ctx, lost)
	}
	return nil
}

// reportCut reports that the stream has lost its end, and returns the mark after which its messages are new.
func (r *reader) reportCut(ctx context.Context, v view, at mark) (mark, error) {
	kept, err := r.search(ctx, func(m *message) bool { return m.time.UnixNano() <= at.stamp })
	if err != nil {
		return at, err
	}
	err = r.memory.Lost(ctx, receive.Loss{
		ID: r.lossID("cut", at.stamp), Topic: r.Stream, Since: r.since(at),
		Reason: fmt.Sprintf("the stream has lost its end, as in a power failure, so the durable %q has passed messages that are not stored. "+
			"The receiver reads those, and cannot see what else is gone: %s", r.Durable, cutRemedy),
	})
	if err != nil {
		return at, err
	}
	at.peak, at.direct = 0, 0
	return r.shift(ctx, at, max(kept, v.gone))
}

// confirm reads the position again, and fails with [position.ErrElsewhere] if it has moved.
// A stream may remove a message as soon as another instance has stored it.
func (r *reader) confirm(ctx context.Context) (position.Position, error) {
	all, err := r.tracker.Read(ctx)
	p := all.Positions[r.key()]
	if err == nil && p.Offset != r.at.offset() {
		err = position.ErrElsewhere
	}
	return p, err
}

// since returns a time before which the stream has got no message after a mark.
func (r *reader) since(at mark) time.Time {
	var stamp time.Time
	if at.stamp != 0 {
		stamp = time.Unix(0, at.stamp)
	}
	return track.Since(stamp, r.memory.Past())
}

// sincePosition is like since, for a stored position.
func (r *reader) sincePosition(p position.Position) time.Time {
	at, _ := markOf(p) // a damaged one has no time
	return r.since(at)
}

// between counts the sequences after low and up to high that the sorted batch has.
func between(batch []*message, low, high uint64) (n uint64) {
	for _, m := range batch {
		if low < m.seq && m.seq <= high {
			low = m.seq
			n++
		}
	}
	return n
}

// absent counts the sequences after low and up to high that the sorted batch lacks.
func absent(batch []*message, low, high uint64) uint64 {
	return minus(high, low) - between(batch, low, high)
}
