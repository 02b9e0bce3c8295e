package outbox

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/internal/batchsize"
)

// Replay publishes done messages again, oldest first. Each returns to ready with the same id,
// marked as a replay so that it passes a broker's duplicate window. Replay skips ids that are
// ready, parked or erased, and skips discarded and expired messages unless f names them by id or state. A replay has no deadline. The
// limit and result work as in [Outbox.Requeue].
func (o *Outbox) Replay(ctx context.Context, f Filter, limit int) (int, error) {
	return o.ReplayWith(ctx, f, ReplayOptions{Limit: limit})
}

// ReplayOptions configures a replay. The zero value replays all matches at full speed.
type ReplayOptions struct {
	// Limit is the maximum number of messages to replay. Zero means no limit.
	Limit int
	// Rate limits the messages per second, so that relays and producers keep their pace. A
	// lower rate uses smaller steps. Zero means no limit.
	Rate int
	// NewIDs gives each message a new id and no revision, so that consumers handle it again. The header "replayof" holds
	// its original id. Messages that have this header are replayed only by id. Replay a consumer's own
	// outbox to reach only that consumer.
	NewIDs bool
	// DryRun counts what would be replayed, and changes nothing.
	DryRun bool
	// Resume continues from a position given by Progress or [ReplayError]. The filter must be
	// the same, except that the time bounds of the first call apply.
	Resume string
	// Progress is called before the first step and after each step, with the number of messages
	// this call has replayed and the position to resume from. It must not block.
	Progress func(messages int, resume string)
}

// ReplayError reports a replay that stopped early.
type ReplayError struct {
	// Replayed is the number of messages replayed before the error.
	Replayed int
	// Resume is the position to continue from; see [ReplayOptions].
	Resume string
	Err    error
}

// Error returns the text of the underlying error.
func (e *ReplayError) Error() string { return e.Err.Error() }

// Unwrap returns the underlying error.
func (e *ReplayError) Unwrap() error { return e.Err }

// ReplayWith is like [Outbox.Replay] but takes options. It works in steps of one transaction
// each and returns how many messages it replayed, or would replay. If ctx ends, it finishes the
// current step.
//
// Once the steps have begun, any error is a [*ReplayError]. Resuming from any position, even the first, replays no
// message twice: it skips messages that are waiting or were done since the replay began. It recognizes the latter by
// their new rows in the done table. So if relays keep no published messages, everything after the position is replayed
// again.
func (o *Outbox) ReplayWith(ctx context.Context, f Filter, opts ReplayOptions) (int, error) {
	d, cursor, err := o.replayOf(f, opts)
	if err != nil {
		return 0, err
	}
	do := o.store.Replay
	if opts.DryRun {
		do = o.store.Replayable
	}
	if opts.NewIDs {
		c, err := o.newCopier(opts.DryRun)
		if err != nil {
			return 0, err
		}
		do = c.step
	}
	if cursor == nil {
		if _, cursor, err = o.store.Replayable(ctx, o.db, d, nil, 0); err != nil || cursor == nil {
			return 0, o.wrap("replay", err)
		}
	}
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
		place := o.encodeCursor(d, opts.NewIDs, *cursor)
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
						return do(ctx, o.db, d, cursor, n)
					})
					if r.done += did; err == nil {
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
	n := adminBatch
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

// encodeCursor returns c as text, with a checksum of the tables and the filter.
func (o *Outbox) encodeCursor(f dialect.Filter, newIDs bool, c dialect.Cursor) string {
	b := make([]byte, 0, 44)
	for _, n := range []int64{c.DoneAt, c.Pos, c.From, c.Until, c.Begun} {
		b = binary.BigEndian.AppendUint64(b, uint64(n)) //nolint:gosec // the same 64 bits
	}
	return base64.RawURLEncoding.EncodeToString(append(b, o.checksum(f, newIDs)...))
}

// replayOf validates a replay. It returns the resolved filter and, when resuming, the cursor.
func (o *Outbox) replayOf(f Filter, opts ReplayOptions) (d dialect.Filter, from *dialect.Cursor, err error) {
	invalid := func(field, reason string) error { return &InvalidError{Field: field, Reason: reason} }
	switch {
	case f.IsEmpty():
		err = invalid("filter", "is empty: select messages by id, key, topic, type or time, or say all")
	case opts.Limit < 0 || opts.Rate < 0:
		err = invalid("limit and rate", "are numbers of messages: give 0 or more")
	default:
		d, err = f.forReplay()
	}
	if err == nil && opts.Resume != "" {
		from = new(dialect.Cursor)
		*from, err = o.decodeCursor(d, opts.NewIDs, opts.Resume)
	}
	if err != nil {
		return d, nil, fmt.Errorf("replay: %w", err)
	}
	return d, from, nil
}

// decodeCursor is the inverse of encodeCursor.
func (o *Outbox) decodeCursor(f dialect.Filter, newIDs bool, place string) (dialect.Cursor, error) {
	b, err := base64.RawURLEncoding.DecodeString(place)
	switch {
	case err != nil || len(b) != 44:
		return dialect.Cursor{}, &InvalidError{Field: "resume", Reason: "is not a replay position: give it exactly as reported"}
	case !bytes.Equal(b[40:], o.checksum(f, newIDs)):
		return dialect.Cursor{}, &InvalidError{Field: "resume", Reason: "belongs to a replay of other messages: give the same outbox and selection again"}
	}
	var n [5]int64
	for i := range n {
		n[i] = int64(binary.BigEndian.Uint64(b[8*i:])) //nolint:gosec // the same 64 bits
	}
	return dialect.Cursor{DoneAt: n[0], Pos: n[1], From: n[2], Until: n[3], Begun: n[4]}, nil
}

// checksum hashes the tables, the filter and the kind of replay. It omits the times, which the cursor holds.
func (o *Outbox) checksum(f dialect.Filter, newIDs bool) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %x %q %q %q %q",
		o.tables.Schema, o.tables.Prefix, fmt.Sprint(f.Key), f.IDs, f.Topic, f.Type, fmt.Sprint(f.All), f.Outcome))
	if newIDs {
		return sum[4:8]
	}
	return sum[:4]
}

// Replayable counts the messages that [Outbox.Replay] would replay, up to limit (0
// means all).
func (o *Outbox) Replayable(ctx context.Context, f Filter, limit int) (int, error) {
	return o.ReplayWith(ctx, f, ReplayOptions{Limit: limit, DryRun: true})
}
