package consumer

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/internal/engines/sqltx"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/relay"
)

// Skip gives up the key's revisions up to and including this one; see Config.Revisions. Use it to pass a revision that
// will never come; those from before Receive.Start need no call. It does nothing if the key is past that. Requeue the
// message that waits, if it is dead.
func (c *Consumer) Skip(ctx context.Context, key string, revision int64) error {
	if last, err := c.inbox.Progress(ctx, c.outbox.DB(), c.cfg.Name, key); err != nil || last >= revision {
		return err
	}
	return c.outbox.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		return c.inbox.Skip(sqltx.Own(ctx), tx, c.cfg.Name, key, revision)
	})
}

// byRevision reports whether m is handled by its revision.
func (c *Consumer) byRevision(m *relay.Message) bool {
	return c.cfg.Revisions && m.HasKey() && m.Revision > 0
}

// attemptInOrder handles m if its predecessors are handled.
//
// A message that comes early fails and blocks its key, so its predecessors are held behind it. Each retry
// therefore looks for them there and handles them first. Their own turn then finds duplicates.
//
// So a predecessor is noticed only at the next retry. A parked state for early messages would change
// every engine.
func (c *Consumer) attemptInOrder(ctx context.Context, m relay.Message) error {
	err := c.attemptRevision(ctx, m)
	gap, early := errors.AsType[*inbox.GapError](err)
	if !early {
		return err
	}
	parked, err := c.parkedRevisions(ctx, m.Key, gap.Expected, m.Revision)
	if err != nil {
		return err
	}
	for next := gap.Expected; next < m.Revision; next++ {
		if row, ok := parked[next]; ok {
			if err := c.handlePredecessor(ctx, &row); err != nil {
				return err
			}
			continue
		}
		passed, err := c.passDiscarded(ctx, m.Key, next)
		if err != nil {
			return err
		}
		if !passed && next == 1 {
			if passed, err = c.passBeforeStart(ctx, &m); err != nil {
				return err
			}
			if passed { // the key has progress now
				return c.attemptInOrder(ctx, m)
			}
		}
		if !passed {
			return fmt.Errorf("revision %d waits for revision %d of its key: if that never comes, call Consumer.Skip", m.Revision, next)
		}
	}
	return c.attemptRevision(ctx, m)
}

// handlePredecessor handles a parked message for a later revision that waits for it. The error is meant for that later one.
func (c *Consumer) handlePredecessor(ctx context.Context, row *dialect.Row) error {
	if paused := handling.CallOf(ctx).Paused; paused != nil && paused(row.Topic, row.Type) {
		return RetryLater(fmt.Errorf("revision %d must come first, and is paused", row.Revision), 5*time.Second)
	}
	m, err := c.load(ctx, row)
	if err == nil {
		err = c.attemptRevision(ctx, m)
	}
	if err != nil {
		return fmt.Errorf("revision %d, message %s, must come first: fix or discard that message, not this one, and then requeue this one: %w", row.Revision, m.ID, err)
	}
	return nil
}

// attemptRevision handles m, and records a failure for passDiscarded. A retry records it first, in case the
// earlier attempt could not, and this one never returns either.
func (c *Consumer) attemptRevision(ctx context.Context, m relay.Message) error {
	noted := false
	if m.Attempt > 1 {
		noted = c.recordFact(ctx, failureFact(m.Key, m.Revision))
	}
	err := c.attempt(ctx, m)
	if err != nil && !noted {
		c.recordFact(ctx, failureFact(m.Key, m.Revision))
	}
	return err
}

// passDiscarded passes a revision that is not parked, if it has failed here: an operator has then discarded it.
func (c *Consumer) passDiscarded(ctx context.Context, key string, revision int64) (passed bool, err error) {
	hasFailed, err := c.recorded(ctx, failureFact(key, revision))
	if !hasFailed {
		return false, err
	}
	_, err = c.inbox.HandleNext(ctx, c.outbox.DB(), c.cfg.Name, key, revision, c.unlessStale(ctx))
	return true, err
}

// resolvePast returns nil if the only message, whose key is past its revision, is a duplicate. Its id tells
// that from another message with the same revision.
func (t *transaction) resolvePast(ctx context.Context) error {
	c := t.consumer
	m := &t.messages[0]
	for _, flag := range t.flags {
		if unfinished, err := c.recorded(ctx, flag); unfinished || err != nil {
			return cmp.Or(err, errUnfinished)
		}
	}
	if duplicate, err := c.recorded(ctx, m.ID.String()); duplicate || err != nil {
		return err
	}
	purged, err := c.isPurged(ctx, m)
	if err != nil {
		return Unavailable(err)
	}
	if purged {
		t.ids, t.flags = nil, nil // it has no record, so its receipt must stay
		return nil
	}
	return Permanent(fmt.Errorf("its key is past revision %d, but this message was not handled: if its producer was restored, follow docs/operate/restoring.md#revisions-after-a-producers-restore; otherwise check that only one producer uses the key and that nobody has purged the inbox early, and discard the message", m.Revision))
}

// isPurged reports whether the relay purges the inbox's records that are as old as m.
func (c *Consumer) isPurged(ctx context.Context, m *relay.Message) (bool, error) {
	stored, err := control.ReadSettings(ctx, c.engine.Store, c.outbox.DB())
	age := stored.InboxAge(c.cfg.Relay.InboxRetention)
	sent, unknown := time.Parse(time.RFC3339Nano, m.Headers["origintime"])
	return unknown == nil && age > 0 && time.Since(sent) >= age, err
}

// failureFact names the fact that a revision has failed.
func failureFact(key string, revision int64) string {
	return fmt.Sprintf("failed %d/%d", dialect.KeyHash(key), revision)
}

// parkedRevisions returns the key's parked messages with from <= revision < before, by revision.
func (c *Consumer) parkedRevisions(ctx context.Context, key string, from, before int64) (map[int64]dialect.Row, error) {
	const pageSize = 1000
	rows := make(map[int64]dialect.Row)
	for after := int64(0); ; {
		page, err := c.outbox.Parked(ctx, outbox.Filter{Key: key, EmptyKey: key == ""}, after, pageSize)
		if err != nil {
			return nil, err
		}
		for i := range page {
			row := &page[i].Row
			wanted := from <= row.Revision && row.Revision < before
			if _, seen := rows[row.Revision]; wanted && !seen {
				rows[row.Revision] = *row
			}
			after = row.Pos
		}
		if len(page) < pageSize {
			return rows, nil
		}
	}
}

// load reads the content of a parked message.
func (c *Consumer) load(ctx context.Context, row *dialect.Row) (relay.Message, error) {
	m := relay.Message{
		Message: outbox.Message{ID: row.ID, Topic: row.Topic, Key: row.Key.V, EmptyKey: row.Key.V == "", Type: row.Type, Revision: row.Revision},
		Seq:     row.Seq, Lane: row.Lane, Attempt: row.Attempts + 1, Replay: row.Replay, CreatedAt: row.CreatedAt, Age: row.Age,
	}
	content, found, err := c.outbox.Content(ctx, row.ID, true)
	if err != nil {
		return m, err
	}
	if !found || outbox.IsErased(content.Headers) {
		return m, errors.New("it was just removed")
	}
	m.ContentType = content.ContentType
	m.Payload = content.Payload
	err = json.Unmarshal([]byte(content.Headers), &m.Headers)
	return m, Permanent(err)
}
