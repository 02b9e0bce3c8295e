package receive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/reserved"
	"github.com/outbox-suite/outbox/internal/sqlstore/sqlrepair"
)

// remembered is how long every inbox keeps a record, with a day to spare.
const remembered = 6 * 24 * time.Hour

const mixed = "a producer enqueues into the outbox %q, so its relays cannot tell incoming messages from outgoing ones: " +
	"give the consumer and its relay another prefix, as with --prefix billing; if that relay has run here, it has taken outgoing messages, so replay them"

// hasReceived reports whether an outbox is a consumer's already. Such a consumer keeps running, even beside a producer.
func hasReceived(reports []outbox.ReceiverState) bool {
	return slices.ContainsFunc(reports, func(s outbox.ReceiverState) bool { return s.Source != "" || s.Stored+s.Duplicates+s.Undecodable > 0 })
}

// refuseMixed fails if a producer uses the outbox. It looks at some messages of each table.
func (r *Receiver) refuseMixed(ctx context.Context) error {
	ids, err := r.settledWithin(ctx, remembered)
	if err != nil {
		return err
	}
	parked, err := r.parked(ctx, outbox.Filter{}, 0)
	for i := range parked {
		ids = append(ids, parked[i].ID)
	}
	finder, finds := dialect.As[dialect.ReadyDiscarder](r.outbox.Store())
	for lane, first := 0, []dialect.Ref(nil); finds && lane < r.outbox.Tables().Lanes && len(first) == 0 && err == nil; lane++ {
		if first, err = finder.FindReady(ctx, r.outbox.DB(), dialect.Filter{All: true}, lane, 0, 1); len(first) > 0 {
			ids = append(ids, first[0].ID)
		}
	}
	if err != nil {
		return r.wrap("look for outgoing messages", err)
	}
	if found, err := r.anyOutgoing(ctx, ids); !found {
		return err
	}
	return fmt.Errorf("%w: "+mixed, outbox.ErrInvalid, r.outbox.Tables().Prefix)
}

// reportMixed reports a loss if a producer has come after the consumer. It looks at some messages that were settled lately.
func (r *Receiver) reportMixed(ctx context.Context, lately time.Duration) error {
	ids, err := r.settledWithin(ctx, lately)
	if err != nil {
		return err
	}
	if found, err := r.anyOutgoing(ctx, ids); !found {
		return err
	}
	_, err = r.lose(ctx, Loss{ID: "mixed " + thisHour(), Reason: fmt.Sprintf(mixed, r.outbox.Tables().Prefix)})
	return err
}

// settledWithin returns the first few messages that were published within the last d.
func (r *Receiver) settledWithin(ctx context.Context, d time.Duration) (ids []uuid.UUID, _ error) {
	tables := sqlrepair.New(r.outbox.Store(), r.outbox.DB())
	if tables == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	now := time.Now()
	list, err := tables.Done(ctx, dialect.Filter{Outcome: dialect.Published}, dialect.Cursor{DoneAt: now.Add(-d).UnixMicro(), Until: now.Add(remembered).UnixMicro()}, page)
	for i := range list {
		ids = append(ids, list[i].ID)
	}
	return ids, r.wrap("look for outgoing messages", err)
}

// anyOutgoing reports whether any of the messages is known to have been enqueued, and not received.
func (r *Receiver) anyOutgoing(ctx context.Context, ids []uuid.UUID) (bool, error) {
	viewer, ok := dialect.As[dialect.Viewer](r.outbox.Store())
	if !ok {
		return false, nil
	}
	arrived, err := r.inInbox(ctx, ids)
	for i := 0; i < len(ids) && err == nil; i++ {
		if arrived[ids[i]] {
			continue
		}
		var rows []dialect.Standing
		var headers map[string]string
		if rows, err = viewer.ViewMessage(ctx, r.outbox.DB(), ids[i]); err == nil {
			headers, err = r.headersOf(ctx, ids[i])
		}
		// The inbox may have forgotten an old or replayed message, and never had a copy.
		if len(rows) == 1 && rows[0].Age < remembered && rows[0].Replay == 0 && headers != nil && headers[reserved.Via]+headers[reserved.ReplayOf]+headers[reserved.Reason] == "" {
			return true, nil
		}
	}
	return false, r.wrap("look for outgoing messages", err)
}
