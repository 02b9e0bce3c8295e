package main

import (
	"context"
	"encoding/binary"
	"net"
	"slices"
	"sync"
	"sync/atomic"
)

// A wire counts a pool's sessions and statements. It sits below the driver, because the outbox may
// treat a wrapped driver differently.
type wire struct{ opened, closed, statements atomic.Int64 }

// dialer returns a driver's dial function. count returns the number of statements in one write.
func (w *wire) dialer(count func([]byte) int64) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		w.opened.Add(1)
		return &countedConn{Conn: conn, wire: w, count: count}, nil
	}
}

type countedConn struct {
	net.Conn
	wire    *wire
	count   func([]byte) int64
	closing sync.Once
}

func (c *countedConn) Write(p []byte) (int, error) {
	c.wire.statements.Add(c.count(p))
	return c.Conn.Write(p)
}

func (c *countedConn) Close() error {
	c.closing.Do(func() { c.wire.closed.Add(1) })
	return c.Conn.Close()
}

// postgresStatements counts Query and Execute messages. A message has a type and a length, except the first of a session.
func postgresStatements(p []byte) (n int64) {
	for len(p) >= 5 && p[0] != 0 {
		if p[0] == 'Q' || p[0] == 'E' {
			n++
		}
		p = p[1+binary.BigEndian.Uint32(p[1:]):]
	}
	return n
}

// mysqlStatements counts COM_QUERY and COM_STMT_EXECUTE. A write is one packet, and a command has the sequence number 0.
func mysqlStatements(p []byte) int64 {
	const query, execute = 0x03, 0x17
	if len(p) > 4 && p[3] == 0 && slices.Contains([]byte{query, execute}, p[4]) {
		return 1
	}
	return 0
}
