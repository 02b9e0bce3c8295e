package rabbitmq

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// maxHeld is the size of unstored headers and bodies at which a source stops reading from its connection.
const maxHeld = 32 << 20

// valve bounds a source's memory. The server limits only the number of unacknowledged messages,
// and the client buffers all that it can read.
type valve struct {
	held    atomic.Int64
	changed chan struct{}
}

func newValve() *valve { return &valve{changed: make(chan struct{}, 1)} }

// shut reports whether reading must wait.
func (v *valve) shut() bool { return v.held.Load() >= maxHeld }

// add changes the number of bytes held.
func (v *valve) add(n int) {
	v.held.Add(int64(n))
	select {
	case v.changed <- struct{}{}:
	default:
	}
}

// wrap returns a dial function whose connections obey the valve.
func (v *valve) wrap(dial dialFunc) dialFunc {
	return func(network, addr string) (net.Conn, error) {
		conn, err := dial(network, addr)
		if err != nil {
			return nil, err
		}
		closed := make(chan struct{})
		return &valved{conn, v, closed, sync.OnceFunc(func() { close(closed) })}, nil
	}
}

type valved struct {
	net.Conn
	valve  *valve
	closed <-chan struct{}
	close  func()
}

func (c *valved) Read(p []byte) (int, error) {
	for c.valve.shut() {
		select {
		case <-c.valve.changed:
			// The server's heartbeats could not arrive. The client sets the deadline again after the next frame.
			_ = c.SetReadDeadline(time.Time{})
		case <-c.closed:
			return 0, net.ErrClosed
		}
	}
	return c.Conn.Read(p)
}

func (c *valved) Close() error {
	c.close()
	return c.Conn.Close()
}
