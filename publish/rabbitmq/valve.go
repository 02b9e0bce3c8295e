package rabbitmq

import (
	"net"
	"sync/atomic"
	"time"
)

// maxHeld is the size of unstored headers and bodies at which a source stops reading from its connection.
const maxHeld = 32 << 20

// valve bounds a source's memory. The server limits only the number of unacknowledged messages,
// and the client buffers all that it can read. So the valve counts a message before the client sees it.
type valve struct {
	held    atomic.Int64
	changed chan struct{}
	closed  chan struct{}
}

func newValve() *valve { return &valve{changed: make(chan struct{}, 1), closed: make(chan struct{})} }

// shut reports whether the next message must wait.
func (v *valve) shut() bool { return v.held.Load() >= maxHeld }

// admit waits until there is room for a message that arrives on conn, and counts its size.
func (v *valve) admit(conn net.Conn, size int64) error {
	for v.shut() {
		select {
		case <-v.changed:
			// The server's heartbeats could not arrive. The client sets the deadline again after the next frame.
			_ = conn.SetReadDeadline(time.Time{})
		case <-v.closed:
			return net.ErrClosed
		}
	}
	v.held.Add(size)
	return nil
}

// release subtracts the size of messages that are stored.
func (v *valve) release(size int) {
	v.held.Add(-int64(size))
	select {
	case v.changed <- struct{}{}:
	default:
	}
}

// close makes admit fail instead of waiting.
func (v *valve) close() { close(v.closed) }
