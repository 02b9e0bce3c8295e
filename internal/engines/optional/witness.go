package optional

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
)

// A VerifyingRecorder is a [dialect.Verifier] that can check a [dialect.Witness] in the statement that records a message.
type VerifyingRecorder interface {
	// RecordAfter is like Verify followed by [dialect.Inbox.Record] for w's consumer. At no isolation level
	// does it lock the lane's row, or make handlers conflict. It may skip the check if the id is not new.
	// It may fail with [dialect.ErrCannotRead], and then does nothing.
	RecordAfter(ctx context.Context, tx dialect.Tx, w dialect.Witness, id string) (fresh bool, err error)
}
