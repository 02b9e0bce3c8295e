package clusters_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/relay"
)

// An entry is a business row and its message.
type entry struct {
	account, version int
	id               string
}

// history records what all clients saw.
type history struct{ committed, published journal }

// A journal lists entries in the order of their first appearance.
type journal struct {
	mu      sync.Mutex
	entries []entry
}

func (j *journal) add(e entry) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if !slices.Contains(j.entries, e) {
		j.entries = append(j.entries, e)
	}
}

func (j *journal) list() []entry {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.entries)
}

// A client is the relay and the producer of one node.
type client struct {
	box                *outbox.Outbox
	history            *history
	commits, publishes atomic.Int64
	resting            *atomic.Bool // pauses all producers
	finish             atomic.Bool  // ends the producer
	lastError          atomic.Value // a string
	gate               sync.RWMutex // publishes cannot return while it is locked
	atGate             atomic.Int64
}

func (c *client) note(err error) {
	if err != nil && !errors.Is(err, errIntended) {
		c.lastError.Store(err.Error())
	}
}

// pace is the pause before each transaction of a producer, and before each start of a relay.
const pace = 200 * time.Millisecond

var errIntended = errors.New("intended failure")

// produce writes to the accounts in turn, and rolls back every fourth transaction.
func (c *client) produce(ctx context.Context) {
	for i := 0; backoff.Sleep(ctx, pace) && !c.finish.Load(); i++ {
		if c.resting.Load() {
			continue
		}
		id := uuid.New()
		e := entry{account: i % accounts, id: id.String()}
		key := strconv.Itoa(e.account)
		err := c.box.InTx(ctx, nil, func(ctx context.Context, tx *sql.Tx) error {
			if _, err := tx.ExecContext(ctx, "UPDATE account SET version = version + 1 WHERE id = "+key); err != nil {
				return err
			}
			if err := tx.QueryRowContext(ctx, "SELECT version FROM account WHERE id = "+key).Scan(&e.version); err != nil {
				return err
			}
			if _, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO entry VALUES ('%s', %d, %d)", e.id, e.account, e.version)); err != nil {
				return err
			}
			_, err := c.box.Enqueue(ctx, tx, outbox.Message{
				ID: id, Topic: "accounts", Type: "changed", Key: key, Payload: fmt.Append(nil, e.version),
			})
			if err == nil && i%4 == 3 {
				return errIntended
			}
			return err
		})
		c.note(err)
		if err == nil {
			c.history.committed.add(e)
			c.commits.Add(1)
		}
	}
}

// relay starts a relay as soon as the node accepts writes, and runs it until ctx ends.
func (c *client) relay(ctx context.Context) {
	for backoff.Sleep(ctx, pace) {
		r, err := relay.New(c.box, c, relay.Config{
			Lease: 5 * time.Second, Turn: 200 * time.Millisecond, Grace: time.Second,
			PollMin: 200 * time.Millisecond, PollMax: 400 * time.Millisecond,
			RetryMax: time.Second, BreakerMax: time.Second,
			Observer: relay.ObserverFunc(func(e relay.Event) {
				if e, ok := e.(relay.Erred); ok {
					c.note(e.Err)
				}
			}),
		})
		if err == nil {
			err = r.Run(ctx)
		}
		c.note(err)
	}
}

// Publish fails some first attempts, so that parked messages also pass between nodes.
func (c *client) Publish(_ context.Context, messages []relay.Message) []error {
	errs := make([]error, len(messages))
	for i, m := range messages {
		e := entry{id: m.ID.String()}
		e.account, _ = strconv.Atoi(m.Key)
		e.version, _ = strconv.Atoi(string(m.Payload))
		if m.Attempt == 1 && (e.account+e.version)%7 == 0 {
			errs[i] = errIntended
			continue
		}
		c.history.published.add(e)
		c.publishes.Add(1)
	}
	c.atGate.Add(1)
	c.gate.RLock()
	c.atGate.Add(-1)
	c.gate.RUnlock()
	return errs
}

// duringPublish calls fault while the relay waits for the result of a publish.
func (c *client) duringPublish(t *testing.T, fault func()) {
	t.Helper()
	c.gate.Lock()
	defer c.gate.Unlock()
	eventually(t, func(context.Context) error {
		if c.atGate.Load() == 0 {
			return errors.New("the relay has not begun a publish")
		}
		return nil
	})
	fault()
}
