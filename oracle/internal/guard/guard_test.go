package guard

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/handling"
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
