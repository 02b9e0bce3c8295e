package nats_test

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/outbox-suite/outbox/internal/testing/await"
)

// An interrupter is a dialer that can hold a request that has its text.
type interrupter struct {
	text    []byte
	armed   atomic.Bool
	resumed chan struct{}
}

func (d *interrupter) Dial(network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(context.Background(), network, address)
	return interrupted{conn, d}, err
}

// during calls start, and holds the next request while f runs.
func (d *interrupter) during(tb testing.TB, start, f func()) {
	tb.Helper()
	d.resumed = make(chan struct{})
	defer close(d.resumed)
	d.armed.Store(true)
	start()
	await.True(tb, "the request", func() bool { return !d.armed.Load() })
	f()
}

type interrupted struct {
	net.Conn
	by *interrupter
}

func (c interrupted) Write(p []byte) (int, error) {
	if bytes.Contains(p, c.by.text) && c.by.armed.Swap(false) {
		<-c.by.resumed
	}
	return c.Conn.Write(p)
}
