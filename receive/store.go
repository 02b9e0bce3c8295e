package receive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/internal/batchsize"
	"github.com/outbox-suite/outbox/internal/optional"
	"github.com/outbox-suite/outbox/internal/pool"
	"github.com/outbox-suite/outbox/internal/reserved"
	"github.com/outbox-suite/outbox/internal/shell"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

const (
	batchBytes = 4 << 20          // a transaction takes no more messages after this many bytes
	timeout    = 30 * time.Second // bounds one transaction or count
	tries      = 8                // how often a transaction runs if it meets conflicts
)

var errFull = errors.New("the consumer's backlog is at its limit")

// storeWhenRoom waits until the backlog is below its limit, and stores the messages.
func (r *Receiver) storeWhenRoom(ctx context.Context, messages []message) error {
	for n := 1; ; n++ {
		err := r.store(ctx, messages)
		if !errors.Is(err, errFull) || !backoff.Sleep(ctx, backoff.Shared.Pause(n, shortestPause, time.Second)) {
			return err
		}
	}
}

// store stores the messages that are new, in order. If the backlog is at its limit, it stores none
// and returns errFull.
func (r *Receiver) store(ctx context.Context, messages []message) error {
	if err := r.reserve(ctx, len(messages)); err != nil {
		return err
	}
	for len(messages) > 0 {
		n := 0
		if err := r.batches.Do(ctx, r.outbox.Store(), min(Batch, optional.MaxRecorded), func(most int) error {
			n = 0
			for size := 0; n < min(len(messages), most) && size < batchBytes; n++ {
				size += len(messages[n].Payload) + headerBytes(messages[n].Headers)
			}
			return r.storeBatch(ctx, messages[:n])
		}); err != nil {
			if r.outbox.Dialect().Classify(err) == dialect.ReadOnly {
				pool.CloseIdle(ctx, r.outbox.DB())
			}
			return r.wrap("store", err)
		}
		messages = messages[n:]
	}
	r.works()
	return nil
}

// reserve takes room for n messages. It counts the backlog only after a tenth of the limit was stored.
func (r *Receiver) reserve(ctx context.Context, n int) error {
	r.mu.Lock()
	room := r.room
	r.room -= n
	r.mu.Unlock()
	if room > 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stats, limit, err := r.counts.Stats(ctx, r.outbox.Store(), r.outbox.DB(), int64(r.cfg.MaxBacklog))
	if err != nil {
		return r.wrap("count the backlog", err)
	}
	room = min(int(limit-stats.Ready), r.cfg.MaxBacklog/10+1)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.room, r.state.Full = room-n, room <= 0; r.state.Full {
		return errFull
	}
	return nil
}

// storeBatch stores the new messages in one transaction, counts them and wakes the relay.
func (r *Receiver) storeBatch(ctx context.Context, batch []message) error {
	fresh, err := r.writeAgain(ctx, batch)
	if err != nil {
		return err
	}
	keys, bad, last := make([]string, len(fresh)), 0, 0
	for i := range fresh {
		if keys[i] = fresh[i].Key; fresh[i].Type == reserved.Undecodable {
			bad, last = bad+1, i
		}
	}
	if len(keys) > 0 {
		r.outbox.WakeKeys(keys...) //nolint:contextcheck // the signal outlives the call
	}
	r.change(func(s *outbox.ReceiverState) {
		s.Stored += int64(len(fresh) - bad)
		s.Undecodable += int64(bad)
		s.Duplicates += int64(len(batch) - len(fresh))
	})
	if bad > 0 {
		r.noteUndecodable(ctx, &fresh[last])
	}
	return nil
}

// writeAgain calls write until it meets no conflict.
func (r *Receiver) writeAgain(ctx context.Context, batch []message) ([]outbox.Message, error) {
	fresh, err := r.write(ctx, batch)
	for try := 1; try < tries && r.conflict(ctx, err) && backoff.Sleep(ctx, backoff.Shared.Retry(try, 10*time.Millisecond, time.Second)); try++ {
		fresh, err = r.write(ctx, batch)
	}
	return fresh, err
}

// conflict reports whether the same transaction may succeed at once.
func (r *Receiver) conflict(ctx context.Context, err error) bool {
	return r.outbox.Dialect().Classify(err) == dialect.Conflict && !batchsize.OverLimit(ctx, r.outbox.Store(), err)
}

// write runs the transaction once, and returns the messages that were new.
func (r *Receiver) write(ctx context.Context, batch []message) (fresh []outbox.Message, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if batch, err = r.dropFormer(ctx, batch); len(batch) == 0 || err != nil {
		return nil, err
	}
	tx, end, err := dialect.Begin(ctx, r.outbox.Dialect(), r.outbox.DB(), nil)
	if err != nil {
		return nil, err
	}
	defer end.Rollback() //nolint:errcheck // it does nothing after a commit, and an earlier error matters more
	// Record before inserting. That waits for any instance that is storing the same messages, so
	// that later ones get a higher seq.
	if fresh, err = r.record(ctx, tx, batch); err != nil {
		return nil, err
	}
	if _, err := r.writer.Enqueue(ctx, tx, fresh...); err != nil {
		return nil, err
	}
	return fresh, end.Commit()
}

func (r *Receiver) wrap(op string, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, sqlstore.ErrTooLarge) {
		err = fmt.Errorf("%w; or set the receiver's --max-payload below that limit, to keep such a message as dead", err)
	}
	if _, wrapped := errors.AsType[*outbox.Error](err); wrapped {
		return fmt.Errorf("%s: %w", op, err)
	}
	d := r.outbox.Dialect()
	err = &outbox.Error{Op: op, Engine: d.Name(), Class: d.Classify(err), Err: pool.Explain(r.outbox.Store(), r.outbox.DB(), err)}
	return shell.AddressError(err, shell.Selector(r.outbox.Tables()))
}
