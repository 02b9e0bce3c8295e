package inbox

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqltx"
	"github.com/outbox-suite/outbox/internal/handling/once"
)

// MaxKey is the longest key of a message, in bytes.
const MaxKey = 512

// ErrGap means that the consumer has not yet handled an earlier revision of the key. A
// [*GapError] names it.
var ErrGap = errors.New("revision is ahead of the next")

// GapError describes a message that is ahead of its key's next revision. It matches
// [ErrGap].
type GapError struct {
	// Consumer and Key are the call's arguments.
	Consumer, Key string
	// Expected is the revision that the consumer has to handle next.
	Expected int64
	// Given is the message's revision.
	Given int64
}

// Error names both revisions, without the key.
func (e *GapError) Error() string {
	return fmt.Sprintf("revision is %d and consumer %q has to handle %d of the key first: retry after that one arrives, or call "+
		"Skip if it never will", e.Given, e.Consumer, e.Expected)
}

// Is reports whether target is [ErrGap].
func (e *GapError) Is(target error) bool { return target == ErrGap }

// HandleNext is like [Inbox.Handle] for keyed messages from an outbox with
// Config.Revisions. It runs f if revision is the consumer's next for the key, starting
// at 1. A lower revision is a duplicate, even if it is a replay. A higher one yields a
// [*GapError]; f does not run and nothing changes.
//
// HandleNext stores one number per consumer and key, which [Inbox.Purge] never deletes.
// It shares no records with Handle, and the messages that f enqueues get random ids.
// If the engine's Store is not a [dialect.Reviser],
// the error matches [errors.ErrUnsupported].
func (in *Inbox) HandleNext(ctx context.Context, db *sql.DB, consumer, key string, revision int64, f func(ctx context.Context, tx *sql.Tx) error) (handled bool, err error) {
	at, reviser, err := in.revision(consumer, key, revision)
	if err != nil {
		return false, fmt.Errorf("inbox handle: %w", err)
	}
	return in.handle(ctx, db, once.Job{
		Set: func(ctx context.Context, tx dialect.Tx) (bool, error) {
			fresh, err := advance(ctx, reviser, tx, consumer, at)
			if errors.Is(err, ErrGap) {
				err = once.Refuse(fmt.Errorf("inbox handle: %w", err))
			}
			return fresh, err
		},
		IsSet: func(ctx context.Context) (bool, error) {
			last, err := reviser.Progress(ctx, db, consumer, at)
			return last >= revision, err
		},
		Kept: func(ctx context.Context, tx dialect.Tx) (bool, error) {
			// Revision 0 is never the next, so this only reads.
			last, err := reviser.Advance(ctx, tx, consumer, dialect.Revision{Key: key, KeyHash: at.KeyHash})
			return last >= revision, err
		},
		Glance: func(ctx context.Context) bool { return in.engine.GlanceProgress(ctx, db, consumer, at) },
	}, f)
}

// RecordNext is like [Inbox.Record] for a message with a key and revision; see
// [Inbox.HandleNext]. tx stays usable after a duplicate or a [*GapError]. It must be
// able to read, as a *sql.Tx and the engines' adapters can.
func (in *Inbox) RecordNext(ctx context.Context, tx outbox.Tx, consumer, key string, revision int64) (fresh bool, err error) {
	at, reviser, err := in.revision(consumer, key, revision)
	if err != nil {
		return false, fmt.Errorf("inbox record: %w", err)
	}
	fresh, err = advance(ctx, reviser, sqltx.Unwrap(tx), consumer, at)
	if gap, ok := errors.AsType[*GapError](err); ok {
		return false, fmt.Errorf("inbox record: %w", gap)
	}
	return fresh, in.wrap("inbox record", err)
}

// Progress returns the consumer's last committed revision of the key, or 0 for none.
func (in *Inbox) Progress(ctx context.Context, db *sql.DB, consumer, key string) (int64, error) {
	at, reviser, err := in.revision(consumer, key, 1)
	if err != nil {
		return 0, fmt.Errorf("inbox progress: %w", err)
	}
	last, err := reviser.Progress(ctx, db, consumer, at)
	return last, in.wrap("inbox progress", err)
}

// Skip makes revision+1 the consumer's next revision of the key, whatever it was
// before. Use it to start mid-stream, or to pass a message that will never arrive, such
// as a discarded one. It takes effect when tx commits.
func (in *Inbox) Skip(ctx context.Context, tx outbox.Tx, consumer, key string, revision int64) error {
	at, reviser, err := in.revision(consumer, key, revision)
	if err != nil {
		return fmt.Errorf("inbox skip: %w", err)
	}
	return in.wrap("inbox skip", reviser.SetProgress(ctx, sqltx.Unwrap(tx), consumer, at))
}

// advance records the revision if it is the next, and reports whether it was.
func advance(ctx context.Context, reviser dialect.Reviser, tx outbox.Tx, consumer string, at dialect.Revision) (fresh bool, err error) {
	last, err := reviser.Advance(ctx, tx, consumer, at)
	if err != nil {
		return false, err
	}
	next := last + 1
	if at.Number > next {
		return false, &GapError{Consumer: consumer, Key: at.Key, Expected: next, Given: at.Number}
	}
	return at.Number == next, nil
}

// revision checks a call's arguments.
func (in *Inbox) revision(consumer, key string, number int64) (dialect.Revision, dialect.Reviser, error) {
	at := dialect.Revision{Key: key, KeyHash: dialect.KeyHash(key), Number: number}
	reviser := in.engine.Reviser
	if reviser == nil {
		return at, nil, fmt.Errorf("%s keeps no revisions: handle the message by its id: %w", in.engine.Dialect.Name(), errors.ErrUnsupported)
	}
	if err := checkName("consumer", "name the consumer", consumer, MaxConsumer); err != nil {
		return at, nil, err
	}
	switch {
	case len(key) > MaxKey:
		return at, nil, &outbox.InvalidError{Field: "key", Reason: fmt.Sprintf("has %d bytes, the limit is %d: pass the key the message came with", len(key), MaxKey)}
	case !utf8.ValidString(key) || strings.ContainsRune(key, 0):
		return at, nil, &outbox.InvalidError{Field: "key", Reason: "is not UTF-8 without NUL: pass the key the message came with"}
	case number < 1:
		return at, nil, &outbox.InvalidError{Field: "revision", Reason: fmt.Sprintf("is %d: a message without one is handled by its id", number)}
	}
	return at, reviser, nil
}
