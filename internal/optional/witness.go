package optional

import (
	"context"
	"errors"

	"github.com/outbox-suite/outbox/dialect"
)

// A Witness names facts that were committed. A database that lacks one has gone back, or has given the lane to another owner.
type Witness struct {
	// Lease must be the lane's, expired or not. Verify skips it if its epoch is 0.
	Lease dialect.Lease
	// IDs must be in the inbox under Consumer. They are distinct, and there are 0 to [MaxRecorded].
	Consumer string
	IDs      []string
}

// ErrStale reports that the database lacks a fact of a [Witness]. The transaction must roll back.
var ErrStale = errors.New("the database has gone back, or the lane has another owner: its messages are read again")

// A Verifier is a store that can check a [Witness]. Its settles run the [Guard] of their context.
type Verifier interface {
	Forgetter
	// Verify returns [ErrStale] unless tx sees all facts of w.
	Verify(ctx context.Context, tx dialect.Tx, w Witness) error
}

// A VerifyingRecorder is a [Verifier] that can check a [Witness] in the statement that records a message.
type VerifyingRecorder interface {
	// RecordAfter is like Verify followed by [dialect.Inbox.Record] for w's consumer. At no isolation level
	// does it lock the lane's row, or make handlers conflict. It may skip the check if the id is not new.
	// It may fail with [dialect.ErrCannotRead], and then does nothing.
	RecordAfter(ctx context.Context, tx dialect.Tx, w Witness, id string) (fresh bool, err error)
}

// A Guard runs in a settle's transaction, once the fence has passed. If it fails, the settle changes nothing
// and returns its error. It travels in the context, so that it passes any wrapper of the store.
type Guard func(context.Context, dialect.Tx) error

type guardKey struct{}

// WithGuard returns a context for a settle that must run g.
func WithGuard(ctx context.Context, g Guard) context.Context {
	return context.WithValue(ctx, guardKey{}, g)
}

// GuardOf returns what [WithGuard] set, or nil.
func GuardOf(ctx context.Context) Guard {
	g, _ := ctx.Value(guardKey{}).(Guard)
	return g
}

// Run calls g, unless it is nil.
func (g Guard) Run(ctx context.Context, tx dialect.Tx) error {
	if g == nil {
		return nil
	}
	return g(ctx, tx)
}
