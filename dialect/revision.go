package dialect

import (
	"context"
	"database/sql"
)

// Reviser is an optional interface of a Store that counts each key's messages, for both
// producers and consumers. A key is identified by its hash and exact bytes. Each
// counter is a row updated in the caller's transaction, so writers take turns and a
// rollback undoes the count.
type Reviser interface {
	// Revise inserts messages like [Producer.Insert], giving each its key's next revision.
	// Every message has a key, has no delay and belongs to one run. Revise locks the keys'
	// rows in the order of runs, before any message gets a seq.
	//
	// If a run's First is not the next revision, Revise writes nothing and returns a
	// Refusal. The transaction stays usable.
	Revise(ctx context.Context, tx Tx, messages []Message, runs []Run) (*Refusal, error)
	// LastRevision returns the key's last revision, including tx's own messages, or 0 for
	// none. It ignores at.Number and may lock the key's row. It returns [ErrCannotRead] if
	// tx cannot read.
	LastRevision(ctx context.Context, tx Tx, at Revision) (last int64, err error)
	// Advance sets the consumer's progress on the key to at.Number if that is the next
	// revision. It returns the previous progress, or 0 for none. It waits for any open
	// transaction that advanced the same consumer and key. tx stays usable in every case.
	Advance(ctx context.Context, tx Tx, consumer string, at Revision) (last int64, err error)
	// Progress returns the consumer's last committed revision of the key, or 0 for none.
	// It ignores at.Number.
	Progress(ctx context.Context, db DB, consumer string, at Revision) (last int64, err error)
	// SetProgress sets the last handled revision unconditionally.
	SetProgress(ctx context.Context, tx Tx, consumer string, at Revision) error
}

// Run lists the messages of one key in a call of Revise, in order.
type Run struct {
	Key     string
	KeyHash int64
	// First is the revision the first message must get. Zero accepts any.
	First int64
	// Messages holds their indexes in the call.
	Messages []int
}

// Behind returns, for each of n messages, the number of later messages in the same run.
func Behind(n int, runs []Run) []int64 {
	behind := make([]int64, n)
	for i := range runs {
		for nth, m := range runs[i].Messages {
			behind[m] = int64(len(runs[i].Messages) - 1 - nth)
		}
	}
	return behind
}

// Refusal is a run whose First is not the next revision of its key.
type Refusal struct {
	// Run is the index of the run.
	Run int
	// Last is the key's last revision, or 0 for none. It is not valid if the transaction
	// cannot read. An engine that must read may reject such a transaction.
	Last sql.Null[int64]
}

// Revision is a place in the order of a key.
type Revision struct {
	Key     string
	KeyHash int64
	Number  int64
}
