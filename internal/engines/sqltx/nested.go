package sqltx

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync/atomic"

	"github.com/outbox-suite/outbox/dialect"
)

// This file notices a transaction that begins inside another one of the same pool. It knows only what the context says,
// so it misses a transaction that the user began, and a second pool for the same database.

// A scope is the call of a user's function in a transaction.
type scope struct {
	ctx      context.Context //nolint:containedctx // its end rolls the transaction back
	logger   *slog.Logger    // may be nil
	returned atomic.Bool
}

// A scopeKey finds the innermost scope of a pool, even through the scopes of other pools.
type scopeKey struct{ db *sql.DB }

// Call calls a user's function with a transaction of db, and with a context that says so until f returns.
// The logger may be nil.
func Call[Tx any](ctx context.Context, db *sql.DB, logger *slog.Logger, tx Tx, f func(context.Context, Tx) error) error {
	s := &scope{ctx: ctx, logger: logger}
	defer s.returned.Store(true)
	return f(context.WithValue(ctx, scopeKey{db}, s), tx)
}

// open reports whether the function still has its transaction.
func (s *scope) open() bool { return !s.returned.Load() && s.ctx.Err() == nil }

// A Nesting warns once that a method was called inside a transaction. The zero value is ready to use.
type Nesting struct{ warned atomic.Bool }

// Check reports whether ctx is inside an open transaction of db, and warns of that the first time.
// If logger is nil, the outer transaction's gets the warning.
func (n *Nesting) Check(ctx context.Context, db *sql.DB, method string, logger *slog.Logger) (nested bool) {
	outer, ok := ctx.Value(scopeKey{db}).(*scope)
	if !ok || !outer.open() {
		return false
	}
	warned := n.warned.Swap(true)
	if !warned {
		cmp.Or(logger, outer.logger, slog.Default()).WarnContext(ctx,
			method+" was called inside another transaction: it commits by itself, even if that one rolls back",
			"remedy", nestedRemedy+"; if you want two transactions, pass a context from outside the first",
			"stack", string(debug.Stack()))
	}
	return true
}

const nestedRemedy = "pass the outer transaction down, and write in that"

// ExplainNested names the likely cause if a method that ran inside another transaction has waited in vain.
// It returns other errors unchanged.
func ExplainNested(ctx context.Context, d dialect.Dialect, method string, err error) error {
	lockedOut := d.Capabilities().SingleWriter && d.Classify(err) == dialect.Conflict
	gaveUp := ctx.Err() != nil && errors.Is(err, ctx.Err())
	if !lockedOut && !gaveUp {
		return err
	}
	return fmt.Errorf("%w: %s was called inside another transaction, which may hold the lock or connection that it needs: %s", err, method, nestedRemedy)
}
