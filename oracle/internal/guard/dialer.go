package guard

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// A Dialer makes sockets for go-ora and hands them to the guard too.
type Dialer struct {
	Timeout time.Duration
}

// A login is a call of Connect. go-ora races with itself if its context ends while it connects, so it should get one
// that never ends. The [Dialer] then closes the socket in its place.
type login struct {
	ctx    context.Context //nolint:containedctx // the caller's
	socket *connection     // after a redirect, the last one
	stop   func() bool     // reports whether it has kept ctx from closing the socket
}

// loginKey is the context key of a *login.
type loginKey struct{}

// DialContext implements go-ora's dialer.
func (d Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) { //nolint:contextcheck // the login has the context that ctx comes from
	l, guarded := ctx.Value(loginKey{}).(*login)
	if guarded {
		ctx = l.ctx
	}
	c, err := (&net.Dialer{Timeout: d.Timeout}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if d.Timeout > 0 {
		// go-ora sets a deadline before each of its own reads, but none for those of a TLS handshake.
		_ = c.SetReadDeadline(time.Now().Add(d.Timeout)) //nolint:forbidigo // a socket uses the local clock
	}
	socket := &connection{Conn: c}
	if guarded {
		l.stop()
		l.socket, l.stop = socket, context.AfterFunc(ctx, func() { _ = c.Close() })
	}
	return socket, nil
}

// A connection is a socket that closes itself when a read fails, and then reports that it has ended. Otherwise go-ora
// would keep it in the pool after a TIMEOUT, and the next statement would read the late reply.
type connection struct {
	net.Conn
	least atomic.Int64 // the shortest time for an answer

	mu     sync.Mutex
	limit  time.Duration // the time for the current answer, or 0 for any
	lifted bool          // the limit does not apply
}

// SetReadDeadline implements [net.Conn]. go-ora calls it before each read.
func (c *connection) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limit = 0
	if !t.IsZero() {
		c.limit = max(time.Until(t), time.Duration(c.least.Load()), 1) //nolint:forbidigo // a socket uses the local clock
	}
	return c.startLimit()
}

// lift turns the limit off, or on again. That also affects a read that is under way.
func (c *connection) lift(off bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lifted = off
	_ = c.startLimit() // it fails only if the socket is closed
}

// startLimit sets the deadline. The caller holds mu.
func (c *connection) startLimit() error {
	if c.lifted || c.limit == 0 {
		return c.Conn.SetReadDeadline(time.Time{})
	}
	return c.Conn.SetReadDeadline(time.Now().Add(c.limit)) //nolint:forbidigo // a socket uses the local clock
}

// Read implements [net.Conn].
func (c *connection) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if err != nil {
		_ = c.Close()
		if !errors.Is(err, io.EOF) {
			err = fmt.Errorf("%w: %w", io.EOF, err)
		}
	}
	return n, err
}
