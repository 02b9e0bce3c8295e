// Package enginetest holds what the engines' integration tests share. It links containers and
// SQLite, so tests beside importable code must not import it.
package enginetest

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/scenario"
	"github.com/outbox-suite/outbox/internal/testing/dsns"
	"github.com/outbox-suite/outbox/internal/testing/gate"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// Main runs the tests of an engine, or a child process of the conformance suite. It returns the
// exit status.
func Main(m *testing.M, e *storetest.Engine) int {
	conformance.Child(func(dsn string) (dialect.Dialect, *sql.DB, error) {
		db, err := e.Open(dsn)
		return e.Dialect, db, err
	})
	return optin.Main(m)
}

// EachServer runs test on every server of an engine, in subtests named after the versions.
func EachServer(t *testing.T, engine string, test func(*testing.T, *containers.Server)) {
	t.Helper()
	for _, server := range optin.Servers(t, engine) {
		t.Run(server.Version, func(t *testing.T) { test(t, server) })
	}
}

// Conformance runs the conformance suite on a server. With -short, and in the gate, it leaves out [gate.Decisions] and [gate.Receivers].
func Conformance(t *testing.T, target conformance.Target) {
	t.Helper()
	decisions := slices.Concat(gate.Decisions, gate.Receivers)
	if testing.Short() || !level.IsLong() {
		scenario.Omit(t, "tests only what a relay or a receiver decides, and SQLite has it in every gate", decisions...)
	}
	conformance.Run(t, target)
}

// Exec runs one statement on a connection of its own.
func Exec(ctx context.Context, e *storetest.Engine, dsn, statement string) error {
	db, err := e.Open(dsn)
	if err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, statement)
	return errors.Join(err, db.Close())
}

// Target returns a conformance target that reaches a server at dsn. port applies if the DSN has none.
func Target(e *storetest.Engine, server *containers.Server, dsn, port string) conformance.Target {
	u := dsns.Parse(dsn)
	through := func(address string) string { return dsns.WithHost(dsn, address) }
	target := conformance.Target{
		Dialect: e.Dialect,
		Open:    Opener(e, dsn),
		Source:  dsn,
		Network: &conformance.Network{
			Address: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port)),
			Open:    func(_ context.Context, address string) (*sql.DB, error) { return e.Open(through(address)) },
			Source:  through,
		},
	}
	if server != nil && server.CanRestart() {
		target.Stop, target.Start, target.Kill = server.Stop, server.Start, server.Kill
	}
	return target
}

// Opener returns a function that opens a pool, in the form that a conformance target takes.
func Opener(e *storetest.Engine, dsn string) func(context.Context) (*sql.DB, error) {
	return func(context.Context) (*sql.DB, error) { return e.Open(dsn) }
}

// Floors returns the same floor for all lanes of a fixture.
func Floors(floor int64) dialect.Floors {
	return dialect.Floors{Lanes: slices.Repeat([]int64{floor}, storetest.Lanes)}
}

// RunAtOnce runs a statement six times concurrently. No run may fail, even if the server allows fewer connections.
func RunAtOnce(t *testing.T, db *sql.DB, statement string) {
	t.Helper()
	if err := db.PingContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	var calls sync.WaitGroup
	for range 6 {
		calls.Go(func() {
			if _, err := db.ExecContext(t.Context(), statement); err != nil {
				t.Error(err)
			}
		})
	}
	calls.Wait()
}

// Horizon returns the fixture's horizon, and checks that it is consistent.
func Horizon(f *storetest.Fixture, floors dialect.Floors) dialect.Horizon {
	f.Helper()
	h, err := f.Store.(dialect.Sweeper).Horizon(f.Context(), f.DB, floors)
	f.OK(err)
	if h.Running > h.Begun {
		f.Errorf("got the horizon %+v, want Running <= Begun", h)
	}
	return h
}

// LanesAbove returns the lanes that a poll finds above a floor.
func LanesAbove(f *storetest.Fixture, floor int64) []int {
	f.Helper()
	lanes, err := f.Store.(dialect.Sweeper).PollAbove(f.Context(), f.DB, "me", Floors(floor), 10)
	f.OK(err)
	return storetest.LanesOf(lanes)
}

// Names checks that Inspect, through db, finds only a problem with this text beyond what it finds through the
// fixture's pool. An empty text means none.
func Names(f *storetest.Fixture, db *sql.DB, problem string) {
	f.Helper()
	usual := f.Inspect()
	found, err := f.Store.Inspect(f.Context(), db)
	f.OK(err)
	check := func(got, usual []string, want string) {
		f.Helper()
		got = slices.DeleteFunc(got, func(text string) bool { return slices.Contains(usual, text) })
		f.Says(got, want)
		f.Is("findings", got, got[:min(len(got), len(want), 1)])
	}
	check(found.Problems, usual.Problems, problem)
	check(found.Warnings, usual.Warnings, "")
}
