package oracle_test

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net"
	"runtime"
	"sync"
	"testing"

	goora "github.com/sijms/go-ora/v2"
	"github.com/sijms/go-ora/v2/network"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/peek"
	"github.com/outbox-suite/outbox/oracle"
)

// emulate runs a transaction whose context ends during a statement, counted from 1. The break takes effect so many calls late.
func emulate(t *testing.T, open func(driver.Connector) *sql.DB, statement, late int, run func(context.Context, *sql.DB) error) outcome {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	e := &emulation{tamper: func(c net.Conn, session *network.Session) net.Conn {
		return &trigger{Conn: c, session: session, cancel: cancel, statements: statement, late: late}
	}}
	return e.run(ctx, t, open, run)
}

// A trigger is the client's socket. It ends the context while go-ora awaits an answer, and moves go-ora's break
// in front of the call that it should fail.
type trigger struct {
	net.Conn
	session    *network.Session
	cancel     func()
	statements int // those left until the context ends
	late       int // the calls left after that until the break
	armed      bool
	counting   bool
}

var breakPacket = []byte{0, 0, 0, 11, 12, 0, 0, 0, 1, 0, 3}

// runsStatement reports whether a packet begins a call that runs a statement, for the first time or again.
func runsStatement(packet []byte) bool {
	return bytes.HasPrefix(packet[10:], []byte{3, 0x5E}) || bytes.HasPrefix(packet[10:], []byte{3, 4})
}

func (t *trigger) Write(packet []byte) (int, error) {
	if bytes.Equal(packet, breakPacket) {
		return len(packet), nil
	}
	if runsStatement(packet) {
		t.statements--
		t.armed = t.statements == 0
		t.counting = t.counting || t.armed
	}
	if t.counting {
		if t.late == 0 {
			_, _ = t.Conn.Write(breakPacket) // the next write fails too
		}
		t.late--
	}
	return t.Conn.Write(packet)
}

func (t *trigger) Read(b []byte) (int, error) {
	if t.armed {
		t.armed = false
		t.cancel()
		awaitBreak(t.session)
	}
	return t.Conn.Read(b)
}

// awaitBreak waits until go-ora has sent a break. It takes go-ora's lock, because go-ora reads the flag without it.
func awaitBreak(session *network.Session) {
	mu := peek.Field[sync.Mutex](session, "mu")
	for sent := false; !sent; runtime.Gosched() {
		mu.Lock()
		sent = session.IsBreak()
		mu.Unlock()
	}
}

const change = "UPDATE t SET a = 1"

func changeTwice(ctx context.Context, tx *sql.Tx) error {
	if _, err := tx.ExecContext(ctx, change); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, change)
	return err
}

// byHand is a transaction as a producer writes it without the library.
func byHand(ctx context.Context, db *sql.DB, do func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := do(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// statementsOnly gives ctx to the statements but not to the transaction.
func statementsOnly(ctx context.Context, db *sql.DB) error {
	return byHand(context.WithoutCancel(ctx), db, func(tx *sql.Tx) error { return changeTwice(ctx, tx) })
}

// remembering is an engine that finds every record of the inbox, since the emulation has no tables.
type remembering struct {
	dialect.Dialect
	dialect.Beginner
}

func (r remembering) Bind(tables dialect.Tables) (dialect.Store, error) {
	store, err := r.Dialect.Bind(tables)
	return rememberingStore{store}, err
}

type rememberingStore struct{ dialect.Store }

func (rememberingStore) Recorded(context.Context, dialect.DB, string, string) (bool, error) {
	return true, nil
}

func (rememberingStore) RecordedAll(context.Context, *sql.Tx, string, []string) ([]bool, error) {
	return []bool{true}, nil
}

// TestCancelledTransaction cancels the context during each statement, and varies when the break arrives. A transaction
// must commit only if it reports success, and the break must not fail the next call on the pool.
func TestCancelledTransaction(t *testing.T) {
	inTx := func(ctx context.Context, db *sql.DB, do func(context.Context, *sql.Tx) error) error {
		box, err := outbox.New(db, oracle.New(), outbox.Config{})
		if err != nil {
			return err
		}
		return box.InTx(ctx, nil, do)
	}
	for name, c := range map[string]struct {
		anyPool bool
		run     func(context.Context, *sql.DB) error
	}{
		"Store": {true, func(ctx context.Context, db *sql.DB) error {
			return bound(t, usual).Withdraw(ctx, db, "me")
		}},
		"InTx": {true, func(ctx context.Context, db *sql.DB) error { return inTx(ctx, db, changeTwice) }},
		"Inbox": {true, func(ctx context.Context, db *sql.DB) error {
			engine := oracle.New()
			in, err := inbox.New(remembering{engine, engine.(dialect.Beginner)}, inbox.Config{})
			if err == nil {
				_, err = in.Handle(ctx, db, "consumer", "id", changeTwice)
			}
			return err
		}},
		"ByHand": {false, func(ctx context.Context, db *sql.DB) error {
			return byHand(ctx, db, func(tx *sql.Tx) error { return changeTwice(ctx, tx) })
		}},
		"StatementsOnly": {false, statementsOnly},
		"Prepared": {false, func(ctx context.Context, db *sql.DB) error {
			return byHand(ctx, db, func(tx *sql.Tx) error {
				stmt, err := tx.PrepareContext(ctx, change)
				if err != nil {
					return err
				}
				defer stmt.Close()
				_, first := stmt.ExecContext(ctx)
				_, second := stmt.ExecContext(ctx)
				return errors.Join(first, second)
			})
		}},
	} {
		pools := map[string]func(driver.Connector) *sql.DB{"Open": guarded}
		if c.anyPool {
			pools["Hidden"] = hidden
		}
		for pool, open := range pools {
			for statement := range 3 { // 0 means that the context is never cancelled
				for late := range 6 { // closing a statement is a call too
					t.Run(fmt.Sprintf("%s/%s/Statement%d/Late%d", name, pool, statement, late), func(t *testing.T) {
						level.LongUnless(t, statement > 0 && (name == "InTx" || name == "ByHand"))
						got := emulate(t, open, statement, late, c.run)
						if got.committed != (got.err == nil) || got.next != nil || statement == 0 && got.err != nil {
							t.Errorf("the transaction returned %v, committed = %t, and the next call on the pool returned %v; want a commit exactly on success, and no error in the next call", got.err, got.committed, got.next)
						}
					})
				}
			}
		}
	}

	// A handler may give its statements a shorter context. The break then fails the rollback
	// or the commit.
	for statement := 1; statement <= 2; statement++ {
		got := emulate(t, hidden, statement, 2, func(ctx context.Context, db *sql.DB) error {
			return inTx(context.WithoutCancel(ctx), db, func(_ context.Context, tx *sql.Tx) error { return changeTwice(ctx, tx) })
		})
		if got.err == nil || got.committed || got.next != nil {
			t.Errorf("shorter context ended in statement %d: got %+v, want an error, no commit, and no error in the next call", statement, got)
		}
	}
}

// TestTransactionOutlivesBreak checks that a caller may go on after one statement's context has ended.
func TestTransactionOutlivesBreak(t *testing.T) {
	got := emulate(t, guarded, 1, 0, func(short context.Context, db *sql.DB) error {
		return byHand(t.Context(), db, func(tx *sql.Tx) error {
			if _, err := tx.ExecContext(short, change); err == nil {
				t.Error("the first statement was not interrupted")
			}
			return changeTwice(t.Context(), tx)
		})
	})
	if got.err != nil || !got.committed || got.next != nil {
		t.Errorf("got %+v, want a commit and no error", got)
	}
}

// TestUnguardedPool shows that the emulation reproduces both faults of plain go-ora: a partial commit, and a break that
// fails the next call.
func TestUnguardedPool(t *testing.T) {
	if got := emulate(t, sql.OpenDB, 1, 2, statementsOnly); got.err == nil || !got.committed {
		t.Errorf("without the guard: got %+v, want an error and a commit of the partial transaction", got)
	}
	if got := emulate(t, sql.OpenDB, 1, 3, statementsOnly); got.next == nil {
		t.Errorf("without the guard: got %+v, want the late break to fail the next call on the pool", got)
	}
}

// TestDriverIsNoValidator fails if an update of go-ora adds driver.Validator. database/sql would then reuse a
// connection after the rollback for an ended context, even with a break pending.
func TestDriverIsNoValidator(t *testing.T) {
	if _, ok := any(new(goora.Connection)).(driver.Validator); ok {
		t.Error("go-ora's connection is a driver.Validator: review package guard and tx.go")
	}
}
