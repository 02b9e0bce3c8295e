package integration_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/mysql"
)

// session is the id of a transaction's session.
func (f *fixture) session(tx *sql.Tx) (id int64) {
	f.Helper()
	f.OK(tx.QueryRowContext(f.Context(), `SELECT CONNECTION_ID()`).Scan(&id))
	return id
}

// TestClassify provokes each kind of error on a server.
func TestClassify(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`CREATE TABLE {schema}.thing (id INT PRIMARY KEY, n INT CHECK (n > 0))`)
		f.Exec(`INSERT INTO {schema}.thing VALUES (1, 1), (2, 2)`)
		run := func(db *sql.DB, text string) error {
			_, err := db.ExecContext(t.Context(), f.SQL(text))
			return err
		}
		// waiting runs a statement that waits for a row which hold has locked.
		waiting := func(t *testing.T, ctx context.Context, db *sql.DB) chan error {
			f := f.in(t)
			f.blocked(0) // a cancelled statement may still wait on the server
			_, err := f.Begin().ExecContext(f.Context(), f.SQL(`UPDATE {schema}.thing SET n = 5 WHERE id = 1`))
			f.OK(err)
			done := make(chan error, 1)
			go func() {
				_, err := db.ExecContext(ctx, f.SQL(`UPDATE {schema}.thing SET n = 6 WHERE id = ?`), 1)
				done <- err
			}()
			f.blocked(1)
			return done
		}
		for name, c := range map[string]struct {
			make func(t *testing.T) error
			want dialect.Class
		}{
			"Nil":       {func(*testing.T) error { return nil }, dialect.Other},
			"Unknown":   {func(*testing.T) error { return errors.New("unknown") }, dialect.Other},
			"Syntax":    {func(*testing.T) error { return run(f.DB, `SELEC`) }, dialect.Other},
			"Check":     {func(*testing.T) error { return run(f.DB, `INSERT INTO {schema}.thing VALUES (3, 0)`) }, dialect.Other},
			"Duplicate": {func(*testing.T) error { return run(f.DB, `INSERT INTO {schema}.thing VALUES (1, 1)`) }, dialect.Duplicate},
			"Wrapped": {func(*testing.T) error {
				return fmt.Errorf("enqueue: %w", run(f.DB, `INSERT INTO {schema}.thing VALUES (1, 1)`))
			}, dialect.Duplicate},
			"NoTable":  {func(*testing.T) error { return run(f.DB, `SELECT 1 FROM {schema}.nothing`) }, dialect.Missing},
			"NoColumn": {func(*testing.T) error { return run(f.DB, `SELECT nothing FROM {schema}.thing`) }, dialect.Missing},
			"NoSchema": {func(*testing.T) error { return run(f.DB, `CREATE TABLE nothing.thing (id INT)`) }, dialect.Other},
			"NoIndex":  {func(*testing.T) error { return run(f.DB, `SELECT 1 FROM {schema}.thing FORCE INDEX (nothing)`) }, dialect.Missing},
			"ReadOnly": {func(t *testing.T) error {
				tx, err := f.DB.BeginTx(t.Context(), &sql.TxOptions{ReadOnly: true})
				f.OK(err)
				defer func() { _ = tx.Rollback() }()
				_, err = tx.ExecContext(f.Context(), f.SQL(`DELETE FROM {schema}.thing`))
				return err
			}, dialect.ReadOnly},
			"LockTimeout": {func(t *testing.T) error {
				db := f.in(t).Open(with(f.DSN, "innodb_lock_wait_timeout", "1"))
				// The wait is too short for a poll to be sure of seeing it.
				_, err := f.in(t).Begin().ExecContext(f.Context(), f.SQL(`UPDATE {schema}.thing SET n = 5 WHERE id = 1`))
				f.OK(err)
				return run(db, `UPDATE {schema}.thing SET n = 6 WHERE id = 1`)
			}, dialect.Conflict},
			"NoWait": {func(t *testing.T) error {
				_, err := f.in(t).Begin().ExecContext(f.Context(), f.SQL(`UPDATE {schema}.thing SET n = 5 WHERE id = 1`))
				f.OK(err)
				return run(f.DB, `SELECT id FROM {schema}.thing WHERE id = 1 FOR UPDATE NOWAIT`)
			}, dialect.Conflict},
			"StatementTimeout": {func(t *testing.T) error {
				tx, err := f.in(t).Open(f.DSN).BeginTx(f.Context(), nil)
				f.OK(err)
				// The class depends on the server.
				if _, err := tx.ExecContext(f.Context(), `SET SESSION max_statement_time = 0.05`); err != nil {
					_, err := tx.ExecContext(f.Context(), `SET SESSION max_execution_time = 50`)
					f.OK(err)
				}
				var n int
				return tx.QueryRowContext(f.Context(), `SELECT COUNT(*) FROM information_schema.columns AS a, information_schema.columns AS b, information_schema.columns AS c`).Scan(&n)
			}, dialect.Transient},
			"Interrupted": {func(t *testing.T) error {
				f := f.in(t)
				f.blocked(0)
				_, err := f.Begin().ExecContext(f.Context(), f.SQL(`UPDATE {schema}.thing SET n = 5 WHERE id = 1`))
				f.OK(err)
				tx := f.Begin()
				id := f.session(tx)
				done := make(chan error, 1)
				go func() {
					_, err := tx.ExecContext(f.Context(), f.SQL(`UPDATE {schema}.thing SET n = 6 WHERE id = 1`))
					done <- err
				}()
				f.blocked(1)
				f.Exec(fmt.Sprint(`KILL QUERY `, id))
				return <-done
			}, dialect.Transient},
			"Deadlock": {func(t *testing.T) error {
				f := f.in(t)
				a, b := f.Begin(), f.Begin()
				update := func(tx *sql.Tx, id int) error {
					_, err := tx.ExecContext(context.WithoutCancel(t.Context()), f.SQL(`UPDATE {schema}.thing SET n = n + 1 WHERE id = ?`), id)
					return err
				}
				f.OK(update(a, 1))
				f.OK(update(b, 2))
				done := make(chan error, 1)
				go func() {
					err := update(b, 1)
					_ = b.Rollback()
					done <- err
				}()
				f.blocked(1)
				err := update(a, 2)
				_ = a.Rollback()
				return errors.Join(err, <-done)
			}, dialect.Conflict},
			"Killed": {func(t *testing.T) error {
				f := f.in(t)
				tx := f.Begin()
				f.Exec(fmt.Sprint(`KILL `, f.session(tx)))
				return tx.Commit()
			}, dialect.OutcomeUnknown},
			"KilledInStatement": {func(t *testing.T) error {
				f := f.in(t)
				f.blocked(0)
				_, err := f.Begin().ExecContext(f.Context(), f.SQL(`UPDATE {schema}.thing SET n = 5 WHERE id = 1`))
				f.OK(err)
				tx := f.Begin()
				id := f.session(tx)
				done := make(chan error, 1)
				go func() {
					_, err := tx.ExecContext(f.Context(), f.SQL(`UPDATE {schema}.thing SET n = 6 WHERE id = 1`))
					done <- err
				}()
				f.blocked(1)
				f.Exec(fmt.Sprint(`KILL `, id))
				return <-done
			}, dialect.OutcomeUnknown},
			"Deadline": {func(t *testing.T) error {
				ctx, expire := storetest.Deadline(t.Context())
				done := waiting(t, ctx, f.DB)
				expire()
				return <-done
			}, dialect.OutcomeUnknown},
			"ReadTimeout": {func(t *testing.T) error {
				f := f.in(t)
				db := f.Open(with(f.DSN, "readTimeout", "50ms"))
				var conn *sql.Conn
				f.Await("a login within the timeout", func() bool {
					conn, _ = db.Conn(t.Context())
					return conn != nil
				})
				defer func() { _ = conn.Close() }()
				_, err := conn.ExecContext(t.Context(), `DO SLEEP(60)`)
				return err
			}, dialect.OutcomeUnknown},
			"Cancelled": {func(t *testing.T) error {
				ctx, cancel := context.WithCancel(t.Context())
				done := waiting(t, ctx, f.DB)
				cancel()
				return <-done
			}, dialect.OutcomeUnknown},
			"CutInStatement": {func(t *testing.T) error {
				p := proxied(t, f.DSN)
				done := waiting(t, context.WithoutCancel(t.Context()), f.in(t).Open(p.dsn))
				p.cut()
				return <-done
			}, dialect.OutcomeUnknown},
			"CutBeforeCommit": {func(t *testing.T) error {
				p := proxied(t, f.DSN)
				tx, err := f.in(t).Open(p.dsn).BeginTx(t.Context(), nil)
				f.OK(err)
				p.cut()
				return tx.Commit()
			}, dialect.OutcomeUnknown},
			"Refused": {func(t *testing.T) error {
				p := proxied(t, f.DSN)
				p.close()
				return run(f.in(t).Open(p.dsn), `SELECT 1`)
			}, dialect.Transient},
			"Password": {func(t *testing.T) error {
				u, err := url.Parse(f.DSN)
				f.OK(err)
				u.User = url.UserPassword("nobody-"+storetest.Random(), "wrong")
				return f.in(t).Open(u.String()).PingContext(t.Context())
			}, dialect.Other},
			"TooLarge": {func(t *testing.T) error {
				_, err := f.in(t).Open(with(f.DSN, "maxAllowedPacket", "1024")).ExecContext(f.Context(), `SELECT '`+string(make([]byte, 2000))+`'`)
				return err
			}, dialect.Other},
			"BadConn":  {func(*testing.T) error { return driver.ErrBadConn }, dialect.Transient},
			"ConnDone": {func(*testing.T) error { return sql.ErrConnDone }, dialect.Transient},
			"Done": {func(t *testing.T) error {
				tx := f.in(t).Begin()
				f.OK(tx.Rollback())
				return tx.Commit()
			}, dialect.Other},
		} {
			t.Run(name, func(t *testing.T) {
				err := c.make(t)
				if got := mysql.New().Classify(err); got != c.want {
					t.Errorf("%v (%T) is %v, want %v", err, err, got, c.want)
				}
			})
		}
	})
}

// TestDeadlockVictim makes a settle lose a deadlock halfway. The server rolls it back, so any
// later statement would run in a new transaction.
func TestDeadlockVictim(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.InsertRun(storetest.Key(0), 30)
		lease := f.Claim(1, "me")
		s := dialect.Settlement{
			Archive: true, Published: f.Refs(storetest.Key(0) + ".2"),
			Failed: []dialect.Failure{{Ref: f.Ref(storetest.Key(0) + ".1"), Attempts: 1, Blocking: true}},
		}
		before := f.State()
		other := f.Begin()
		// Change more rows than the settle: the server aborts the smaller transaction.
		_, err := other.ExecContext(f.Context(), f.SQL(`UPDATE {ready} SET replay = 9`))
		f.OK(err)
		done := make(chan error, 1)
		go func() {
			ok, err := f.Store.Settle(context.WithoutCancel(t.Context()), f.DB, lease, time.Hour, s)
			if ok {
				err = errors.New("settled")
			}
			done <- err
		}()
		f.blocked(1)
		_, err = other.ExecContext(f.Context(), f.SQL(`UPDATE {lane} SET served_at = UTC_TIMESTAMP(6) WHERE lane = 1`))
		f.OK(err)
		err = <-done
		f.Is("class", mysql.New().Classify(err), dialect.Conflict)
		f.OK(other.Rollback())
		f.Is("state", f.State(), before)
		f.Settle(lease, s)
	})
}

// TestCancelledChangesNothingLater cancels each write while it waits for the lane.
// The driver closes the connection and the server goes on; outside a transaction the
// statement would be applied when the lock is released.
func TestCancelledChangesNothingLater(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		lease := f.PrepareWrites()
		for name, write := range map[string]func(ctx context.Context) error{
			"Extend": func(ctx context.Context) error {
				_, err := f.Store.Extend(ctx, f.DB, lease, 2*time.Hour)
				return err
			},
			"Release": func(ctx context.Context) error { return f.Store.Release(ctx, f.DB, lease) },
			"Settle": func(ctx context.Context) error {
				_, err := f.Store.Settle(ctx, f.DB, lease, time.Hour, dialect.Settlement{Published: f.Refs(storetest.Key(0) + ".ready")})
				return err
			},
			"Discard": func(ctx context.Context) error {
				_, err := f.Store.Discard(ctx, f.DB, dialect.Filter{All: true}, 9)
				return err
			},
		} {
			t.Run(name, func(t *testing.T) {
				f := f.in(t)
				before := f.State()
				holder := f.Begin()
				_, err := holder.ExecContext(f.Context(), f.SQL(`SELECT lane FROM {lane} WHERE lane = 1 FOR UPDATE`))
				f.OK(err)
				ctx, cancel := context.WithCancel(t.Context())
				done := make(chan error, 1)
				go func() { done <- write(ctx) }()
				f.blocked(1)
				cancel()
				f.Is("class", mysql.New().Classify(<-done), dialect.OutcomeUnknown)
				f.OK(holder.Rollback())
				f.Await("no transactions left", func() bool {
					return f.Count(`SELECT COUNT(*) FROM information_schema.innodb_trx`) == 0
				})
				f.Is("state", f.State(), before)
			})
		}
	})
}

// A proxy sits between a pool and its server.
type proxy struct {
	dsn      string
	listener net.Listener
	mu       sync.Mutex
	conns    []net.Conn
}

func proxied(t *testing.T, dsn string) *proxy {
	t.Helper()
	u, err := url.Parse(dsn)
	if err != nil {
		t.Fatal("the server's DSN is not a URL")
	}
	server := u.Host
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	u.Host = listener.Addr().String()
	p := &proxy{dsn: u.String(), listener: listener}
	t.Cleanup(p.close)
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			upstream, err := new(net.Dialer).DialContext(t.Context(), "tcp", server)
			if err != nil {
				_ = client.Close()
				continue
			}
			p.mu.Lock()
			p.conns = append(p.conns, client, upstream)
			p.mu.Unlock()
			pipe := func(to, from net.Conn) {
				_, _ = io.Copy(to, from)
				_ = to.Close()
			}
			go pipe(client, upstream)
			go pipe(upstream, client)
		}
	}()
	return p
}

// cut closes the open connections.
func (p *proxy) cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		_ = c.Close()
	}
}

// close refuses new connections.
func (p *proxy) close() {
	_ = p.listener.Close()
	p.cut()
}
