package guard

import (
	"context"
	"database/sql/driver"
	"net"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

// deadlines is a socket that remembers its read deadline.
type deadlines struct {
	net.Conn
	last time.Time
}

func (d *deadlines) SetReadDeadline(t time.Time) error {
	d.last = t
	return nil
}

type idle struct{ Conn }

func (idle) ResetSession(context.Context) error { return nil }

func TestReadDeadlineFitsTheHandler(t *testing.T) {
	socket := new(deadlines)
	c := &guardedConn{Conn: idle{}, socket: &connection{Conn: socket}}
	long, cancel := context.WithTimeout(t.Context(), 10*time.Hour)
	defer cancel()
	for _, ctx := range []context.Context{handling.WithTimeout(long), long} {
		asked := time.Now().Add(time.Hour)
		if c.ResetSession(ctx) != nil || c.socket.SetReadDeadline(asked) != nil {
			t.Fatal("the connection has failed")
		}
		if later, want := socket.last.Sub(asked), handling.Timeout(ctx) > 0; (later > 8*time.Hour) != want {
			t.Errorf("in a handler: %v; the deadline was moved by %v", want, later)
		}
	}
}

// A slow connection answers after an hour. Like go-ora, it allows 30 seconds for that, whatever the context.
type slow struct {
	Conn
	socket *connection
	server net.Conn
}

func (s slow) ExecContext(context.Context, string, []driver.NamedValue) (driver.Result, error) {
	defer time.AfterFunc(time.Hour, func() { _, _ = s.server.Write([]byte{1}) }).Stop()
	_ = s.socket.SetReadDeadline(time.Now().Add(30 * time.Second))
	_, err := s.socket.Read(make([]byte, 1))
	return nil, err
}

func TestOnlyItsContextEndsDDL(t *testing.T) {
	const ddl, limit = "ALTER TABLE t ADD a NUMBER", 30 * time.Second
	bubble.Test(t, func(t *testing.T) {
		for _, test := range []struct {
			statement     string
			timeout, want time.Duration
		}{
			{ddl, 2 * time.Hour, time.Hour},
			{"-- Why.\ncreate index i ON t (a)", 2 * time.Hour, time.Hour},
			{ddl, time.Minute, time.Minute + limit},
			{"UPDATE t SET a = 1", 2 * time.Hour, limit},
			{"ALTER SESSION DISABLE PARALLEL DML", 2 * time.Hour, limit},
		} {
			client, server := net.Pipe()
			socket := &connection{Conn: client}
			c := &guardedConn{Conn: slow{socket: socket, server: server}, socket: socket, retire: func(error) bool { return false }}
			if _, err := c.ExecContext(t.Context(), ddl, nil); err != nil { // it must not affect the next statement
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), test.timeout)
			began := time.Now()
			_, err := c.ExecContext(ctx, test.statement, nil)
			cancel()
			if took := time.Since(began); took != test.want || (err == nil) != (took == time.Hour) {
				t.Errorf("%q: got %v after %v, want an end after %v", test.statement, err, took, test.want)
			}
		}
	})
}
