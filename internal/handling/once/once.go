// Package once runs a transaction that marks messages as handled and applies their effect. It repeats the
// transaction after a conflict, and finds out what became of a commit that got no answer.
package once

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/sqltx"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// Tries is the default for Job.Tries.
const Tries = 5

// A Job is a transaction to run.
type Job struct {
	Engine *engine.Engine
	DB     *sql.DB
	// Tries is the most runs.
	Tries int
	// GivesUp, if set, reports whether to leave a conflict to the caller, although tries remain.
	GivesUp func() bool
	// Begin begins the transaction. The job ends it.
	Begin func(context.Context) (dialect.Tx, error)
	// Set writes the mark, and reports whether it is new. Wrap an error in [Refuse] if it is not the database's.
	Set func(context.Context, dialect.Tx) (fresh bool, err error)
	// IsSet reports whether the mark is committed.
	IsSet func(context.Context) (bool, error)
	// Effect runs if the mark is new.
	Effect func(context.Context, dialect.Tx) error
	// Kept reports whether a transaction sees the mark.
	Kept func(context.Context, dialect.Tx) (bool, error)
	// Glance is a cheaper IsSet that may miss the mark.
	Glance func(context.Context) bool
	// Intact, if set, reports whether the effect is known to have kept the mark.
	Intact func() bool

	txID int64 // of the last transaction that set the mark, if the store is an optional.Tracker
}

// Refuse marks an error that [Job.Do] must return as it is.
func Refuse(err error) error { return refusal{err} }

type refusal struct{ error }

// Do runs the job, and reports whether its effect has committed. It returns the effect's error unchanged,
// and the database's as an [*outbox.Error].
func (j *Job) Do(ctx context.Context) (handled bool, err error) {
	unknown := false // a commit of ours may have taken effect
	for try := 1; ; try++ {
		stage, fresh, err := j.attempt(ctx)
		if stage > recording {
			unknown = false // the record was not there, so no earlier commit took effect
		}
		if err == nil {
			// If an earlier commit had an unknown outcome, assume that it wrote the existing record.
			return fresh || unknown, nil
		}
		class := j.Engine.Dialect.Classify(err)
		if stage == committing && class == dialect.OutcomeUnknown {
			unknown = true
			if recorded, readErr := j.readBack(ctx); readErr == nil && recorded {
				return true, nil
			}
			// The server may still be committing. The next try's insert waits for that commit, and so reveals
			// its outcome.
		} else if class != dialect.Conflict || j.givesUp() {
			return false, j.explain(stage, unknown, err)
		}
		if try == j.Tries {
			return false, j.explain(stage, unknown, err)
		}
		if !backoff.Sleep(ctx, backoff.Shared(backoff.Ceiling(try, 10*time.Millisecond, 320*time.Millisecond))) {
			return false, j.explain(stage, unknown, err)
		}
	}
}

func (j *Job) givesUp() bool { return j.GivesUp != nil && j.GivesUp() }

// stage is how far an attempt got.
type stage int

const (
	beginning stage = iota
	recording
	handling
	committing
)

// attempt runs the transaction once.
func (j *Job) attempt(ctx context.Context) (at stage, fresh bool, err error) {
	end, err := j.Begin(ctx)
	if err != nil {
		return beginning, false, err
	}
	defer end.Rollback() //nolint:errcheck // it does nothing after a commit, and an earlier error matters more
	tx := sqltx.Unwrap(end)
	fresh, err = j.Set(sqltx.AskID(sqltx.Own(ctx), &j.txID), tx)
	if err != nil || !fresh {
		return recording, false, err
	}
	watch := sqltx.NewWatch(tx)
	defer watch.Stop()
	if err := j.Effect(ctx, tx); err != nil {
		return handling, false, err
	}
	at, err = j.commit(ctx, tx, end)
	if err != nil {
		return at, false, err
	}
	watch.Committed()
	return at, true, nil
}

// commit commits tx through end, and makes sure that the mark is part of it.
func (j *Job) commit(ctx context.Context, tx, end dialect.Tx) (stage, error) {
	kept, unsure := j.keptBeforeCommit(ctx, tx)
	if unsure == nil && !kept {
		return handling, ErrRolledBack
	}
	if unsure != nil && j.Engine.Dialect.Classify(unsure) == dialect.Conflict {
		return committing, unsure
	}
	// Other failures need not prevent the commit. For example, the effect may have left rows open.
	err := end.Commit()
	switch {
	case errors.Is(err, sql.ErrTxDone) && ctx.Err() != nil:
		// The context ended before the commit was sent, which rolled the transaction back.
		return handling, context.Cause(ctx)
	case errors.Is(err, sql.ErrTxDone):
		return handling, ErrEnded
	case unsure == nil, err != nil && !j.noTransaction(err):
		return committing, err
	}
	if j.rolledBack(ctx) {
		return handling, fmt.Errorf("the record is missing after the commit: either a failover has just lost that commit, or %w", ErrRolledBack)
	}
	return committing, err
}

// readBack asks a fresh connection whether the mark was set.
func (j *Job) readBack(ctx context.Context) (bool, error) {
	ctx, cancel := Afterwards(ctx)
	defer cancel()
	return j.IsSet(ctx)
}

// Afterwards returns a context for a few statements that must follow a failure. It ignores the end of ctx,
// because that may be the failure.
func Afterwards(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
}

// explain converts an attempt's error for the caller.
func (j *Job) explain(at stage, unknown bool, err error) error {
	if at == handling && !unknown {
		return err
	}
	if refused, ok := errors.AsType[refusal](err); ok {
		return refused.error
	}
	op := map[stage]string{beginning: "begin", recording: "record", handling: "handle", committing: "commit"}[at]
	e := &outbox.Error{Op: "inbox " + op, Engine: j.Engine.Dialect.Name(), Class: j.Engine.Dialect.Classify(err), Err: err}
	if inner, ok := errors.AsType[*outbox.Error](err); ok {
		e.Err = inner.Err
	}
	if unknown {
		// Whatever this error is, the earlier commit may have taken effect.
		e.Class = dialect.OutcomeUnknown
	}
	return e
}
