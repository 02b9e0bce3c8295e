package sqltx

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
)

// MatchContext makes a transaction's error match ctx's as well, if ctx has ended and that can be the cause.
// It returns other errors unchanged, such as a violated constraint or a user's own.
//
// Classify err first. Engines take a context's error for an unknown outcome.
func MatchContext(ctx context.Context, d dialect.Dialect, err error) error {
	if err == nil || ctx.Err() == nil || errors.Is(err, ctx.Err()) {
		return err
	}
	if errors.Is(err, context.Cause(ctx)) || interrupted(d, err) {
		return fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return err
}

// interrupted reports whether err is one of the ways in which package sql and drivers report the end of a context.
func interrupted(d dialect.Dialect, err error) bool {
	switch d.Classify(err) {
	case dialect.OutcomeUnknown, dialect.Transient: // a canceled statement, or a closed connection
		return true
	case dialect.Conflict: // a wait or a retry that was given up
		return true
	default:
		// A rollback closes the transaction's prepared statements. Package sql does not export their error.
		return errors.Is(err, sql.ErrTxDone) || strings.Contains(err.Error(), "sql: statement is closed")
	}
}
