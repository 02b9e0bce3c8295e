package integration_test

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/publish/rabbitmq"
	"github.com/outbox-suite/outbox/receive"
)

// The names have the same length, so that one can replace the other in a frame.
const countedQueue, lockedQueue = "count.open", "count.shut"

// A divertedConn sends the requests about one queue to a locked one, while on is set.
type divertedConn struct {
	net.Conn
	on *atomic.Bool
}

func (c divertedConn) Write(p []byte) (int, error) {
	if c.on.Load() {
		p = bytes.ReplaceAll(p, []byte(countedQueue), []byte(lockedQueue))
	}
	return c.Conn.Write(p)
}

// A countingSink keeps the number of stored messages, and whether the source knows its backlog.
type countingSink struct {
	stored atomic.Int64
	known  atomic.Bool
}

func (*countingSink) Consumer() string  { return countedQueue }
func (*countingSink) Warn(error)        {}
func (s *countingSink) Waiting(n int64) { s.known.Store(n >= 0) }

func (s *countingSink) Store(_ context.Context, deliveries []receive.Delivery) error {
	s.stored.Add(int64(len(deliveries)))
	return nil
}

func testRefusedCount(t *testing.T, b *broker) {
	owner, err := amqp.Dial(b.URL())
	must(t, err)
	defer owner.Close()
	ch, err := owner.Channel()
	must(t, err)
	_, err = ch.QueueDeclare(lockedQueue, false, false, true, false, nil)
	must(t, err)

	var refused atomic.Bool
	s := source(t, b.URL(), rabbitmq.SourceConfig{}, amqp.Config{Dial: func(network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(t.Context(), network, address)
		return divertedConn{conn, &refused}, err
	}})
	var sink countingSink
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		err := s.Receive(t.Context(), &sink)
		if t.Context().Err() == nil {
			t.Errorf("the source has ended: %v", err)
		}
	})
	await.True(t, "a count", sink.known.Load)
	refused.Store(true)
	await.True(t, "a refused count", func() bool { return !sink.known.Load() })
	must(t, b.publish("", countedQueue, amqp.Publishing{}))
	await.True(t, "the message", func() bool { return sink.stored.Load() == 1 })
	refused.Store(false)
	await.True(t, "another count", sink.known.Load)
}
