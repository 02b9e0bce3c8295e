package endtoend

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/relay"
)

// subscription reads one message at a time. An unacknowledged message is redelivered
// before any later one of its key.
type subscription interface {
	// next waits for a message. After an error the consumer subscribes anew.
	next(ctx context.Context) (received, error)
	close()
}

// received is a message that is not yet acknowledged.
type received struct {
	relay.Message
	ack func() error
	// again returns the message to the broker for redelivery. If it fails, the consumer subscribes again.
	again func() error
	// late marks a redelivery after an acknowledgement timeout.
	late bool
}

// errAgain ends the subscription, which returns all unacknowledged messages.
var errAgain = errors.New("given back with the subscription")

// runConsumer is the consumer process. It keeps running through outages of the broker and of its database.
func runConsumer(ctx context.Context, p *parent, s spec) error {
	e := engineNamed(s.Engine)
	db, err := e.open(s.DSN)
	if err != nil {
		return err
	}
	defer db.Close()
	in, err := inbox.New(e.dialect(), inbox.Config{})
	if err != nil {
		return err
	}
	c := &loop{parent: p, topic: s.Topic, db: db, inbox: in, blind: s.Broken == noInbox}
	p.say("ready", "", "")
	for ctx.Err() == nil {
		sub, err := brokerNamed(s.Broker).subscribe(ctx, s.URL, s.Topic)
		if err == nil {
			err = c.consume(ctx, sub)
			sub.close()
		}
		if ctx.Err() == nil && !errors.Is(err, errAgain) {
			p.fault("subscription", err)
			backoff.Sleep(ctx, retryPause)
		}
	}
	return nil
}

const retryPause = 50 * time.Millisecond

// loop is a consumer with its own loop and the bare inbox.
type loop struct {
	*parent
	topic string
	db    *sql.DB
	inbox *inbox.Inbox
	blind bool // bypasses the inbox
}

var errHandler = errors.New("the handler fails")

// consume handles messages until the subscription fails.
func (c *loop) consume(ctx context.Context, sub subscription) error {
	for {
		d, err := sub.next(ctx)
		if err != nil {
			return err
		}
		if d.late {
			c.fault("acknowledgement", nil)
		}
		handled, err := c.handle(ctx, d.Message)
		if err != nil {
			c.fault("handler", err)
			if !errors.Is(err, errHandler) {
				backoff.Sleep(ctx, retryPause) // the database is down
			}
			if err := d.again(); err != nil {
				return err
			}
			continue
		}
		kind := "duplicate"
		if handled {
			kind = "applied"
		}
		c.say(kind, d.ID.String(), "")
		if handled && c.take(tellDie) {
			die()
		}
		if err := d.ack(); err != nil {
			return err
		}
	}
}

// handle applies a message and records its id, in one transaction.
func (c *loop) handle(ctx context.Context, m relay.Message) (bool, error) {
	var about changed
	if err := json.Unmarshal(m.Payload, &about); err != nil {
		return false, err
	}
	if m.Topic != c.topic || m.Key != key(about.Order) || m.Type != "order.changed" {
		return false, fmt.Errorf("message is %+v", m)
	}
	handle := func(ctx context.Context, tx *sql.Tx) error {
		if err := apply(ctx, tx, m.ID, about); err != nil {
			return err
		}
		if c.take(tellFail) {
			return errHandler
		}
		return nil
	}
	if c.blind {
		tx, err := c.db.BeginTx(ctx, nil)
		if err != nil {
			return false, err
		}
		defer tx.Rollback()
		if err := handle(ctx, tx); err != nil {
			return false, err
		}
		return true, tx.Commit()
	}
	return c.inbox.Handle(ctx, c.db, "billing", m.ID.String(), handle)
}

// apply writes a message's effect, with its place among the order's effects.
func apply(ctx context.Context, tx *sql.Tx, id uuid.UUID, c changed) error {
	if _, err := tx.ExecContext(ctx, fmt.Sprintf("UPDATE copies SET changes = changes + 1 WHERE id = %d", c.Order)); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO effects (message_id, order_id, revision, place) SELECT '%s', id, %d, changes FROM copies WHERE id = %d",
		id, c.Revision, c.Order))
	return err
}
