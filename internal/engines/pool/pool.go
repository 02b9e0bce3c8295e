// Package pool opens pools that stay within a server's limit on connections. It also replaces a pool's
// connections after a failover, explains timeouts in a full pool, and finds a driver's connection inside its wrappers.
package pool

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

const (
	// lowFor is how long a pool keeps a lowered connection limit before it tries to open more connections again.
	lowFor = 5 * time.Second
	// After waiting starvedAfter for a connection, the pool assumes that no connection will become free.
	starvedAfter = 10 * time.Second
	// exitTime is how long to wait for the server to clean up the sessions that it has refused.
	exitTime = 20 * time.Millisecond
)

// Open is [sql.OpenDB] for a server that may limit connections. full reports whether an error means that the server has
// too many connections. The pool then lowers its own limit for a while, so that calls wait for its open connections. If
// there are none, or none becomes free, calls get the server's error.
func Open(c driver.Connector, full func(error) bool) *sql.DB {
	p := &pool{Connector: c, full: full, alone: make(chan struct{}, 1)}
	p.db = sql.OpenDB(p)
	return p.db
}

type pool struct {
	driver.Connector
	db   *sql.DB
	full func(error) bool

	dialing atomic.Int64 // connections being opened, which db counts as open
	first   atomic.Int64 // connections being opened that are on their first try
	starved atomic.Bool  // no connection became free, so calls get the server's error

	alone      chan struct{} // admits one retry at a time, and guards bound and low
	bound, low int           // the user's connection limit, and the lowered limit or 0
}

// Connect implements [driver.Connector].
func (p *pool) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := p.connect(ctx)
	if err != nil && p.full(err) {
		err = fmt.Errorf("%w: raise the limit, or leave some free with outbox relay --connections", err)
	}
	return conn, err
}

// Close implements [io.Closer].
func (p *pool) Close() error {
	if c, ok := p.Connector.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

func (p *pool) connect(ctx context.Context) (driver.Conn, error) {
	p.dialing.Add(1)
	defer p.dialing.Add(-1)
	p.first.Add(1)
	conn, err := p.Connector.Connect(ctx)
	p.first.Add(-1)
	if err == nil || !p.full(err) || p.starved.Load() {
		return conn, err
	}
	// Simultaneous tries may all be refused, so try again alone.
	select {
	case p.alone <- struct{}{}:
		defer func() { <-p.alone }()
	case <-ctx.Done():
		return nil, err
	}
	for try := 0; try == 0 || try < 50 && p.first.Load() > 0; try++ {
		if !backoff.Sleep(ctx, exitTime) {
			return nil, err
		}
	}
	conn, err = p.Connector.Connect(ctx)
	stats := p.db.Stats()
	open := stats.OpenConnections - int(p.dialing.Load())
	if err == nil || !p.full(err) || open < 1 {
		return conn, err
	}
	if p.low == 0 {
		p.bound = stats.MaxOpenConnections
		time.AfterFunc(lowFor, p.raise)
	}
	p.low = open
	p.db.SetMaxOpenConns(open)
	return nil, again{err}
}

// raise restores the user's connection limit, unless the user has changed the limit meanwhile.
func (p *pool) raise() {
	stuck := false
	if p.db.Stats().Idle == 0 && p.db.Stats().InUse > 0 {
		err := p.ping()
		stuck = err != nil
	}
	p.starved.Store(stuck)
	p.alone <- struct{}{}
	if p.db.Stats().MaxOpenConnections == p.low {
		p.db.SetMaxOpenConns(p.bound)
		p.db.SetMaxIdleConns(max(p.bound, p.low)) // package sql lowered the idle limit along with the open limit
	}
	p.low = 0
	<-p.alone
	if stuck {
		_ = p.ping() // waiting calls get this connection, or open their own
		time.AfterFunc(5*time.Minute, func() { p.starved.Store(false) })
	}
}

// ping fails unless the pool yields a working connection within starvedAfter.
func (p *pool) ping() error {
	ctx, cancel := context.WithTimeout(context.Background(), starvedAfter)
	defer cancel()
	return p.db.PingContext(ctx)
}

// again wraps a server's refusal so that package sql retries the call.
type again struct{ error }

func (e again) Unwrap() error { return e.error }

func (again) Is(target error) bool { return target == driver.ErrBadConn }
