package redis_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/numbered"
	"github.com/outbox-suite/outbox/publish/redis"
)

// A shutdownConn ends at Close, even if another process has its socket open.
//
// Parallel tests start servers, and each child has all sockets open between fork and exec. After a plain
// Close, Redis would keep a stopped source's blocked read meanwhile, and give it the next entry.
type shutdownConn struct{ *net.TCPConn }

func (c shutdownConn) Close() error {
	_ = c.CloseWrite() // the server may be gone
	return c.TCPConn.Close()
}

// dial returns a shutdownConn.
func dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return shutdownConn{conn.(*net.TCPConn)}, nil
}

// An untimedConn ignores the client's timeouts, so that a slow machine fails no test.
// The network scenarios of the suites test the timeouts.
type untimedConn struct{ shutdownConn }

func (untimedConn) SetReadDeadline(time.Time) error  { return nil }
func (untimedConn) SetWriteDeadline(time.Time) error { return nil }

// dialUntimed returns an untimedConn.
func dialUntimed(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := dial(context.WithoutCancel(ctx), network, addr)
	if err != nil {
		return nil, err
	}
	return untimedConn{conn.(shutdownConn)}, nil
}

func TestStoppedSourceTakesNothing(t *testing.T) {
	t.Parallel()
	b := newBroker(t)
	dialAndCopy := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dialUntimed(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		inherited, err := conn.(untimedConn).File()
		t.Cleanup(func() { _ = inherited.Close() })
		return conn, err
	}
	source, err := redis.NewSource(&goredis.Options{Addr: b.address(), Password: password, Dialer: dialAndCopy}, redis.SourceConfig{Streams: []string{orders}})
	if err != nil {
		t.Fatal(err)
	}
	stop := newDatabase(t).run(source)
	await.True(t, "a blocked read", func() bool { return strings.Contains(b.must(t, "info", "clients"), "blocked_clients:1") })
	stop()
	b.add(t, orders, 1, 1, 0)
	if pending := b.must(t, "xpending", orders, numbered.Consumer, "-", "+", 1); pending != "[]" {
		t.Errorf("got the pending entries %s, want none", pending)
	}
}
