package receive

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/handling/hold"
)

// fill takes the steps that [comparison.plan] has found. Without a hold, it only counts.
func (c *comparison) fill(ctx context.Context, h *hold.Hold) error {
	var some []step
	for s, err := range c.steps.All() {
		if err != nil {
			return err
		}
		if len(some) >= Batch && !s.continues(some[len(some)-1]) {
			if err := c.fillSome(ctx, h, some); err != nil {
				return err
			}
			some = some[:0]
		}
		some = append(some, s)
	}
	return c.fillSome(ctx, h, some)
}

// continues reports whether s belongs to the same run as the step before it.
func (s step) continues(before step) bool { return s.Run && before.Run && s.Key == before.Key }

func idsOf(steps []step) [][16]byte {
	ids := make([][16]byte, len(steps))
	for i := range steps {
		ids[i] = steps[i].ID
	}
	return ids
}

// fillSome takes steps in transactions of a bounded size. A run is never divided.
func (c *comparison) fillSome(ctx context.Context, h *hold.Hold, steps []step) error {
	sizes, err := c.log.Sizes(ctx, idsOf(steps))
	if err != nil {
		return c.from.wrap(err)
	}
	for len(steps) > 0 {
		n := 0
		for size := 0; n < len(steps) && (size < batchBytes || steps[n].continues(steps[n-1])); n++ {
			size += sizes[steps[n].ID]
		}
		if err := c.fillPart(ctx, h, steps[:n]); err != nil {
			return err
		}
		steps = steps[n:]
	}
	return nil
}

// fillPart takes steps in one transaction.
func (c *comparison) fillPart(ctx context.Context, h *hold.Hold, steps []step) error {
	rows, err := c.log.Messages(ctx, idsOf(steps))
	if err != nil {
		return c.from.wrap(err)
	}
	var part filling
	for len(steps) > 0 {
		n := 1
		for n < len(steps) && steps[n].continues(steps[0]) {
			n++
		}
		c.load(&part, steps[:n], rows)
		steps = steps[n:]
	}
	if at := slices.IndexFunc(part.messages, func(m message) bool { return m.Type == frozen.UndecodableType }); at >= 0 && c.opts.Refused {
		return fmt.Errorf("%w: the consumer would refuse a message again: give its limit as --max-payload or MaxPayload (%s)", outbox.ErrInvalid, part.messages[at].Headers[frozen.ReasonHeader])
	}
	if h != nil && len(part.messages) > 0 {
		if err := c.r.storeHeld(ctx, h, part.messages); err != nil {
			return err
		}
	}
	c.result.Filled += part.filled
	c.result.Repeated += part.repeated
	return nil
}

// A filling is the content of one transaction.
type filling struct {
	messages         []message
	filled, repeated int
}

// load adds the messages of one step, or of one run. It leaves a key alone if one of its newer messages cannot follow again.
func (c *comparison) load(part *filling, steps []step, rows map[[16]byte]dialect.Row) {
	var messages []message
	var filled, repeated int
	whole := true
	for _, s := range steps {
		row, found := rows[s.ID]
		e, valid := c.from.event(&row)
		switch {
		case s.Repeat && (!found || !valid):
			whole = false
		case !found || !valid:
			c.result.Gone++
		case !s.Repeat:
			filled++
			messages = append(messages, c.r.admit(e)...)
		case filled > 0 && row.Seq > s.First: // otherwise the producer has enqueued an older message's id again
			repeated++
			messages = append(messages, c.r.admit(copyOf(e, steps[0].ID))...)
		}
	}
	if !whole {
		c.leave(steps[0].Key, filled)
		return
	}
	part.messages = append(part.messages, messages...)
	part.filled += filled
	part.repeated += repeated
}

// copyOf returns a message as it follows a missing one again. It is like a copy that a replay with new ids makes.
func copyOf(e event, missing [16]byte) event {
	delete(e.Headers, frozen.ExpiryHeader)
	delete(e.Headers, frozen.ReplayOfHeader)
	e.Headers = withHeader(e.Headers, frozen.ReplayOfHeader, e.ID.String())
	e.ID, e.Revision = frozen.RepeatID(e.ID, missing), 0
	return e
}

// storeHeld stores messages in one transaction of a hold.
func (r *Receiver) storeHeld(ctx context.Context, h *hold.Hold, messages []message) error {
	var fresh []outbox.Message
	write := func(ctx context.Context, tx *sql.Tx) error {
		fresh = nil
		for rest := messages; len(rest) > 0; {
			part := firstPart(rest, r.batches.Of(Batch))
			stored, err := r.record(ctx, tx, part)
			if err == nil {
				err = r.insert(ctx, tx, stored)
			}
			if err != nil {
				return err
			}
			fresh, rest = append(fresh, stored...), rest[len(part):]
		}
		return nil
	}
	err := r.batches.Do(ctx, r.engine, Batch, func(int) error {
		return r.retry(ctx, func() error { return h.InTx(ctx, write) })
	})
	if err != nil {
		return r.storeError(ctx, "store", err)
	}
	r.announce(ctx, fresh, len(messages))
	if len(fresh) > 0 && r.State().Running {
		r.watch(commitOf(fresh)) //nolint:contextcheck // the checks outlive the call
	}
	return nil
}
