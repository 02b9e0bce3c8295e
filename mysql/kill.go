package mysql

import (
	"context"
	"crypto/rand"
	"database/sql"
	"database/sql/driver"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// This file ends abandoned sessions. When a context ends or a read times out, the driver only closes its socket. The
// server goes on with the statement and keeps its locks, while the pool opens another session. The server's timeouts
// do not end a long write.
//
// Only pools from Open do this. It takes a lock in each session, and some proxies never share such a session again.

// A tag is the random name of a user-level lock that one session holds for life. A session's id would not do: after a
// restart, after a failover or behind a proxy, it may belong to someone else. An empty tag means that there is no lock.
type tag string

const (
	// killWait is how long a caller, whose own time is up, waits for the end of its session.
	killWait = 250 * time.Millisecond
	// killTimeout bounds the attempts, which go on in the background.
	killTimeout = time.Minute
)

// tagSession gives a session a tag, if it can. Some clusters refuse user-level locks.
func tagSession(ctx context.Context, conn driver.QueryerContext) tag {
	// ProxySQL answers exactly this text itself. It ends abandoned sessions, and would never again share one with a lock.
	product, err := firstRow(ctx, conn, "select @@version_comment limit 1")
	if err != nil || product[0] == "(ProxySQL)" {
		return ""
	}
	name := "outbox_session_" + rand.Text()
	if _, err := firstRow(ctx, conn, "SELECT GET_LOCK('"+name+"', 0)"); err != nil {
		return ""
	}
	return tag(name)
}

// A killer ends the abandoned sessions of a pool.
type killer struct {
	db *sql.DB
	// connector opens a connection beside the pool, whose own connections may all be blocked.
	connector driver.Connector
	turn      chan struct{} // admits one such connection at a time
}

// kill ends the session that has the tag. The session's connection must be out of use for good.
func (k *killer) kill(t tag) {
	if t == "" {
		return
	}
	ctx, done := context.WithTimeout(context.Background(), killTimeout)
	go func() {
		defer done()
		// One statement finds the session and ends it, so both happen on the same server.
		k.send(ctx, "KILL IS_USED_LOCK('"+string(t)+"')")
	}()
	backoff.Sleep(ctx, killWait)
}

// send repeats a statement until the server answers it, the pool is closed or ctx ends.
func (k *killer) send(ctx context.Context, statement string) {
	err := k.sendBeside(ctx, statement)
	if err == nil || hasNumber(err, 1094) { // ER_NO_SUCH_THREAD
		return
	}
	for try := 1; ctx.Err() == nil; try++ {
		_, err := k.db.ExecContext(ctx, statement)
		class := engine{}.Classify(err)
		if class != dialect.Transient && class != dialect.OutcomeUnknown {
			return
		}
		backoff.Sleep(ctx, backoff.Shared(backoff.Ceiling(try, time.Second, killTimeout/4)))
	}
}

// sendBeside runs a statement on a new connection.
func (k *killer) sendBeside(ctx context.Context, statement string) error {
	select {
	case k.turn <- struct{}{}:
		defer func() { <-k.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	db := sql.OpenDB(k.connector)
	defer func() { _ = db.Close() }()
	_, err := db.ExecContext(ctx, statement)
	return err
}

// openKilling returns a pool of c's connections that ends its abandoned sessions. It sends KILL through beside.
func openKilling(c, beside driver.Connector) *sql.DB {
	k := &killer{connector: beside, turn: make(chan struct{}, 1)}
	k.db = openRetiring(killing{c, k})
	return k.db
}

// killing is a connector whose connections end their sessions if they are abandoned.
type killing struct {
	driver.Connector
	killer *killer
}

// Connect implements [driver.Connector].
func (k killing) Connect(ctx context.Context) (driver.Conn, error) {
	inner, err := k.Connector.Connect(ctx)
	conn, ok := inner.(driverConn)
	if err != nil || !ok {
		return inner, err
	}
	t := tagSession(ctx, conn)
	if ctx.Err() != nil {
		_ = conn.Close()
		return nil, ctx.Err()
	}
	return &tagged{driverConn: conn, killer: k.killer, tag: t}, nil
}

// A tagged connection ends its own session.
type tagged struct {
	driverConn
	killer *killer
	tag    tag
	spared bool // its current user's statements may finish
}

type spareKey struct{}

// spare returns a context that begins a transaction whose statements the server may finish after they are abandoned.
func spare(ctx context.Context) context.Context { return context.WithValue(ctx, spareKey{}, true) }

// BeginTx implements [driver.ConnBeginTx].
func (c *tagged) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	c.spared = ctx.Value(spareKey{}) != nil
	return c.driverConn.BeginTx(ctx, opts)
}

// ResetSession implements [driver.SessionResetter].
func (c *tagged) ResetSession(ctx context.Context) error {
	c.spared = false
	return c.driverConn.ResetSession(ctx)
}

// Close implements [driver.Conn]. The pool opens no replacement until it returns.
func (c *tagged) Close() error {
	abandoned := !c.IsValid()
	err := c.driverConn.Close()
	if abandoned && !c.spared {
		c.killer.kill(c.tag)
	}
	return err
}
