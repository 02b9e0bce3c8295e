package outbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/outbox-suite/outbox/dialect"
)

// Audited is an operator's action as recorded in the audit log.
type Audited = dialect.Audited

// The names of an [Operator]'s actions in the audit log.
const (
	ActionRequeue    = "requeue"
	ActionEdit       = "edit"
	ActionDiscard    = "discard"
	ActionReplay     = "replay"
	ActionPurge      = "purge"
	ActionPurgeInbox = "purge inbox"
	ActionErase      = "erase"
	ActionPause      = "pause"
	ActionResume     = "resume"
	ActionPace       = "pace"
	ActionExpire     = "expire"
	// ActionSkip lets a consumer skip ahead. It counts positions, not messages.
	ActionSkip = "skip"
	// ActionReread lets a consumer read what another program has passed. It counts positions too.
	ActionReread   = "reread"
	ActionTakeOver = "take over"
	// ActionDrop drops partitions of the done table. It counts partitions, not messages.
	ActionDrop = "drop partitions"
)

// Audits reports whether the engine keeps an audit log.
func (o *Outbox) Audits() bool {
	_, ok := dialect.As[dialect.Auditor](o.store)
	return ok
}

// Audit lists up to limit actions with Pos below before, newest first. Pass 0 for the
// first page and the last Pos for the next. If the engine's Store is not a
// [dialect.Auditor], the error matches [errors.ErrUnsupported].
func (o *Outbox) Audit(ctx context.Context, before int64, limit int) ([]Audited, error) {
	if limit < 1 {
		return nil, fmt.Errorf("audit: %w", &InvalidError{Field: "limit", Reason: fmt.Sprintf("is %d: give a number above 0", limit)})
	}
	auditor, ok := dialect.As[dialect.Auditor](o.store)
	if !ok {
		return nil, fmt.Errorf("audit (%s): the engine lacks dialect.Auditor: %w", o.dialect.Name(), errors.ErrUnsupported)
	}
	list, err := auditor.Audit(ctx, o.db, cmp.Or(before, math.MaxInt64), limit)
	return list, o.wrap("audit", err)
}
