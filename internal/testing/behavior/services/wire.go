package main

import (
	"context"
	"encoding/binary"
	"net"
	"strings"
	"sync"
	"sync/atomic"
)

// A wire counts a pool's sessions and statements. It sits below the driver, because the outbox may
// treat a wrapped driver differently.
type wire struct {
	opened, closed, statements atomic.Int64

	texts atomic.Int64 // the number of distinct statement texts
	seen  sync.Map     // has those texts as its keys
}

// dialer returns a driver's dial function. count gets each write.
func (w *wire) dialer(count func([]byte)) func(context.Context, string, string) (net.Conn, error) {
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
	count   func([]byte)
	closing sync.Once
}

func (c *countedConn) Write(p []byte) (int, error) {
	c.count(p)
	return c.Conn.Write(p)
}

func (c *countedConn) Close() error {
	c.closing.Do(func() { c.wire.closed.Add(1) })
	return c.Conn.Close()
}

// countPostgres counts the statements in one write. A message has a type and a length, except the first of a session.
func (w *wire) countPostgres(p []byte) {
	const query, parse, execute = 'Q', 'P', 'E'
	for len(p) >= 5 && p[0] != 0 {
		end := 1 + binary.BigEndian.Uint32(p[1:])
		fields := strings.SplitN(string(p[5:end]), "\x00", 3)
		switch p[0] {
		case query:
			w.statements.Add(1)
			w.countText(fields[0])
		case parse:
			w.countText(fields[1]) // the statement's name comes first
		case execute:
			w.statements.Add(1)
		}
		p = p[end:]
	}
}

// countMySQL counts the statement in one write. A write is one packet, and a command has the sequence number 0.
func (w *wire) countMySQL(p []byte) {
	const query, prepare, execute = 0x03, 0x16, 0x17
	if len(p) < 5 || p[3] != 0 {
		return
	}
	switch p[4] {
	case query:
		w.statements.Add(1)
		w.countText(string(p[5:]))
	case prepare:
		w.countText(string(p[5:]))
	case execute:
		w.statements.Add(1)
	}
}

// countText counts a text if it is new. It leaves out [Entry.insert], whose text holds its values.
func (w *wire) countText(text string) {
	if strings.HasPrefix(text, "INSERT INTO entries ") {
		return
	}
	_, seen := w.seen.LoadOrStore(text, true)
	if !seen {
		w.texts.Add(1)
	}
}
