package consumer

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/internal/engines/pool"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqltx"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/internal/handling/once"
	"github.com/outbox-suite/outbox/internal/handling/trail"
	"github.com/outbox-suite/outbox/relay"
)

// A transaction records messages in the inbox, and calls their handler for those that are new.
type transaction struct {
	consumer *Consumer
	handler  *handler
	messages []relay.Message
	contexts []context.Context // from each message's middleware
	batch    bool              // the relay's call has several messages, so an error must not count against them all
	step     *trail.Step

	began  time.Time
	cancel context.CancelCauseFunc // rolls a batch back
	tx     any                     // what the handler gets
	end    driver.Tx               // what ends tx
	ids    []string                // the messages' ids, sorted and distinct
	flags  []string                // their flags, if the engine needs any
	fresh  []int                   // the indexes of the messages that were new
	past   bool                    // the only message's key is past its revision
	ran    bool                    // the handler was called
	err    error                   // what it last returned
	ended  bool                    // a failed run's transaction was over before our rollback
}

// run runs the transaction, again after a conflict. Afterwards, t.fresh holds the messages that it has handled.
func (t *transaction) run(ctx context.Context) error {
	c := t.consumer
	t.began = time.Now()
	if t.batch {
		ctx, t.cancel = context.WithCancelCause(ctx)
		defer t.cancel(nil)
	}
	job := once.Job{
		Engine: c.engine, DB: c.outbox.DB(), Tries: once.Tries, GivesUp: t.givesUp,
		Begin: t.begin, Set: t.record, IsSet: t.finished, Effect: t.effect, Kept: t.kept, Glance: t.glance, Intact: t.intact,
	}
	handled, err := job.Do(ctx)
	if !t.ran && err != nil && c.engine.Dialect.Classify(err) == dialect.ReadOnly {
		pool.Renew(ctx, c.engine, c.outbox.DB())
	}
	switch {
	case handled:
		return nil
	case errors.Is(err, once.ErrRolledBack):
		return earlyError(err.Error() + " before you requeue the message")
	case t.past && t.err == nil:
		err = t.resolvePast(ctx)
	}
	if t.mayBeEarly(err) {
		early, result := t.resolveEarlyCommit(ctx, &job, err)
		if early {
			return result
		}
	}
	t.fresh = nil
	return err
}

// begin is [once.Job.Begin].
func (t *transaction) begin(ctx context.Context) (dialect.Tx, error) {
	c := t.consumer
	tx, own, err := t.handler.begin(ctx, c.outbox.DB(), c.cfg.TxOptions)
	// With a single writer, the wait is usually for the lock.
	if errors.Is(err, context.DeadlineExceeded) && !c.outbox.Dialect().Capabilities().SingleWriter {
		return nil, fmt.Errorf("no connection of the pool was ready in time: %w", err)
	}
	if err != nil {
		c.noteSetup(ctx, err)
		return nil, err
	}
	t.tx = tx
	t.end = sqltx.End(own)
	return sqltx.Join(sqltx.Unwrap(own), &watchedTx{Tx: own, of: t}), nil
}

// record records the messages, and reports whether the transaction has anything to commit.
func (t *transaction) record(ctx context.Context, tx dialect.Tx) (bool, error) {
	c := t.consumer
	for i := range t.messages {
		if t.messages[i].ID == [16]byte{} {
			return false, once.Refuse(zeroIDError())
		}
	}
	ids, first := sqlstore.LockOrder(len(t.messages), func(i int) string { return t.messages[i].ID.String() })
	t.ids = ids
	t.flags = c.flags(ids)
	advanced := false
	for i := range t.messages {
		m := &t.messages[i]
		if !c.byRevision(m) {
			continue
		}
		isNext, err := t.recordRevision(ctx, tx, m)
		if !isNext {
			return false, err
		}
		advanced = true
	}
	isNew, err := t.insertWithFlags(ctx, tx)
	if err != nil {
		return false, err
	}
	var fresh []int
	for i, id := range t.ids {
		if isNew[i] {
			fresh = append(fresh, first[id])
		}
	}
	if len(fresh) == 0 && !advanced {
		return false, nil // t.fresh stays, in case an earlier commit of ours wrote these records
	}
	slices.Sort(fresh)
	if err := t.step.BeforeHandler(ctx, tx); err != nil {
		return false, err
	}
	t.fresh = fresh
	return true, nil
}

// recordRevision records m's revision if it is its key's next, and reports whether it was.
func (t *transaction) recordRevision(ctx context.Context, tx dialect.Tx, m *relay.Message) (bool, error) {
	c := t.consumer
	isNext, err := c.inbox.RecordNext(ctx, tx, c.cfg.Name, m.Key, m.Revision)
	if isNext {
		return true, nil
	}
	if errors.Is(err, inbox.ErrGap) || errors.Is(err, outbox.ErrInvalid) {
		return false, once.Refuse(err)
	}
	past := err == nil
	if past && len(t.messages) > 1 {
		return false, once.Refuse(errors.New("a key is past its message's revision"))
	}
	t.past = past
	return false, err
}

// insert adds ids to the inbox, and reports which are new.
func (c *Consumer) insert(ctx context.Context, tx dialect.Tx, step *trail.Step, ids []string) ([]bool, error) {
	first, err := step.Begin(ctx, tx, ids[0])
	if err != nil {
		return nil, err
	}
	rest, err := c.engine.RecordAll(ctx, tx, c.cfg.Name, ids[len(first):])
	return append(first, rest...), err
}

// effect calls the handler.
func (t *transaction) effect(ctx context.Context, tx dialect.Tx) error {
	t.err = t.callHandler(ctx)
	if t.err != nil {
		return t.err
	}
	if err := t.deleteFlags(ctx, tx); err != nil {
		return err
	}
	return t.step.End(ctx, tx)
}

// recorded reports whether the inbox has a committed record of the consumer.
func (c *Consumer) recorded(ctx context.Context, id string) (bool, error) {
	return c.inbox.Recorded(ctx, c.outbox.DB(), c.cfg.Name, id)
}

// recordFact records a fact in the inbox, where all instances see it, and reports whether it was there
// already. It works even if ctx has ended. After an error it reports false.
func (c *Consumer) recordFact(ctx context.Context, fact string) (repeated bool) {
	ctx, cancel := once.Afterwards(ctx)
	defer cancel()
	fresh, err := c.inbox.Handle(ctx, c.outbox.DB(), c.cfg.Name, fact, c.unlessStale(ctx))
	return err == nil && !fresh
}

// trail returns what the relay's call follows, or nil.
func (c *Consumer) trail(ctx context.Context) *trail.Trail {
	return handling.CallOf(ctx).Trail.In(&c.records)
}

// unlessStale returns an effect that does nothing, but fails if the database lacks what the call follows.
func (c *Consumer) unlessStale(ctx context.Context) func(context.Context, *sql.Tx) error {
	step := c.trail(ctx).Next()
	return func(ctx context.Context, tx *sql.Tx) error { return step.Check(ctx, tx) }
}

// forget deletes records of the inbox in tx, and reports whether any was missing.
func (c *Consumer) forget(ctx context.Context, tx dialect.Tx, name string, ids []string) (missing bool, err error) {
	for part := range slices.Chunk(ids, dialect.MaxList) {
		gone, err := c.engine.Forget(ctx, tx, name, part)
		if err != nil {
			return false, err
		}
		missing = missing || gone
	}
	return missing, nil
}
