package amqp1

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/Azure/go-amqp"

	"github.com/outbox-suite/outbox/publish/internal/waves"
)

const (
	// maxUsers is how many links share a connection. Each has its own session, and RabbitMQ allows 64 of them.
	maxUsers = 48
	// dialTimeout bounds the connection and login to one server.
	dialTimeout = 10 * time.Second
	// silenceTimeout is how long a connection may leave a ping unanswered after a call has timed out.
	silenceTimeout = 5 * time.Second
	// closeTimeout is how long a closing connection waits for its last frame to be written.
	closeTimeout = time.Second
)

var errSilent = errors.New("the server does not answer")

// A connection is open while it has users. It is never opened again.
type connection struct {
	life context.Context //nolint:containedctx // its cause says why the connection ended
	end  context.CancelCauseFunc

	ready  chan struct{} // closed once client and server are set; never, if the dial fails
	client *amqp.Conn
	server server

	// Publisher.mu guards these fields.
	users   int
	retired bool // it takes no more users

	mu   sync.Mutex
	pong chan struct{} // of the ping under way, or nil

	claiming chan struct{} // held during an exchange with $cbs
}

// acquire returns a connection with room for one more user. The caller holds p.mu, and must release the connection.
func (p *Publisher) acquire() *connection {
	i := slices.IndexFunc(p.conns, func(c *connection) bool { return c.users < maxUsers && !c.retired && !c.ended() })
	if i < 0 {
		c := &connection{ready: make(chan struct{}), claiming: make(chan struct{}, 1)}
		c.life, c.end = context.WithCancelCause(p.life)
		if p.life.Err() == nil {
			p.open.Go(func() { c.end(p.keep(c)) })
		}
		i, p.conns = len(p.conns), append(p.conns, c)
	}
	p.conns[i].users++
	return p.conns[i]
}

// release closes c if this was its last user.
func (p *Publisher) release(c *connection) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.users--
	if c.users == 0 {
		c.end(waves.ErrClosed)
		p.conns = slices.DeleteFunc(p.conns, func(other *connection) bool { return other == c })
	}
}

// retire makes the next link log in again. The links of c go on.
func (p *Publisher) retire(c *connection) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.retired = true
}

// keep opens c, and holds it until either side ends it. It returns why c ended.
func (p *Publisher) keep(c *connection) error {
	var socket net.Conn
	var errs []error
	for first := p.first.Load(); c.client == nil; {
		if len(errs) == len(p.servers) || c.life.Err() != nil {
			return errors.Join(errs...)
		}
		n := first + uint32(len(errs)) //nolint:gosec // the servers are few
		c.server = p.servers[int(n)%len(p.servers)]
		var err error
		c.client, socket, err = p.dial(c.life, c.server)
		if err != nil {
			errs = append(errs, fmt.Errorf("connect to %s: %w", c.server, err))
			p.first.CompareAndSwap(n, n+1)
		}
	}
	close(c.ready)
	select {
	case <-c.client.Done():
		return fmt.Errorf("connection lost: %w", cmp.Or(c.client.Err(), net.ErrClosed))
	case <-c.life.Done():
		// The client waits for its writes, and only closing the socket ends one that is blocked.
		defer time.AfterFunc(closeTimeout, func() { _ = socket.Close() }).Stop()
		return c.client.Close()
	}
}

// dial connects to a server and logs in.
func (p *Publisher) dial(ctx context.Context, s server) (*amqp.Conn, net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", s.String())
	if err != nil {
		return nil, nil, err
	}
	options, stream := p.options, socket
	options.HostName = cmp.Or(options.HostName, s.host)
	if s.login != nil {
		options.SASLType = s.login
	}
	if s.secure {
		config := options.TLSConfig.Clone()
		config.ServerName = cmp.Or(config.ServerName, s.host)
		stream = tls.Client(socket, config)
	}
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	client, err := amqp.NewConn(ctx, stream, &options)
	if err != nil {
		_ = socket.Close()
		if text := err.Error(); strings.Contains(text, "auth failed") || strings.Contains(text, "auth mechanism") { // these errors have no type
			err = fmt.Errorf("the login was refused: %w: check the user and password, or the certificate", err)
		}
	}
	return client, socket, err
}

func (s server) String() string { return net.JoinHostPort(s.host, s.port) }

// await waits until c is open.
func (c *connection) await(ctx context.Context) error {
	select {
	case <-c.ready:
		return nil
	case <-c.life.Done():
		return context.Cause(c.life) //nolint:contextcheck // it only reads why c ended
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// ended reports whether c has ended. Its links may notice that before it does.
func (c *connection) ended() bool {
	select {
	case <-c.ready:
		select {
		case <-c.client.Done():
			return true
		default:
		}
	default:
	}
	return c.life.Err() != nil
}

// property returns a text that the server gave when c opened, or "".
func (c *connection) property(key string) string {
	if value := c.client.Properties()[key]; value != nil {
		return fmt.Sprint(value)
	}
	return ""
}

func (c *connection) isArtemis() bool {
	return strings.Contains(strings.ToLower(c.property("product")), "artemis")
}

// newSession begins a session. Only the end of c interrupts it, because the client cannot clean up after a context's end.
func (c *connection) newSession() (*amqp.Session, error) {
	return c.client.NewSession(context.Background(), nil)
}

// ping begins and ends a session. The channel is closed when the server has answered, or c has ended.
func (c *connection) ping() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pong == nil {
		c.pong = make(chan struct{})
		go func() {
			if session, err := c.newSession(); err == nil {
				_ = session.Close(c.life)
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			close(c.pong)
			c.pong = nil
		}()
	}
	return c.pong
}

// doubt ends c unless the server answers a ping. A silent address alone is no reason to disturb the others.
func (c *connection) doubt() {
	if err := c.await(c.life); err != nil {
		return
	}
	select {
	case <-c.ping():
	case <-time.After(silenceTimeout):
		c.end(errSilent)
	}
}
