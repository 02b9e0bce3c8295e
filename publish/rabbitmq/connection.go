package rabbitmq

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/publish/internal/waves"
	"github.com/outbox-suite/outbox/relay"
)

const (
	dialTimeout  = 3 * time.Second
	greetTimeout = 5 * time.Second // covers the TLS handshake, the login and opening the virtual host
	// heartbeat is negotiated with the server. The client drops a connection after 1.5 silent
	// intervals.
	heartbeat      = 6 * time.Second
	goodbyeTimeout = time.Second
	// settleFor is the wait before using a new queue. RabbitMQ 4.3 persists a quorum queue's name half a
	// second after creating it. If the server is killed before that, it loses the queue's confirmed messages.
	settleFor = time.Second
)

// connection is a connection to one server. It is never reused after it has closed.
type connection struct {
	amqp *amqp.Connection
	raw  net.Conn
	// credential is a digest of the credential that the connection logged in with.
	credential [sha256.Size]byte
	// blocked is the server's reason for blocking publishers, or nil if it does not block them.
	blocked atomic.Pointer[string]
	// known caches the exchanges and default-exchange queues that exist.
	known sync.Map
	gone  chan struct{}
	err   error // set once the connection has closed
}

// dialing is a connection attempt, shared by all waiting calls.
type dialing struct {
	done chan struct{}
	conn *connection
	err  error
}

// connected returns the connection, and makes one if there is none.
func (p *Publisher) connected(ctx context.Context) (*connection, error) {
	p.mu.Lock()
	if p.conn != nil && p.conn.alive() {
		defer p.mu.Unlock()
		return p.conn, nil
	}
	d := p.dialing
	if d == nil {
		d = &dialing{done: make(chan struct{})}
		p.dialing = d
		go p.dial(d)
	}
	p.mu.Unlock()
	select {
	case <-d.done:
		return d.conn, d.err
	case <-ctx.Done():
		return nil, fmt.Errorf("rabbitmq publisher: not connected: %w", context.Cause(ctx))
	case <-p.closed:
		return nil, waves.Closed("rabbitmq publisher")
	}
}

// dial makes the connection that d waits for.
func (p *Publisher) dial(d *dialing) {
	credential := p.credential()
	if conn, err := p.servers.dial(p.options, "outbox relay", nil); err != nil {
		d.err = relay.Unavailable(fmt.Errorf("rabbitmq publisher: %w", err))
	} else {
		d.conn, conn.credential = conn, credential
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conn, p.dialing = d.conn, nil
	select {
	case <-p.closed:
		if d.conn != nil {
			go d.conn.close()
		}
	default:
	}
	close(d.done)
}

// watch handles the server's notifications until the connection closes.
func (c *connection) watch(blocks <-chan amqp.Blocking, closes <-chan *amqp.Error) {
	for {
		select {
		case b, ok := <-blocks:
			switch {
			case !ok:
				blocks = nil
			case b.Active:
				c.blocked.Store(&b.Reason)
			default:
				c.blocked.Store(nil)
			}
		case err := <-closes:
			c.err = amqp.ErrClosed
			if err != nil { // avoid a typed nil
				c.err = err
			}
			close(c.gone)
			// The client does not close the socket while a write is stuck.
			_ = c.raw.Close()
			return
		}
	}
}

func (c *connection) alive() bool { return !c.amqp.IsClosed() }

// close closes the connection, gracefully if the server responds.
func (c *connection) close() {
	limit := time.AfterFunc(goodbyeTimeout, func() { _ = c.raw.Close() })
	defer limit.Stop()
	_ = c.amqp.Close()
}

// ask runs a request that waits for the server's answer. It returns early if ctx ends or the publisher closes.
func (c *connection) ask(ctx context.Context, closed <-chan struct{}, question func() error) error {
	answer := make(chan error, 1)
	go func() { answer <- question() }()
	select {
	case err := <-answer:
		if err != nil && !c.alive() {
			return fmt.Errorf("%w: %w", errLost, err)
		}
		return err
	case <-ctx.Done():
		return errNoAnswer
	case <-closed:
		return waves.ErrClosed
	case <-c.gone:
		return fmt.Errorf("%w: %w", errLost, c.err)
	}
}

// check verifies a message's exchange, or creates its queue if configured. It caches successes.
func (c *connection) check(ctx context.Context, p *Publisher, m *publishing) error {
	if m.exchange == "" && !p.cfg.CreateQueues {
		return nil // the mandatory flag detects a missing queue
	}
	if _, known := c.known.Load(m.place()); known {
		return nil
	}
	err := c.ask(ctx, p.closed, func() error {
		if m.exchange != "" {
			return c.scratch(func(ch *amqp.Channel) error {
				return ch.ExchangeDeclarePassive(m.exchange, amqp.ExchangeTopic, true, false, false, false, nil) // matches any type
			})
		}
		err := c.scratch(func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclarePassive(m.key, true, false, false, false, nil) // matches any type
			return err
		})
		if !isCode(err, amqp.NotFound) {
			return err
		}
		err = c.scratch(func(ch *amqp.Channel) error {
			_, err := ch.QueueDeclare(m.key, true, false, false, false, queueArgs())
			return err
		})
		time.Sleep(settleFor)
		return err
	})
	if err == nil {
		c.known.Store(m.place(), true)
	}
	return err
}

// scratch runs f on a temporary channel, because the server closes a channel when it refuses a request.
func (c *connection) scratch(f func(*amqp.Channel) error) error {
	ch, err := c.amqp.Channel()
	if err != nil {
		return err
	}
	defer func() { _ = ch.Close() }()
	return f(ch)
}

func isCode(err error, code int) bool {
	var e *amqp.Error
	return errors.As(err, &e) && e.Code == code
}
