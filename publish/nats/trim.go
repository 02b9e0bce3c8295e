package nats

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/receive"
)

// lately is how long a consumer counts as caught up.
const lately = 3 * reportEvery

// trims is what a reader knows about messages that the stream has dropped. The server does not tell a durable about
// them. It goes on with the stream's first message.
type trims struct {
	seq   uint64 // each message up to here is stored or reported
	fresh bool   // seq is unknown until the first delivery

	// The rest is for a durable with a filter.
	caughtUp time.Time // Past.CaughtUp before the last Store, during which the waiting messages may have expired
	checked  time.Time
	reported string // the last loss's id
	blind    bool   // a gap in this stream proves nothing
}

// position returns the sequence up to which the stream may drop messages.
func position(info *jetstream.ConsumerInfo) uint64 {
	acked, delivered := info.AckFloor, info.Delivered
	// The floor does not tell where a durable began. In a cluster, it can also stay behind messages that are acknowledged.
	if acked.Consumer == 0 || delivered.Stream+acked.Consumer <= acked.Stream+delivered.Consumer {
		return max(floor(info), delivered.Stream)
	}
	return floor(info)
}

// checkTrimsAtStart reports what the stream has dropped while no instance was reading.
func (r *reader) checkTrimsAtStart(ctx context.Context, info *jetstream.ConsumerInfo) error {
	r.trims = trims{seq: position(info), caughtUp: r.memory.Past().CaughtUp}
	// In a cluster, a new durable needs a moment to tell where it begins.
	unsure := info.Cluster != nil || r.conn.ConnectedClusterName() != "" || r.trims.caughtUp.IsZero()
	r.trims.fresh = unsure && info.Delivered.Stream == 0 && info.TimeStamp.Sub(info.Created) < lately
	if r.trims.fresh || r.filtered() && info.NumWaiting > 0 && time.Since(r.trims.caughtUp) < lately {
		return nil
	}
	return r.reportTrim(ctx, nil, false)
}

// checkTrims reports what the stream has dropped before or among the sorted batch, which may be empty.
// If follows is true, no other instance has got a message in between.
func (r *reader) checkTrims(ctx context.Context, batch []*message, follows bool) (err error) {
	t := &r.trims
	if t.fresh {
		if len(batch) == 0 {
			return nil
		}
		t.seq, t.fresh = batch[0].seq-1, false
	}
	t.seq = max(t.seq, r.seq)
	if !r.filtered() {
		if len(batch) > 0 && absent(batch, t.seq, batch[len(batch)-1].seq) > 0 {
			err = r.reportTrim(ctx, batch, follows)
		}
		return err
	}
	// With a filter, gaps are normal.
	if time.Since(t.caughtUp) >= lately && time.Since(t.checked) >= trustFor && !t.blind {
		err = r.reportTrim(ctx, batch, follows)
	}
	t.caughtUp = r.memory.Past().CaughtUp
	return err
}

// reportTrim reports a loss if the stream begins after a message that is neither stored nor in the batch.
func (r *reader) reportTrim(ctx context.Context, batch []*message, follows bool) error {
	t := &r.trims
	first, err := r.get(ctx, 1, ">")
	if err != nil {
		return err
	}
	t.checked = time.Now()
	end := uint64(math.MaxUint64) // of the sequences that are gone
	switch {
	case first != nil:
		end = first.seq
	case len(batch) == 0 && !r.filtered():
		return nil // the next message will show the gap
	}
	if len(batch) > 0 && !r.filtered() {
		end = min(end, batch[len(batch)-1].seq) // later ones may be on their way
	}
	if !follows && absent(batch, t.seq, end) > 0 {
		// Ask after reading the stream, which may remove a message as soon as another instance acknowledges it.
		info, err := r.info(ctx)
		if err != nil {
			return err
		}
		if len(batch) > 0 || info.Delivered.Consumer != r.number {
			t.seq = max(t.seq, position(info))
		}
	}
	n := absent(batch, t.seq, end)
	switch {
	case n == 0:
		return nil
	case r.filtered():
		if first != nil && first.time.Before(t.caughtUp) {
			return nil
		}
		return r.reportFilteredTrim(ctx, batch)
	}
	from := t.seq + 1
	t.seq = end - 1
	return r.memory.Lost(ctx, receive.Loss{
		ID: r.lossID("trimmed", from), Topic: r.Stream, Messages: int64(n), //nolint:gosec // no stream has that many messages
		Reason: fmt.Sprintf("the stream has dropped messages between the sequences %d and %d before the durable %q got them: %s", from, end-1, r.Durable, trimRemedy),
	})
}

const trimRemedy = "raise the stream's limits or set discard: new, and do not purge it"

// reportFilteredTrim reports that the dropped messages may have matched the filter. It reports once until the consumer has caught up.
func (r *reader) reportFilteredTrim(ctx context.Context, batch []*message) error {
	t := &r.trims
	id := r.lossID("trimmed since", t.caughtUp.Unix())
	if id == t.reported {
		return nil
	}
	stream := r.streamInfo(ctx)
	if stream == nil && ctx.Err() == nil {
		r.Logger.WarnContext(ctx, "cannot see whether the stream has dropped unread messages: let the user publish to "+r.subject("STREAM.INFO."+r.Stream),
			"stream", r.Stream, "durable", r.Durable)
	}
	// Other retentions remove the messages of other subjects as soon as their consumers have them.
	if t.blind = stream == nil || stream.Config.Retention != jetstream.LimitsPolicy; t.blind {
		return nil
	}
	if absent(batch, t.seq, stream.State.FirstSeq) == 0 || keepsAllSince(stream, t.caughtUp) {
		return nil
	}
	t.reported = id
	return r.memory.Lost(ctx, receive.Loss{
		ID: id, Topic: r.Stream,
		Reason: fmt.Sprintf("the stream has dropped messages that the durable %q had not reached, and some may have had its subjects: %s", r.Durable, trimRemedy),
	})
}

// keepsAllSince reports whether the stream's limits cannot have dropped a message from t on.
func keepsAllSince(stream *jetstream.StreamInfo, t time.Time) bool {
	c, last := &stream.Config, stream.State.LastTime
	return c.MaxMsgs <= 0 && c.MaxBytes <= 0 && time.Since(t) < c.MaxAge || !last.IsZero() && last.Before(t)
}

// absent counts the sequences between low and high, both excluded, that the sorted batch does not have.
func absent(batch []*message, low, high uint64) uint64 {
	n := max(high, low+1) - low - 1
	for _, m := range batch {
		if low < m.seq && m.seq < high {
			low, n = m.seq, n-1
		}
	}
	return n
}
