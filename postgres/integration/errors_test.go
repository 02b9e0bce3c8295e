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

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

// TestClassify provokes each kind of error on a server.
func TestClassify(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`CREATE TABLE {schema}.thing (id int PRIMARY KEY, n int CHECK (n > 0))`)
		f.Exec(`INSERT INTO {schema}.thing VALUES (1, 1), (2, 2)`)
		run := func(db *sql.DB, text string) error {
			_, err := db.ExecContext(t.Context(), f.SQL(text))
			return err
		}
		// interrupt ends ctx while a statement waits for a row.
		interrupt := func(ctx context.Context, t *testing.T, end func()) error {
			holder, pid := f.in(t).begin()
			_, err := holder.ExecContext(t.Context(), f.SQL(`UPDATE {schema}.thing SET n = 5`))
			f.OK(err)
			done := make(chan error, 1)
			go func() {
				_, err := f.DB.ExecContext(ctx, f.SQL(`UPDATE {schema}.thing SET n = 6`))
				done <- err
			}()
			f.in(t).blocked(pid, 1)
			end()
			return <-done
		}
		for name, c := range map[string]struct {
			make func(t *testing.T) error
			want dialect.Class
		}{
			"Nil":     {func(*testing.T) error { return nil }, dialect.Other},
			"Unknown": {func(*testing.T) error { return errors.New("unknown") }, dialect.Other},
			"Syntax":  {func(*testing.T) error { return run(f.DB, `SELEC`) }, dialect.Other},
			"Check":   {func(*testing.T) error { return run(f.DB, `INSERT INTO {schema}.thing VALUES (3, 0)`) }, dialect.Other},
			"Raised": {func(*testing.T) error {
				return run(f.DB, `DO $$ BEGIN RAISE 'no' USING ERRCODE = 'check_violation'; END $$`)
			}, dialect.Other},
			"NUL":       {func(*testing.T) error { return f.TryInsert(storetest.Message("a\x00b", "")) }, dialect.Other},
			"Argument":  {func(*testing.T) error { _, err := f.DB.ExecContext(t.Context(), `SELECT $1::int`, "x"); return err }, dialect.Other},
			"Duplicate": {func(*testing.T) error { return run(f.DB, `INSERT INTO {schema}.thing VALUES (1, 1)`) }, dialect.Duplicate},
			"Wrapped": {func(*testing.T) error {
				return fmt.Errorf("enqueue: %w", run(f.DB, `INSERT INTO {schema}.thing VALUES (1, 1)`))
			}, dialect.Duplicate},
			"NoTable":  {func(*testing.T) error { return run(f.DB, `SELECT FROM {schema}.nothing`) }, dialect.Missing},
			"NoColumn": {func(*testing.T) error { return run(f.DB, `SELECT nothing FROM {schema}.thing`) }, dialect.Missing},
			"NoSchema": {func(*testing.T) error { return run(f.DB, `CREATE TABLE nothing.thing ()`) }, dialect.Missing},
			"ReadOnly": {func(t *testing.T) error {
				return run(f.in(t).Open(with(f.DSN, "default_transaction_read_only", "on")), `DELETE FROM {schema}.thing`)
			}, dialect.ReadOnly},
			"LockTimeout": {func(t *testing.T) error {
				tx, _ := f.in(t).begin()
				_, err := tx.ExecContext(t.Context(), f.SQL(`UPDATE {schema}.thing SET n = 3`))
				f.OK(err)
				return run(f.in(t).Open(with(f.DSN, "lock_timeout", "20ms")), `UPDATE {schema}.thing SET n = 4`)
			}, dialect.Conflict},
			"StatementTimeout": {func(t *testing.T) error {
				return run(f.in(t).Open(with(f.DSN, "statement_timeout", "20ms")), `SELECT pg_sleep(60)`)
			}, dialect.Transient},
			"Serialization": {func(t *testing.T) error {
				tx, err := f.DB.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelRepeatableRead})
				f.OK(err)
				defer func() { _ = tx.Rollback() }()
				_, err = tx.ExecContext(t.Context(), f.SQL(`SELECT FROM {schema}.thing`))
				f.OK(err)
				f.OK(run(f.DB, `UPDATE {schema}.thing SET n = n + 1`))
				_, err = tx.ExecContext(t.Context(), f.SQL(`UPDATE {schema}.thing SET n = 9`))
				return err
			}, dialect.Conflict},
			"Deadlock": {func(t *testing.T) error {
				a, pid := f.in(t).begin()
				b, _ := f.in(t).begin()
				update := func(tx *sql.Tx, id int) error {
					_, err := tx.ExecContext(context.WithoutCancel(t.Context()), f.SQL(`UPDATE {schema}.thing SET n = n WHERE id = $1`), id)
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
				f.in(t).blocked(pid, 1)
				err := update(a, 2)
				_ = a.Rollback()
				return errors.Join(err, <-done)
			}, dialect.Conflict},
			"CommitAfterError": {func(t *testing.T) error {
				tx, _ := f.in(t).begin()
				_, _ = tx.ExecContext(t.Context(), `SELEC`)
				return tx.Commit()
			}, dialect.Conflict},
			"Killed": {func(t *testing.T) error {
				tx, pid := f.in(t).begin()
				f.Exec(`SELECT pg_terminate_backend($1::int)`, pid)
				return tx.Commit()
			}, dialect.OutcomeUnknown},
			"KilledInStatement": {func(t *testing.T) error {
				holder, pid := f.in(t).begin()
				_, err := holder.ExecContext(t.Context(), f.SQL(`UPDATE {schema}.thing SET n = 5`))
				f.OK(err)
				done := make(chan error, 1)
				go func() {
					_, err := f.DB.ExecContext(context.WithoutCancel(t.Context()), f.SQL(`UPDATE {schema}.thing SET n = 6`))
					done <- err
				}()
				f.in(t).blocked(pid, 1)
				f.Exec(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE $1::int = ANY (pg_blocking_pids(pid))`, pid)
				return <-done
			}, dialect.OutcomeUnknown},
			"Deadline": {func(t *testing.T) error {
				ctx, expire := storetest.Deadline(t.Context())
				return interrupt(ctx, t, expire)
			}, dialect.OutcomeUnknown},
			"Cancelled": {func(t *testing.T) error {
				ctx, cancel := context.WithCancel(t.Context())
				return interrupt(ctx, t, cancel)
			}, dialect.OutcomeUnknown},
			"CutInStatement": {func(t *testing.T) error {
				p := proxied(t, f.DSN)
				db := f.in(t).Open(p.dsn)
				holder, pid := f.in(t).begin()
				_, err := holder.ExecContext(t.Context(), f.SQL(`UPDATE {schema}.thing SET n = 5`))
				f.OK(err)
				done := make(chan error, 1)
				go func() {
					// Without an argument pgx would wrongly let database/sql repeat it.
					_, err := db.ExecContext(context.WithoutCancel(t.Context()), f.SQL(`UPDATE {schema}.thing SET n = $1`), 6)
					done <- err
				}()
				f.in(t).blocked(pid, 1)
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
			"ConnectDeadline": {func(t *testing.T) error {
				l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0") // never answers
				f.OK(err)
				defer func() { _ = l.Close() }()
				db := f.in(t).Open("postgres://u:p@" + l.Addr().String() + "/d?sslmode=disable")
				ctx, expire := storetest.Deadline(t.Context())
				go func() {
					if c, err := l.Accept(); err == nil {
						expire()
						_, _ = io.Copy(io.Discard, c)
						_ = c.Close()
					}
				}()
				return db.PingContext(ctx)
			}, dialect.Transient},
			"Password": {func(t *testing.T) error {
				u, err := url.Parse(f.DSN)
				f.OK(err)
				u.User = url.UserPassword("nobody-"+storetest.Random(), "wrong")
				return f.in(t).Open(u.String()).PingContext(t.Context())
			}, dialect.Other},
			"NoDatabase": {func(t *testing.T) error {
				u, err := url.Parse(f.DSN)
				f.OK(err)
				u.Path = "/nothing"
				return f.in(t).Open(u.String()).PingContext(t.Context())
			}, dialect.Other},
			"BadConn":  {func(*testing.T) error { return driver.ErrBadConn }, dialect.OutcomeUnknown},
			"ConnDone": {func(*testing.T) error { return sql.ErrConnDone }, dialect.Transient},
			"Done": {func(t *testing.T) error {
				tx, _ := f.in(t).begin()
				f.OK(tx.Rollback())
				return tx.Commit()
			}, dialect.Other},
		} {
			t.Run(name, func(t *testing.T) {
				err := c.make(t)
				if got := postgres.New().Classify(err); got != c.want {
					t.Errorf("%v (%T) is %v, want %v", err, err, got, c.want)
				}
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
		t.Fatal(err)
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
