package pool

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

var errFull = errors.New("too many connections")

// server is a connector that accepts only a limited number of further connections.
type server struct {
	driver.Connector
	room atomic.Int64
}

func (s *server) Connect(context.Context) (driver.Conn, error) {
	if s.room.Add(-1) < 0 {
		s.room.Add(1)
		return nil, errFull
	}
	return conn{server: s}, nil
}

type conn struct {
	driver.Conn
	server *server
}

func (c conn) Close() error {
	c.server.room.Add(1)
	return nil
}

func open(t *testing.T, room int64) (*sql.DB, *server) {
	t.Helper()
	s := new(server)
	s.room.Store(room)
	db := Open(s, func(err error) bool { return errors.Is(err, errFull) })
	db.SetMaxOpenConns(20)
	db.SetMaxIdleConns(20)
	t.Cleanup(func() { _ = db.Close() })
	return db, s
}

// use makes ten calls at once, and returns the number of connections that stay open.
func use(t *testing.T, db *sql.DB) int {
	t.Helper()
	var calls sync.WaitGroup
	for range 10 {
		calls.Go(func() {
			c, err := db.Conn(t.Context())
			if err != nil {
				t.Error(err)
				return
			}
			time.Sleep(time.Second)
			_ = c.Close()
		})
	}
	calls.Wait()
	return db.Stats().OpenConnections
}

func TestCallsWaitWhileTheServerIsFull(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		db, s := open(t, 3)
		if n := use(t, db); n != 3 {
			t.Errorf("the pool has %d connections, want 3", n)
		}
		s.room.Add(100)
		time.Sleep(lowFor)
		if n := use(t, db); n != 10 {
			t.Errorf("the pool has %d connections after the server's limit was raised, want 10", n)
		}
	})
}

func TestRefusalShowsIfNoConnectionComes(t *testing.T) {
	for room := range int64(2) {
		bubble.Test(t, func(t *testing.T) {
			db, _ := open(t, room)
			if kept, err := db.Conn(t.Context()); err == nil {
				defer func() { _ = kept.Close() }()
			}
			if err := db.PingContext(t.Context()); !errors.Is(err, errFull) {
				t.Errorf("with room for %d connections, Ping returned %v, want the server's refusal", room, err)
			}
		})
	}
}
