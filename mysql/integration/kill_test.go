package integration_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"strings"
	"testing"

	gomysql "github.com/go-sql-driver/mysql"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/relay"
)

// plainConnector returns the driver's connector, without the DSN's options.
func (f *fixture) plainConnector(dsn string) driver.Connector {
	f.Helper()
	u, config := dsns.Parse(dsn), gomysql.NewConfig()
	config.User, config.Addr, config.DBName = u.User.Username(), address(dsn), f.Tables.Schema
	config.Passwd, _ = u.User.Password()
	config.Logger = &gomysql.NopLogger{}
	connector, err := gomysql.NewConnector(config)
	f.OK(err)
	return connector
}

func (f *fixture) openDB(c driver.Connector) *sql.DB {
	db := sql.OpenDB(c)
	f.Cleanup(func() { _ = db.Close() })
	return db
}

// rewriting is a connector whose connections are no pointers, hide some of the driver's methods, and rewrite queries.
type rewriting struct {
	driver.Connector
	rewrite func(string) string
}

type basicConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
}

type rewritingConn struct {
	basicConn
	rewrite func(string) string
}

func (r rewriting) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := r.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return rewritingConn{conn.(basicConn), r.rewrite}, nil
}

func (c rewritingConn) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	return c.basicConn.QueryContext(ctx, c.rewrite(query), args)
}

// writer returns a user that may only read and write. Its DSN lets no timeout end a wait.
func (f *fixture) writer(limits string) (user, dsn string) {
	user, dsn = f.newUser(limits)
	f.Exec("GRANT SELECT, INSERT, UPDATE, DELETE ON " + quote(f.Tables.Schema) + ".* TO " + user)
	return user, dsn + "?lock_wait_timeout=3600&innodb_lock_wait_timeout=3600&readTimeout=1h"
}

// abandon cancels a call once a session of the user meets the condition, and waits until none does.
func (f *fixture) abandon(user, condition string, call func(context.Context) error) {
	f.Helper()
	sessions := func() int64 {
		return f.Count(`SELECT COUNT(*) FROM information_schema.processlist WHERE user = ? AND `+condition, user)
	}
	ctx, cancel := context.WithCancel(f.Context())
	defer cancel()
	result := make(chan error, 1)
	go func() { result <- call(ctx) }()
	f.Await("the statement to start", func() bool { return sessions() > 0 })
	cancel()
	f.Is("the call failed", <-result != nil, true)
	f.Await("the session to end", func() bool { return sessions() == 0 })
}

// lockTables blocks all use of the messages until its result is closed.
func (f *fixture) lockTables() io.Closer {
	db := f.openDB(f.plainConnector(f.DSN)) // without timeouts for an idle session
	f.ExecIn(db, `LOCK TABLES {ready} WRITE, {lane} WRITE, {inbox} WRITE`)
	return db
}

const awaitsTable = `state LIKE '%metadata lock'`

func TestAbandonedSessionsEnd(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		for name, open := range map[string]func(string) *sql.DB{
			"Open":    f.Open,
			"Plain":   func(dsn string) *sql.DB { return f.openDB(f.plainConnector(dsn)) },
			"Wrapped": func(dsn string) *sql.DB { return f.openDB(rewriting{f.plainConnector(dsn), strings.Clone}) },
		} {
			t.Run(name, func(t *testing.T) {
				f := f.in(t)
				user, dsn := f.writer("")
				db := open(dsn)
				defer db.Close()
				db.SetMaxOpenConns(1)
				c := f.Consumer(f.Box(db), consumer.Config{})
				var statement string
				consumer.Handle(c, storetest.Counted, func(ctx context.Context, tx *sql.Tx, _ int) error {
					_, err := tx.ExecContext(ctx, f.SQL(statement))
					return err
				})
				m := outbox.Message{ID: [16]byte{name[0]}, Topic: "t", Type: storetest.Counted.Type, Payload: []byte("1")}
				handle := func(ctx context.Context) error { return errors.Join(c.Publish(ctx, []relay.Message{{Message: m}})...) }

				tables := f.lockTables()
				f.abandon(user, awaitsTable, handle)
				f.abandon(user, awaitsTable, func(ctx context.Context) error {
					_, err := c.Outbox().Stats(ctx)
					return err
				})
				f.abandon(user, awaitsTable, func(ctx context.Context) error {
					return f.Store.Release(ctx, db, dialect.Lease{Owner: "me"})
				})
				f.OK(tables.Close())

				statement = `SELECT BENCHMARK(2000000000, SHA2('long', 512))`
				f.abandon(user, `info LIKE 'SELECT BENCHMARK%'`, handle)

				statement = `UPDATE {lane} SET epoch = 77`
				rows := f.Lock(statement)
				f.abandon(user, `info LIKE '%epoch = 77'`, handle)
				f.OK(rows.Commit()) // its session was left alone
				f.OK(handle(t.Context()))
			})
		}
	})
}

func TestAbandonedSessionEndsOnAFullServer(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		user, dsn := f.writer("WITH MAX_USER_CONNECTIONS 2")
		db := f.Open(dsn)
		held, err := db.Conn(t.Context())
		f.OK(err)
		f.OK(db.PingContext(t.Context()))
		f.OK(held.Close())
		defer f.lockTables().Close()
		f.abandon(user, awaitsTable, func(ctx context.Context) error {
			_, err := db.ExecContext(ctx, f.SQL(`DELETE FROM {ready}`))
			return err
		})
	})
}

// A proxy resets a session before it gives it to another client. The session keeps its id, and loses its locks.
func TestSessionOfAnotherClientStays(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		const update = `UPDATE {lane} SET epoch = 77`
		user, dsn := f.writer("")
		conn, err := f.Open(dsn).Conn(t.Context())
		f.OK(err)
		f.ExecIn(conn, `DO RELEASE_ALL_LOCKS()`)
		rows := f.Lock(`UPDATE {lane} SET epoch = 1`)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _, _ = conn.ExecContext(ctx, f.SQL(update)) }()
		f.Await("the update to start", func() bool {
			return f.Count(`SELECT COUNT(*) FROM information_schema.processlist WHERE user = ? AND info LIKE '%= 77'`, user) > 0
		})
		cancel()
		f.OK(conn.Close())
		f.OK(rows.Rollback())
		f.Await("the update to finish", func() bool { return f.Count(`SELECT MIN(epoch) FROM {lane}`) == 77 })
	})
}

func TestSessionIsTaggedOnce(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		for name, c := range map[string]struct {
			server  *strings.Replacer
			queries int
		}{
			"directly":        {strings.NewReplacer(), 2},
			"without locks":   {strings.NewReplacer("GET_LOCK", "NO_SUCH_FUNCTION"), 2},
			"behind ProxySQL": {strings.NewReplacer("@@version_comment", "'(ProxySQL)'"), 1},
		} {
			queries := 0
			box := f.Box(f.openDB(rewriting{f.plainConnector(f.DSN), func(query string) string {
				queries++
				return c.server.Replace(query)
			}}))
			for range 5 {
				f.OK(box.InTx(t.Context(), nil, func(context.Context, *sql.Tx) error { return nil }))
			}
			f.Is("queries "+name, queries, c.queries)
		}
	})
}
