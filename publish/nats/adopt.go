package nats

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/outbox-suite/outbox/internal/operators/shell"
	"github.com/outbox-suite/outbox/receive"
)

// The database may have no position for a durable, or a stale one. The durable's
// own position then counts, unless the inbox contradicts it.

// adopt returns the mark of a durable that has no position. Messages from before since may
// belong to an earlier user of the durable, or the inbox may have forgotten them.
func (r *reader) adopt(ctx context.Context, v view, since time.Time) (mark, error) {
	first, ok, err := r.firstMark(ctx, v, since)
	if ok || err != nil {
		return first, err
	}
	if r.isNew(v) {
		return r.skip(ctx, v)
	}
	at, err := r.passAcked(ctx, v, mark{}, since)
	if err != nil {
		return at, err
	}
	return r.passOthers(ctx, v, at)
}

// logIfInherited logs where a new consumer starts in a durable that it has not created.
func (r *reader) logIfInherited(ctx context.Context, v view, at mark) {
	if r.wasMissing || r.memory.Past().Joined || r.inboxCovers(v) {
		return
	}
	command := "nats consumer rm " + shell.Quote(r.Stream) + " " + shell.Quote(r.Durable)
	args := []any{"durable", r.Durable, "stream", r.Stream, "sequence", at.seq + 1}
	if r.retains(jetstream.InterestPolicy) || r.retains(jetstream.WorkQueuePolicy) {
		args = append(args, "beware", "this stream keeps no history: keep the durable, and run outbox catch-up instead")
	}
	r.tracker.LogExistingGroup(ctx, command, args...)
}

// firstMark returns the first position that this process has known, unless the database has gone back even further.
func (r *reader) firstMark(ctx context.Context, v view, since time.Time) (at mark, ok bool, err error) {
	first, known := r.tracker.First(r.key())
	if !known {
		return at, false, nil
	}
	at, err = markOf(first)
	if err != nil {
		return at, false, err
	}
	_, lacks, err := r.findUnstored(ctx, r.filters, beforeStart(v.ConsumerInfo), at.seq, since)
	return at, !lacks, err
}

// isNew reports whether the durable was just created, and has delivered nothing.
func (r *reader) isNew(v view) bool {
	if v.Delivered.Consumer > 0 {
		return false
	}
	if r.wasMissing {
		return true
	}
	young := v.TimeStamp.Sub(v.Created) < longestAbsence
	// In a cluster, a new durable needs a moment to tell where it begins.
	unsure := v.Delivered.Stream == 0 && (v.Cluster != nil || r.conn.ConnectedClusterName() != "")
	return young && (unsure || !r.memory.Past().Joined)
}

// refresh returns the mark that replaces a stale one.
func (r *reader) refresh(ctx context.Context, v view, at mark) (_ mark, err error) {
	if v.AckFloor.Consumer > at.number { // otherwise only a purge can have moved the durable
		at, err = r.passAcked(ctx, v, at, r.memory.Past().Recent)
	}
	if err != nil || r.joined {
		return at, err
	}
	return r.passOthers(ctx, v, at)
}

// passAcked moves a mark past the acknowledged messages. If the inbox lacks the last of them, it stops before those and reports that.
func (r *reader) passAcked(ctx context.Context, v view, at mark, since time.Time) (mark, error) {
	low := max(at.seq, beforeStart(v.ConsumerInfo), min(v.gone, lent(v.ConsumerInfo)))
	if v.last == 0 && v.NumAckPending == 0 { // an empty stream may not show its bounds
		low = max(low, lent(v.ConsumerInfo))
	}
	at.number = max(at.number, v.AckFloor.Consumer)
	resume := r.memory.Past().Resume
	isCut := r.settings != nil && v.last < v.AckFloor.Stream && v.AckFloor.Last == nil
	if isCut && resume.Before(since) {
		since = resume
	}
	stored, lacks, err := r.findUnstored(ctx, r.filters, low, v.acked(), since)
	if err != nil {
		return at, err
	}
	if !lacks {
		return r.shift(ctx, at, max(low, floor(v.ConsumerInfo)))
	}
	to, err := r.shift(ctx, at, stored)
	if err != nil {
		return at, err
	}
	if stored > low { // otherwise the stream may have dropped messages that the inbox lacks
		at = to
	}
	return to, r.memory.Lost(ctx, receive.Loss{
		ID: r.lossID("passed", fmt.Sprint(stored, "-", v.acked(), " ", time.Now().Truncate(time.Hour).Unix())), Topic: r.Stream, Since: r.since(at),
		Reason: fmt.Sprintf("the %v has passed messages that are not stored. The receiver reads those that the stream has, and cannot see what else is gone. "+
			"Either the server lost the end of the stream in a power failure (%s), or the database was restored, or another consumer uses the durable", r.durable, cutRemedy),
	})
}

// findUnstored reports whether the inbox lacks the last messages after low and up to high. If so, it returns
// the sequence before them. Messages from before since count as stored.
func (r *reader) findUnstored(ctx context.Context, filters []string, low, high uint64, since time.Time) (stored uint64, lacks bool, err error) {
	stored, err = searchBack(low, high, func(seq uint64) (bool, error) {
		m, err := r.after(ctx, seq, filters, heads{})
		if m == nil || m.seq > high {
			return false, err
		}
		if m.time.Before(since) {
			return true, nil
		}
		d := m.delivery(r.Stream)
		has, err := r.memory.Has(ctx, &d)
		lacks = lacks || !has
		return has, err
	})
	return stored, lacks, err
}

// searchBack returns the first sequence in [low, high) where found is false, or else high.
// Found must be true up to some sequence and false after it. The search begins near high.
func searchBack(low, high uint64, found func(uint64) (bool, error)) (uint64, error) {
	for step := uint64(1); low < high; {
		seq := high - min(step, (high-low+1)/2)
		is, err := found(seq)
		switch {
		case err != nil:
			return 0, err
		case is:
			low = seq + 1
		default:
			high, step = seq, 2*min(step, high)
		}
	}
	return low, nil
}

// passOthers moves a mark to the front of the stream, because a durable with a filter stays at its last message.
// It leaves the mark if the receivers' reports show that the stream may have dropped messages that were waiting.
func (r *reader) passOthers(ctx context.Context, v view, at mark) (mark, error) {
	overtaken := at.seq < v.gone && r.droppedSince(r.memory.Past())
	if !r.filtered() || overtaken {
		return at, nil
	}
	r.presence.beginAt(r.asked) // the front moves on
	return r.shift(ctx, at, max(at.seq, v.gone))
}

// droppedSince reports whether the stream may have dropped a message that came after the consumer last caught up.
func (r *reader) droppedSince(past receive.Past) bool {
	if past.CaughtUp.IsZero() || r.settings == nil {
		return past.Joined // a stored report may tell neither
	}
	limits, state := &r.settings.Config, &r.settings.State
	onlyAge := limits.MaxMsgs <= 0 && limits.MaxBytes <= 0
	if onlyAge && time.Since(past.CaughtUp) < limits.MaxAge {
		return false
	}
	if state.Msgs == 0 {
		return state.LastTime.IsZero() || state.LastTime.After(past.CaughtUp)
	}
	return state.FirstTime.After(past.CaughtUp)
}
