package mysql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/internal/testing/bubble"
)

// unreachable counts the attempts to connect.
type unreachable struct {
	driver.Connector
	dials atomic.Int64
}

func (u *unreachable) Connect(context.Context) (driver.Conn, error) {
	u.dials.Add(1)
	return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
}

// brokenConn is a connection that the driver has given up.
type brokenConn struct{ driverConn }

func (brokenConn) BeginTx(context.Context, driver.TxOptions) (driver.Tx, error) { return nil, nil }
func (brokenConn) IsValid() bool                                                { return false }
func (brokenConn) Close() error                                                 { return nil }

func TestKillsWhileTheServerIsDown(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dials := func(ctx context.Context) int64 {
			server := new(unreachable)
			db := sql.OpenDB(server)
			defer db.Close()
			k := &killer{db: db, connector: server, turn: make(chan struct{}, 1)}
			conn := &tagged{driverConn: brokenConn{}, killer: k, tag: "tag"}
			_, _ = conn.BeginTx(ctx, driver.TxOptions{})
			_ = conn.Close()
			time.Sleep(time.Hour)
			return server.dials.Load()
		}
		if n := dials(t.Context()); n < 2 || n > 40 {
			t.Errorf("an abandoned session causes %d attempts, want a few", n)
		}
		if n := dials(spare(t.Context())); n != 0 {
			t.Errorf("a spared session causes %d attempts, want none", n)
		}
	})
}

// lockless is a connection to a server that refuses GET_LOCK.
type lockless struct {
	product string
	asked   bool // for a lock
}

func (l *lockless) QueryContext(_ context.Context, query string, _ []driver.NamedValue) (driver.Rows, error) {
	if strings.Contains(query, "GET_LOCK") {
		l.asked = true
		return nil, errors.ErrUnsupported
	}
	return textRow(l.product), nil
}

type textRow string

func (textRow) Columns() []string { return []string{""} }
func (textRow) Close() error      { return nil }

func (r textRow) Next(row []driver.Value) error {
	row[0] = []byte(r)
	return nil
}

func TestSessionsWithoutATag(t *testing.T) {
	for product, asks := range map[string]bool{"(ProxySQL)": false, "a cluster": true} {
		conn := &lockless{product: product}
		if got := tagSession(t.Context(), conn); got != "" || conn.asked != asks {
			t.Errorf("%s: got the tag %q and GET_LOCK %t, want no tag and %t", product, got, conn.asked, asks)
		}
	}
}
