package consumer

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/relay"
)

// Skip makes revision+1 the key's next revision; see Config.Revisions. Requeue the message that waits, if it is dead.
func (c *Consumer) Skip(ctx context.Context, key string, revision int64) error {
	return c.outbox.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
		return c.inbox.Skip(ctx, tx, c.cfg.Name, key, revision)
	})
}

// revised reports whether m is handled by its revision.
func (c *Consumer) revised(m *relay.Message) bool {
	return c.cfg.Revisions && m.HasKey() && m.Revision > 0
}

// inTurn handles m if its predecessors are handled.
//
// A message that comes early fails and blocks its key, so its predecessors are held behind it. Each retry
// therefore looks for them there and handles them first. Their own turn then finds duplicates.
func (c *Consumer) inTurn(ctx context.Context, m relay.Message) error {
	err := c.attemptNoted(ctx, m)
	gap, early := errors.AsType[*inbox.GapError](err)
	if !early {
		return err
	}
	missing, err := c.parkedRevisions(ctx, m.Key, gap.Expected, m.Revision)
	if err != nil {
		return err
	}
	for _, row := range missing {
		earlier, err := c.load(ctx, &row)
		if err == nil {
			err = c.attemptPast(ctx, earlier)
		}
		if errors.Is(err, inbox.ErrGap) {
			return waiting(&m, err)
		} else if err != nil {
			return fmt.Errorf("revision %d, message %s, must come first: %w", row.Revision, earlier.ID, err)
		}
	}
	return waiting(&m, c.attemptPast(ctx, m))
}

// waiting explains a gap. It returns any other error unchanged.
func waiting(m *relay.Message, err error) error {
	if gap, ok := errors.AsType[*inbox.GapError](err); ok {
		return fmt.Errorf("revision %d waits for revision %d of its key: if that never comes, call Consumer.Skip, or discard this message", m.Revision, gap.Expected)
	}
	return err
}

// attemptNoted handles m, and records a failure for attemptPast.
func (c *Consumer) attemptNoted(ctx context.Context, m relay.Message) error {
	err := c.attempt(ctx, m)
	if err != nil {
		c.again(ctx, failed(m.Key, m.Revision))
	}
	return err
}

// attemptPast handles m, whose direct predecessor is handled or not parked. If that one failed here, an operator
// has since discarded it, and the key goes on without it.
func (c *Consumer) attemptPast(ctx context.Context, m relay.Message) error {
	db, previous := c.outbox.DB(), m.Revision-1
	last, err := c.inbox.Progress(ctx, db, c.cfg.Name, m.Key)
	if err != nil {
		return err
	}
	if last < previous {
		discarded, err := c.inbox.Recorded(ctx, db, c.cfg.Name, failed(m.Key, previous))
		if err == nil && !discarded {
			err = &inbox.GapError{Consumer: c.cfg.Name, Key: m.Key, Expected: last + 1, Given: m.Revision}
		}
		if err == nil {
			err = c.pass(ctx, m.Key, last, previous)
		}
		if err != nil {
			return err
		}
	}
	return c.attemptNoted(ctx, m)
}

// pass moves the key's progress from last to revision, unless another instance has moved it meanwhile.
func (c *Consumer) pass(ctx context.Context, key string, last, revision int64) error {
	_, err := c.inbox.HandleNext(ctx, c.outbox.DB(), c.cfg.Name, key, last+1, func(ctx context.Context, tx *sql.Tx) error {
		return c.inbox.Skip(ctx, tx, c.cfg.Name, key, revision)
	})
	return err
}

// failed names the fact that a revision has failed.
func failed(key string, revision int64) string {
	return fmt.Sprintf("failed %d/%d", dialect.KeyHash(key), revision)
}

// parkedRevisions returns the key's parked messages with from <= revision < before, lowest first.
func (c *Consumer) parkedRevisions(ctx context.Context, key string, from, before int64) (rows []dialect.Row, err error) {
	const pageSize = 1000
	for after := int64(0); ; {
		page, err := c.outbox.Parked(ctx, outbox.Filter{Key: key, EmptyKey: key == ""}, after, pageSize)
		if err != nil {
			return nil, err
		}
		for i := range page {
			if after = page[i].Pos; from <= page[i].Revision && page[i].Revision < before {
				rows = append(rows, page[i].Row)
			}
		}
		if len(page) < pageSize {
			slices.SortFunc(rows, func(a, b dialect.Row) int { return cmp.Compare(a.Revision, b.Revision) })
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
	m.ContentType, m.Payload = content.ContentType, content.Payload
	return m, Permanent(json.Unmarshal([]byte(content.Headers), &m.Headers))
}
