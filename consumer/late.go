package consumer

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/engines/sqltx"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/internal/operators/reception"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
	"github.com/outbox-suite/outbox/relay"
)

// This file finds a key's first revision for a consumer that was told to skip older messages.
//
// That need not be the first to arrive, since a key may have several partitions. But a relay publishes a key's
// revisions in order, so the broker had the lower ones before the consumer got a higher one. Once the receivers have
// caught up to that moment, each lower revision is stored, or is from before the start, or is part of a loss.

const (
	// A message waits half as long as it has waited in this run, within these bounds. So a long backlog costs few retries.
	minLateDelay, maxLateDelay = 2 * time.Second, 5 * time.Minute
	// reachHolds and readyHolds are how long all keys share a look at the reports, and at a lane's ready messages.
	reachHolds, readyHolds = time.Second, 5 * time.Second
	// maxLinger is how long a run with UntilEmpty hopes for the reports, after the consumer has caught up.
	maxLinger = 5 * time.Minute
)

// A lateStart holds what the keys that wait for their first revision have in common.
type lateStart struct {
	turn  chan struct{} // guards reach and ready across a query, so that one handler reads for all
	reach *reach
	ready map[int]*readyKeys

	mu      sync.Mutex
	began   time.Time // the latest Run, or else New
	cutoff  time.Time // when a run with UntilEmpty caught up, or zero
	lastDue time.Time // the last retry that such a run must wait for
}

// A reach is a look at the receivers' reports.
type reach struct {
	reception.Reach
	at   time.Time
	lost bool // a loss is open
}

// readyKeys has the lowest ready revision of each key in a lane. Ready messages have no index by key.
type readyKeys struct {
	lowest   map[string]int64
	at       time.Time
	caughtUp time.Time // as known before the read
}

func (l *lateStart) init() {
	l.turn, l.ready = make(chan struct{}, 1), make(map[int]*readyKeys)
	l.beginRun()
}

func (l *lateStart) beginRun() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.began, l.cutoff, l.lastDue = time.Now(), time.Time{}, time.Time{}
}

func (l *lateStart) takeTurn(ctx context.Context) error {
	select {
	case l.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (l *lateStart) giveTurn() { <-l.turn }

// passBeforeStart gives up the revisions of m's key from before the consumer's start. The key has no progress. It reports
// false if the consumer has no start. Its error is marked for the relay, and costs no attempt.
func (c *Consumer) passBeforeStart(ctx context.Context, m *relay.Message) (passed bool, err error) {
	reach, err := c.readReach(ctx)
	if err != nil {
		return false, c.markOutage(err)
	}
	// The relay has read m's age earlier, so this is not before its arrival.
	arrived := time.Now().Add(-m.Age)
	switch {
	case !reach.StartedLate:
		return false, nil
	case reach.lost:
		return false, c.late.postpone(m, arrived, errors.New("a loss may include them: recover it, and acknowledge it"))
	case !reach.CaughtUp.After(arrived):
		return false, c.late.await(m, arrived, fmt.Errorf("the receivers of %q have yet to catch up", cmp.Or(reach.Slowest, "the consumer")))
	}
	// Messages move from ready to parked, so look in that order.
	ready, err := c.readReady(ctx, m.Lane, reach.CaughtUp, arrived)
	if err != nil {
		return false, c.markOutage(err)
	}
	parked, err := c.parkedRevisions(ctx, m.Key, 1, m.Revision)
	if err != nil {
		return false, c.markOutage(err)
	}
	first := m.Revision
	for revision := range parked {
		first = min(first, revision)
	}
	if lowest, ok := ready.lowest[m.Key]; ok && lowest < first || first == 1 {
		return false, c.late.await(m, arrived, errors.New("one has just arrived"))
	}
	// Taking revision 1 locks the key, and does nothing if another instance has begun it.
	check := c.unlessStale(ctx)
	_, err = c.inbox.HandleNext(ctx, c.outbox.DB(), c.cfg.Name, m.Key, 1, func(ctx context.Context, tx *sql.Tx) error {
		if err := check(ctx, tx); err != nil {
			return err
		}
		return c.inbox.Skip(sqltx.Own(ctx), tx, c.cfg.Name, m.Key, first-1)
	})
	if err != nil {
		return false, c.markOutage(err)
	}
	return true, nil
}

// readReach returns a recent look at the reports. It keeps none that lacks a start, since a receiver may bring one at any time.
func (c *Consumer) readReach(ctx context.Context) (*reach, error) {
	if err := c.late.takeTurn(ctx); err != nil {
		return nil, err
	}
	defer c.late.giveTurn()
	if r := c.late.reach; r != nil && time.Since(r.at) < reachHolds {
		return r, nil
	}
	r := new(reach)
	var err error
	if r.Reach, err = reception.ReadReach(ctx, c.outbox, c.receiver.State().Source); err != nil || !r.StartedLate {
		return r, err
	}
	// A receiver records a loss before it catches up past it.
	losses, err := statusreport.ReadLosses(ctx, c.outbox)
	if err != nil {
		return nil, err
	}
	r.at = time.Now()
	r.lost = slices.ContainsFunc(losses, func(l statusreport.Loss) bool { return !l.BeforeStart })
	c.late.reach = r
	return r, nil
}

// readReady returns a recent look at a lane's ready messages, from after the receivers had caught up to an arrival.
func (c *Consumer) readReady(ctx context.Context, lane int, caughtUp, arrived time.Time) (*readyKeys, error) {
	if err := c.late.takeTurn(ctx); err != nil {
		return nil, err
	}
	defer c.late.giveTurn()
	if keys := c.late.ready[lane]; keys != nil && keys.caughtUp.After(arrived) && time.Since(keys.at) < readyHolds {
		return keys, nil
	}
	const pageSize = 1000
	keys := &readyKeys{lowest: make(map[string]int64), caughtUp: caughtUp}
	tables := sqlrepair.New(c.engine.SQL(), c.outbox.DB())
	for after := int64(0); ; {
		page, err := tables.ReadyOfKeys(ctx, nil, lane, after, math.MaxInt64, pageSize)
		if err != nil {
			return nil, err
		}
		for i := range page {
			row := &page[i]
			if lowest, seen := keys.lowest[row.Key.V]; row.Revision > 0 && (!seen || row.Revision < lowest) {
				keys.lowest[row.Key.V] = row.Revision
			}
			after = row.Seq
		}
		if len(page) < pageSize {
			keys.at = time.Now()
			c.late.ready[lane] = keys
			return keys, nil
		}
	}
}

// delay returns how long a message waits for its next try.
func (l *lateStart) delay(arrived time.Time) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	waited := min(time.Since(arrived), time.Since(l.began))
	return min(max(waited/2, minLateDelay), maxLateDelay)
}

// postpone returns the error with which m waits.
func (l *lateStart) postpone(m *relay.Message, arrived time.Time, why error) error {
	return RetryLater(fmt.Errorf("revision %d waits to see whether its key's earlier ones are from before the consumer's start: %w", m.Revision, why), l.delay(arrived))
}

// await is like postpone, for a wait that ends by itself. [lateStart.linger] waits for it.
func (l *lateStart) await(m *relay.Message, arrived time.Time, why error) error {
	due := time.Now().Add(l.delay(arrived))
	l.mu.Lock()
	counts := l.cutoff.IsZero() || arrived.Before(l.cutoff) && time.Since(l.cutoff) < maxLinger
	if counts && due.After(l.lastDue) {
		l.lastDue = due
	}
	l.mu.Unlock()
	return l.postpone(m, arrived, why)
}

// linger returns once the messages that have arrived so far have stopped waiting. A relay with UntilEmpty would leave them behind.
func (l *lateStart) linger(ctx context.Context) {
	l.mu.Lock()
	l.cutoff = time.Now()
	l.mu.Unlock()
	waits := func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return time.Since(l.lastDue) < minLateDelay // a retry begins a little after it is due
	}
	for more := true; more && waits(); {
		more = backoff.Sleep(ctx, lookEvery)
	}
}
