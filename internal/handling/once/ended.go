package once

import (
	"context"
	"database/sql"
	"errors"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqltx"
)

// This file notices that an effect has ended its transaction. If a statement did that, most drivers go on as if
// nothing had happened, and their Commit succeeds.
//
// An effect may also leave rows open. The commit closes them, but with many drivers any other statement breaks the
// connection or hangs. So the mark is read back after the commit. Where open rows are harmless, the transaction itself is
// asked instead, because it cannot mistake a failover for a rollback.
//
// A driver's own state would not do, because it misses a rollback that a new BEGIN follows.

var (
	// ErrEnded is the result of an effect that has called Commit or Rollback.
	ErrEnded = errors.New("the handler ended the transaction: leave commit and rollback to Handle")
	// ErrRolledBack is the result of an effect that has succeeded although its mark is gone.
	ErrRolledBack = errors.New("the handler went on after its transaction was rolled back, as by ROLLBACK, a nested transaction or a deadlock, " +
		"so only its later writes can remain: leave the transaction open, return the error of every statement, and check those writes")
)

// keptBeforeCommit is like [Job.kept], but returns [errors.ErrUnsupported] if a statement could harm tx.
func (j *Job) keptBeforeCommit(ctx context.Context, tx dialect.Tx) (bool, error) {
	if j.Intact != nil && j.Intact() {
		return true, nil
	}
	if !j.interleaves() {
		return false, errors.ErrUnsupported
	}
	return j.kept(ctx, tx)
}

// interleaves reports whether a statement may follow the effect.
func (j *Job) interleaves() bool {
	if j.Engine.Tracker != nil && !j.tracked() {
		return false // only Survives is safe
	}
	return j.Engine.Interleaves(j.DB)
}

// rolledBack reports whether the mark is known to be missing after the commit.
func (j *Job) rolledBack(ctx context.Context) bool {
	ctx, cancel := Afterwards(ctx)
	defer cancel()
	if j.Glance(ctx) {
		return false
	}
	found, err := j.IsSet(ctx)
	if found || err != nil {
		return false
	}
	// A proxy may have sent that query to a replica. It sends a transaction to the primary.
	err = sqltx.Run(ctx, j.Engine.Dialect, j.DB, nil, func(ctx context.Context, tx *sql.Tx) (err error) {
		found, err = j.kept(ctx, tx)
		return err
	})
	if j.tracked() && err != nil {
		return false // after a failover, the server may not know the transaction
	}
	return !found
}

// noTransaction reports whether a commit has failed only because a statement had ended the transaction.
func (j *Job) noTransaction(err error) bool {
	tracker := j.Engine.Tracker
	return tracker != nil && tracker.NoTransaction(err)
}

// kept reports whether the mark has survived the effect.
func (j *Job) kept(ctx context.Context, tx dialect.Tx) (bool, error) {
	if j.tracked() {
		return j.Engine.Tracker.Survives(ctx, tx, j.txID)
	}
	return j.Kept(ctx, tx)
}

// Committed reports whether the last transaction that set the mark has committed, whoever ended it. It
// returns [errors.ErrUnsupported] if the engine cannot tell.
func (j *Job) Committed(ctx context.Context, db dialect.DB) (bool, error) {
	if j.tracked() {
		return j.Engine.Tracker.Committed(ctx, db, j.txID)
	}
	return false, errors.ErrUnsupported
}

// tracked reports whether the engine has named the transaction.
func (j *Job) tracked() bool { return j.Engine.Tracker != nil && j.txID != 0 }
