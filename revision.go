package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqltx"
)

// revise writes the keyed messages with their revisions and returns the rest.
func (o *Outbox) revise(ctx context.Context, tx Tx, all []dialect.Message) (rest []dialect.Message, err error) {
	var keyed []dialect.Message
	var places []int // index in all of each keyed message
	for i := range all {
		if all[i].Key.Valid {
			keyed, places = append(keyed, all[i]), append(places, i)
		} else {
			rest = append(rest, all[i])
		}
	}
	if len(keyed) == 0 {
		return rest, nil
	}
	runs, wrong := runsOf(keyed)
	if wrong == nil {
		refusal, err := o.reviser.Revise(ctx, tx, keyed, runs)
		if err != nil {
			return nil, o.wrap("enqueue", err)
		}
		if refusal == nil {
			return rest, nil
		}
		wrong = refused(keyed, &runs[refusal.Run], refusal)
	}
	wrong.Index = places[wrong.Index]
	return nil, fmt.Errorf("enqueue: %w", wrong)
}

// LastRevision returns the key's last revision as seen by tx, or 0 if it has none. The
// empty string counts as a key. After an Enqueue in tx, it is the revision of the key's
// last message; earlier messages in that call have the preceding numbers. Before an
// Enqueue it may or may not lock the key, so another producer may enqueue first.
//
// It costs one round trip. The error matches [errors.ErrUnsupported] without
// Config.Revisions, and [dialect.ErrCannotRead] if tx cannot read.
func (o *Outbox) LastRevision(ctx context.Context, tx Tx, key string) (int64, error) {
	if o.reviser == nil {
		return 0, fmt.Errorf("last revision: revisions are off: set Config.Revisions: %w", errors.ErrUnsupported)
	}
	last, err := o.reviser.LastRevision(ctx, sqltx.Unwrap(tx), dialect.Revision{Key: key, KeyHash: dialect.KeyHash(key)})
	return last, o.wrap("last revision", err)
}

// runsOf groups messages by key. All producers sort the groups in the same order, which avoids deadlocks. It rejects a
// key's revisions if they are not consecutive, since no state of the database could make them right.
func runsOf(keyed []dialect.Message) ([]dialect.Run, *RevisionError) {
	byKey := make(map[string]int, len(keyed))
	var runs []dialect.Run
	for i := range keyed {
		m := &keyed[i]
		at, ok := byKey[m.Key.V]
		if !ok {
			at = len(runs)
			byKey[m.Key.V] = at
			runs = append(runs, dialect.Run{Key: m.Key.V, KeyHash: m.KeyHash.V})
		}
		run := &runs[at]
		before := int64(len(run.Messages))
		if m.Revision > 0 {
			switch {
			case run.First == 0 && m.Revision > before:
				run.First = m.Revision - before
			case run.First == 0: // the revision is so low that the run would start below 1
				return nil, &RevisionError{Index: i, Key: run.Key, Given: m.Revision}
			case m.Revision != run.First+before:
				return nil, &RevisionError{Index: i, Key: run.Key, Expected: run.First + before, Given: m.Revision}
			}
		}
		run.Messages = append(run.Messages, i)
	}
	slices.SortFunc(runs, func(a, b dialect.Run) int {
		return cmp.Or(cmp.Compare(a.KeyHash, b.KeyHash), cmp.Compare(a.Key, b.Key))
	})
	return runs, nil
}

// refused converts a refusal into an error that names the run's first message with an explicit revision.
func refused(keyed []dialect.Message, run *dialect.Run, refusal *dialect.Refusal) *RevisionError {
	e := &RevisionError{Key: run.Key, Given: run.First}
	for n, i := range run.Messages {
		if given := keyed[i].Revision; given > 0 {
			e.Index, e.Given = i, given
			if refusal.Last.Valid {
				e.Expected = refusal.Last.V + 1 + int64(n)
			}
			break
		}
	}
	return e
}
