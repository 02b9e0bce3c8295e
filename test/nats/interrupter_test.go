package nats_test

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
)

// An interrupter is a dialer that can hold a request that has its text.
type interrupter struct {
	text          []byte
	armed         atomic.Bool
	held, resumed chan struct{}
}

func (d *interrupter) Dial(network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(context.Background(), network, address)
	return interrupted{conn, d}, err
}

// during holds the next request while f runs.
func (d *interrupter) during(f func()) {
	d.held, d.resumed = make(chan struct{}), make(chan struct{})
	defer close(d.resumed)
	d.armed.Store(true)
	<-d.held
	f()
}

type interrupted struct {
	net.Conn
	by *interrupter
}

func (c interrupted) Write(p []byte) (int, error) {
	if bytes.Contains(p, c.by.text) && c.by.armed.Swap(false) {
		close(c.by.held)
		<-c.by.resumed
	}
	return c.Conn.Write(p)
}
