package storetest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/proxy"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
)

// Values lists errors by their class.
type Values map[dialect.Class][]error

// Add adds an error for each of the codes.
func Add[C any](v Values, newError func(C) error, codes map[dialect.Class][]C) {
	for class, list := range codes {
		for _, code := range list {
			v[class] = append(v[class], newError(code))
		}
	}
}

// Check checks the class of each error, and of the errors that all drivers share. It needs no server.
func (v Values) Check(t *testing.T, d dialect.Dialect) {
	shared := Values{
		dialect.Other:          {nil, errors.New("unknown"), sql.ErrTxDone},
		dialect.Transient:      {sql.ErrConnDone},
		dialect.OutcomeUnknown: {context.Canceled, context.DeadlineExceeded},
	}
	for _, values := range []Values{shared, v} {
		for want, list := range values {
			for _, err := range list {
				checkClass(t, d, err, want)
			}
		}
	}
}

// checkClass checks the class of an error, also when it is wrapped or joined to another.
func checkClass(tb testing.TB, d dialect.Dialect, err error, want dialect.Class) {
	tb.Helper()
	for _, e := range []error{err, fmt.Errorf("enqueue: %w", err), errors.Join(errors.New("other"), err)} {
		if got := d.Classify(e); got != want {
			tb.Errorf("%v (%#v) has the class %v, want %v", e, err, got, want)
		}
	}
}

// A Cause provokes an error. It may use the table {thing}, which has the rows with the ids
// 1 and 2, and a column n that must be positive.
type Cause func(*Fixture) error

// Causes lists causes by the class of their errors and by name.
type Causes map[dialect.Class]map[string]Cause

// LockThing locks the first row of the table that causes use.
const LockThing = `UPDATE {thing} SET n = 5 WHERE id = 1`

var causes = Causes{
	dialect.Other: {
		"Syntax":     Runs(`SELEC`),
		"Check":      Runs(`INSERT INTO {thing} (id, n) VALUES (3, 0)`),
		"RolledBack": func(f *Fixture) error { tx := f.Begin(); f.OK(tx.Rollback()); return tx.Commit() },
	},
	dialect.Duplicate: {"Duplicate": Runs(`INSERT INTO {thing} (id, n) VALUES (1, 1)`)},
	dialect.Missing:   {"NoTable": Runs(`SELECT 1 FROM {schema}.{name:absent}`), "NoColumn": Runs(`SELECT absent FROM {thing}`)},
}

// serverCauses holds the causes that need row locks and a network.
var serverCauses = Causes{
	dialect.Other: {"Password": func(f *Fixture) error {
		return f.Open(dsns.WithUser(f.DSN, "nobody"+Random(), "wrong")).PingContext(f.Context())
	}},
	dialect.Conflict: {"Deadlock": deadlock},
	dialect.Transient: {"Refused": func(f *Fixture) error {
		g, p := f.proxied()
		p.Close()
		return g.DB.PingContext(f.Context())
	}},
	dialect.OutcomeUnknown: {
		"Deadline": func(f *Fixture) error {
			ctx, expire := Deadline(f.Context())
			return f.interrupt(ctx, f.DB, expire)
		},
		"Cancelled": func(f *Fixture) error {
			ctx, cancel := context.WithCancel(f.Context())
			return f.interrupt(ctx, f.DB, cancel)
		},
		"CutInStatement": func(f *Fixture) error {
			g, p := f.proxied()
			conn, err := g.DB.Conn(f.Context()) // a pool may repeat the statement on another connection
			f.OK(err)
			defer conn.Close()
			return f.interrupt(f.Context(), conn, p.HalfClose)
		},
		"CutBeforeCommit": func(f *Fixture) error {
			g, p := f.proxied()
			tx := g.Lock(LockThing)
			p.HalfClose()
			return tx.Commit()
		},
	},
}

// CheckClasses provokes the errors that all engines have, and then the engine's own.
func (f *Fixture) CheckClasses(own Causes) {
	f.Exec(`CREATE TABLE {thing} (id int NOT NULL PRIMARY KEY, n int NOT NULL CHECK (n > 0))`)
	f.Exec(`INSERT INTO {thing} (id, n) VALUES (1, 1)`)
	f.Exec(`INSERT INTO {thing} (id, n) VALUES (2, 2)`)
	all := []Causes{causes, own}
	if f.hasRowLocks() {
		all = append(all, serverCauses)
	}
	for _, causes := range all {
		for want, byName := range causes {
			for _, name := range slices.Sorted(maps.Keys(byName)) {
				f.subtest(name, func(f *Fixture) {
					// This statement waits for any statement that the previous case left running on the server.
					f.Exec(LockThing)
					f.DB = f.Open(f.DSN) // an earlier case's failed statement may have left a transaction open
					err := byName[name](f)
					if err == nil {
						f.Fatalf("got no error, want one of the class %v", want)
					}
					checkClass(f, f.Engine.Dialect, err, want)
				})
			}
		}
	}
}

// Runs returns a cause that runs a statement, in a session with the given DSN options.
func Runs(text string, options ...string) Cause {
	return func(f *Fixture) error {
		db := f.DB
		if options != nil {
			db = f.Open(dsns.With(f.DSN, options...))
		}
		_, err := db.ExecContext(f.Context(), f.SQL(text))
		return err
	}
}

// Locked returns a cause that runs cause while another session holds [LockThing].
func Locked(cause Cause) Cause {
	return func(f *Fixture) error {
		f.Lock(LockThing)
		return cause(f)
	}
}

// Killed returns a cause that ends a session or its statement. The argument session is a query for
// the session's id, and kill is a format string that takes the id. If waiting is true, the session is
// killed while it waits for a lock. Otherwise it tries to commit after the kill.
func Killed(session, kill string, waiting bool) Cause {
	return func(f *Fixture) error {
		tx := f.Begin()
		id := f.query(tx, session)[0]
		end := func() { f.Exec(fmt.Sprintf(kill, id)) }
		if waiting {
			return f.interrupt(f.Context(), tx, end)
		}
		end()
		return tx.Commit()
	}
}

type execer interface {
	ExecContext(ctx context.Context, text string, args ...any) (sql.Result, error)
}

// interrupt calls end while a statement on db waits for a lock, and returns the statement's error.
func (f *Fixture) interrupt(ctx context.Context, db execer, end func()) error {
	f.Helper()
	holder := f.Lock(LockThing) //nolint:contextcheck // the lock must outlast ctx
	c := f.start(func() (bool, error) {
		// Without an argument, pgx would let database/sql repeat the statement.
		_, err := db.ExecContext(ctx, f.SQL(`UPDATE {thing} SET n = 6 WHERE id = {arg}`), 1)
		return true, err
	})
	f.Is("the call waits for the lock", f.waits(c, holder), true)
	end()
	return f.errorOf(c)
}

// deadlock makes two sessions lock two rows in opposite order.
func deadlock(f *Fixture) error {
	const update = `UPDATE {thing} SET n = n + 1 WHERE id = {arg}`
	a, b := f.Lock(update, 1), f.Lock(update, 2)
	cross := func(tx *sql.Tx, id int) error {
		defer tx.Rollback()
		_, err := tx.ExecContext(context.WithoutCancel(f.Context()), f.SQL(update), id)
		return err
	}
	c := f.start(func() (bool, error) { return true, cross(b, 1) })
	f.Is("the call waits for the lock", f.waits(c, a), true)
	err := cross(a, 2)
	return errors.Join(err, f.errorOf(c))
}

// ConnectDeadline is a cause that lets a deadline pass while a server does not answer a login.
func ConnectDeadline(f *Fixture) error {
	ctx, expire := Deadline(f.Context())
	addr := Listen(f, func(c net.Conn) {
		expire()
		_, _ = io.Copy(io.Discard, c)
	})
	return f.Open(dsns.WithHost(f.DSN, addr)).PingContext(ctx)
}

// proxied returns a copy of the fixture that reaches the server through a proxy.
func (f *Fixture) proxied() (*Fixture, *proxy.Proxy) {
	f.Helper()
	p, err := proxy.Listen(f.Context(), dsns.Parse(f.DSN).Host)
	f.OK(err)
	g := *f
	g.DB = f.Open(dsns.WithHost(f.DSN, p.Addr()))
	f.Cleanup(p.Close)
	return &g, p
}

// CheckCancelled cancels each write while it waits for the lane. A driver may close the connection
// while the server continues the statement, but nothing may change when the lock is released. busy,
// if set, is a query that counts the work that the server has not ended yet.
func (f *Fixture) CheckCancelled(busy string) {
	lease := f.PrepareWrites()
	published := dialect.Settlement{Published: f.Refs(Key(0) + ".ready")}
	for name, write := range map[string]func(ctx context.Context) (any, error){
		"Extend":  func(ctx context.Context) (any, error) { return f.Store.Extend(ctx, f.DB, lease, 2*time.Hour) },
		"Release": func(ctx context.Context) (any, error) { return nil, f.Store.Release(ctx, f.DB, lease) },
		"Settle":  func(ctx context.Context) (any, error) { return f.Store.Settle(ctx, f.DB, lease, time.Hour, published) },
		"Discard": func(ctx context.Context) (any, error) {
			return f.Store.Discard(ctx, f.DB, dialect.Filter{All: true}, 9)
		},
	} {
		f.subtest(name, func(f *Fixture) {
			before := f.State()
			holder := f.Lock(`UPDATE {lane} SET epoch = epoch WHERE lane = 1`)
			ctx, cancel := context.WithCancel(f.Context())
			c := f.start(func() (bool, error) { _, err := write(ctx); return true, err })
			f.Is("the call waits for the lock", f.waits(c, holder), true)
			cancel()
			f.HasClass(f.errorOf(c), dialect.OutcomeUnknown)
			f.OK(holder.Rollback())
			f.Await("the server to end the write", func() bool { return busy == "" || f.Count(busy) == 0 })
			f.Is("messages and lanes, which must not change", f.State(), before)
		})
	}
}
