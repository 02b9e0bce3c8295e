package integration_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"testing"

	gomysql "github.com/go-sql-driver/mysql"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/level"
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
	level.Gate(t, "tests kills")
	onEach(t, func(t *testing.T, f *fixture) {
		user, dsn := f.writer("")
		db := f.Open(dsn)
		db.SetMaxOpenConns(1)
		c := f.Consumer(f.Box(db), consumer.Config{})
		var statement string
		consumer.Handle(c, storetest.Counted, func(ctx context.Context, tx *sql.Tx, _ int) error {
			_, err := tx.ExecContext(ctx, f.SQL(statement))
			return err
		})
		m := outbox.Message{ID: [16]byte{1}, Topic: "t", Type: storetest.Counted.Type, Payload: []byte("1")}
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

func TestAbandonedSessionEndsOnAFullServer(t *testing.T) {
	level.Gate(t, "tests kills")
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
	level.Gate(t, "tests kills")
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

func TestNothingIsLeftInASession(t *testing.T) {
	level.Gate(t, "tests kills")
	const state = `SELECT CONCAT_WS(' ', CONNECTION_ID(), 'locks:', RELEASE_ALL_LOCKS(), @outbox_move, @outbox_sql_mode, @outbox_collation,
		@@sql_mode, @@collation_connection, @@lock_wait_timeout, @@innodb_lock_wait_timeout, @@wait_timeout, @@time_zone)`
	onEachEmpty(t, func(t *testing.T, f *fixture) {
		f.Exec("CREATE DATABASE IF NOT EXISTS {schema}")
		db := f.openDB(f.plainConnector(f.DSN))
		db.SetMaxOpenConns(1)
		var before, after string
		f.OK(db.QueryRowContext(t.Context(), state).Scan(&before))

		box := f.Box(db)
		_, err := box.Migrate(t.Context())
		f.OK(err)
		m := outbox.Message{ID: [16]byte{1}, Topic: "t", Type: storetest.Counted.Type, Payload: []byte("1")}
		f.OK(box.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := box.Enqueue(ctx, tx, m)
			return err
		}))
		c := f.Consumer(box, consumer.Config{})
		consumer.Handle(c, storetest.Counted, func(context.Context, *sql.Tx, int) error { return nil })
		f.OK(errors.Join(c.Publish(t.Context(), []relay.Message{{Message: m}})...))
		f.OK(f.Store.Release(t.Context(), db, dialect.Lease{Owner: "me"}))

		f.OK(db.QueryRowContext(t.Context(), state).Scan(&after))
		f.Is("the session", after, before)
	})
}

func TestKillAbandonedOption(t *testing.T) {
	level.Gate(t, "tests kills")
	onEachEmpty(t, func(t *testing.T, f *fixture) {
		for value, want := range map[string]int{"true": 1, "false": 0} {
			var locks int
			f.OK(f.Box(f.Open(with(f.DSN, "kill_abandoned", value))).InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
				return tx.QueryRowContext(ctx, `SELECT RELEASE_ALL_LOCKS()`).Scan(&locks)
			}))
			f.Is("locks with kill_abandoned="+value, locks, want)
		}
	})
}
