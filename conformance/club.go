package conformance

import (
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/publish/subscription"
	"github.com/outbox-suite/outbox/relay"
)

// This file sets up the producer in the scenarios of subscriptions, and member.go its subscribers.

// The topics of a club's messages.
const (
	orders  = "orders"
	refunds = "refunds"
	// unwanted has no subscriber.
	unwanted = "unwanted"
)

// A step is the payload of a club's message: the number of its key, and its place in that key.
type step struct{ Key, Step int }

var stepped = outbox.Event[step]{Type: "stepped"}

const day = 24 * time.Hour

// A club is a producer, which has the scenario's tables, with subscribers.
type club struct {
	*shipper
	// log is the producer as its subscribers reach it.
	log     *outbox.Outbox
	members int
	// stalled, if set, stops each read of the log's rows.
	stalled atomic.Pointer[gate]
	// keys holds the keys by their numbers. Each message without a key has a number of its own.
	keys []string
}

// club enables subscribers. It ends the scenario if the engine refuses them.
func (t *trial) club() *club {
	t.enableSubscribers(t.box)
	c := &club{shipper: t.shipper()}
	c.readAt(t)
	return c
}

// readAt makes a side the producer, for the instances that start from now on.
func (c *club) readAt(side *trial) {
	tapped := sqlhook.Open(side.open(), sqlhook.Hooks{Before: func(s sqlhook.Statement) error {
		if g := c.stalled.Load(); g != nil && strings.Contains(s.SQL, "THEN t.payload END") {
			g.pass(s.Ctx)
		}
		return nil
	}})
	c.side, c.log = side, side.newBox(side.adopt(tapped), side.target.Dialect)
}

// stall stops the only running subscriber before its next read of the log's rows. It may add unwanted rows.
func (c *club) stall() (resume func()) {
	g := c.t.gate()
	c.stalled.Store(g)
	c.t.await("the subscriber to poll", func() bool {
		if g.waiting() > 0 {
			return true
		}
		c.shipLast(unwanted)
		return false
	})
	return g.open
}

func (t *trial) enableSubscribers(box *outbox.Outbox) {
	defer awaitTurn(box)()
	err := box.EnableSubscribers(t.ctx, 0)
	if errors.Is(err, errors.ErrUnsupported) {
		t.skip(inapplicable("the engine refuses subscribers: " + err.Error()))
	}
	t.must(err, "enable subscribers")
}

// next returns the next step of each key.
func (c *club) next(topic string, keys ...string) []outbox.Message {
	messages := c.t.spread(len(keys), func(i int) string { return keys[i] })
	for i := range messages {
		m := &messages[i]
		number := slices.Index(c.keys, m.Key)
		if number < 0 || m.Key == "" {
			number, c.keys = len(c.keys), append(c.keys, m.Key)
		}
		m.Topic, m.Type, m.ContentType = topic, stepped.Type, "application/json"
		m.Payload = fmt.Appendf(nil, `{"Key":%d,"Step":%d}`, number, m.Revision)
		m.Headers = map[string]string{"name": "Zoë " + m.ID.String()}
	}
	return messages
}

// mixed returns n steps of random keys and topics. Some have no key.
func (c *club) mixed(n int) (messages []outbox.Message) {
	for range n {
		key := []string{"", "a", "b", "c", "d", "e", "f", "g", "h", "日本語"}[c.t.rand.IntN(10)]
		messages = append(messages, c.next([]string{orders, orders, refunds, unwanted}[c.t.rand.IntN(4)], key)...)
	}
	return messages
}

func (c *club) stepOf(m *outbox.Message) (s step) {
	c.t.must(json.Unmarshal(m.Payload, &s), "decode a step")
	return s
}

// ship publishes the next step of each key as an order, and returns the steps.
func (c *club) ship(keys ...string) []outbox.Message { return c.publish(c.next(orders, keys...)...) }

// shipLast publishes a step in the last of one or two lanes, and leaves the other alone.
func (c *club) shipLast(topic string) []outbox.Message {
	messages := c.send(c.next(topic, keyInLane(1))...)
	c.publishLane(c.side.tables.Lanes - 1)
	return messages
}

// shipAged is like ship, as if that had happened so long ago.
func (c *club) shipAged(age time.Duration, keys ...string) []outbox.Message {
	messages := c.ship(keys...)
	c.shift(-age, messages...)
	return messages
}

// relay starts a relay without a broker.
func (c *club) relay(config func(*relay.Config)) *process {
	return c.t.startWith(relayWith{publisher: subscription.NewPublisher(), config: config})
}

// subscriber returns what the producer lists about a member.
func (c *club) subscriber(m *member) outbox.Subscriber {
	all, err := c.side.operator.Subscribers(c.t.ctx)
	c.t.must(err, "list the subscribers")
	for _, s := range all.List {
		if s.Name == m.Name {
			return s
		}
	}
	c.t.fail("the producer does not list %s among %+v", m.Name, all.List)
	return outbox.Subscriber{}
}

// expectPurge purges, and checks the number of rows and the forecast of it.
func (c *club) expectPurge(when string, retention time.Duration, want int) {
	t := c.t
	forecast, err := c.side.operator.Purgeable(t.ctx, retention)
	t.must(err, "count what is purgeable")
	n, err := c.side.operator.Purge(t.ctx, retention, 0)
	t.must(err, "purge")
	if n != want || forecast != want {
		t.fail("%s, %d rows were purgeable and %d are purged, want %d", when, forecast, n, want)
	}
}

// progress returns a member's last report to the producer, if there is one.
func (c *club) progress(m *member) (control.Progress, bool) {
	log, err := control.ReadLog(c.t.ctx, c.side.store(), c.side.db)
	c.t.must(err, "read the log's entry")
	reports, err := log.Subscribers(c.t.ctx, engine.Of(c.side.box), c.side.db)
	c.t.must(err, "read the subscribers' reports")
	for _, p := range reports {
		if p.Name == m.Name {
			return p, true
		}
	}
	return control.Progress{}, false
}

// A change is a statement on the producer's tables.
type change struct {
	sql  string
	args []any
}

// rewrite makes changes in one transaction.
func (c *club) rewrite(changes ...change) {
	q := engine.Of(c.side.box).SQL()
	c.t.must(q.Write(c.t.ctx, c.side.db, func(tx *sql.Tx) error {
		for _, one := range changes {
			if _, err := tx.ExecContext(c.t.ctx, q.Expand(one.sql), one.args...); err != nil {
				return err
			}
		}
		return nil
	}), "rewrite the log")
}

// lastPos returns the highest pos in the log.
func (c *club) lastPos() int64 {
	last, err := sqlrepair.New(engine.Of(c.side.box).SQL(), c.side.db).Through(c.t.ctx, math.MaxInt64)
	c.t.must(err, "find the log's last row")
	return last.Pos
}
