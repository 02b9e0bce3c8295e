package relay

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/relay/internal/gate"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// appendItems converts rows that were just read.
func appendItems(items []window.Item, rows []dialect.Row) []window.Item {
	now := time.Now()
	items = slices.Grow(items, len(rows))
	for i := range rows {
		items = append(items, window.Item{Row: rows[i], Read: now})
		it := &items[len(items)-1]
		if it.Parked() {
			it.Kind = window.Retry
		}
		switch {
		case it.Row.Blocked:
			it.Outcome = window.Held
		case outbox.IsErased(it.Row.Headers): // a stored row may be erased and yet ready or due
			it.Kind = window.Unsent
			it.Err = Permanent(errors.New("erased"))
		case it.Row.Headers != "{}":
			// Only another program's insert can store invalid headers, and no retry fixes them.
			if err := json.Unmarshal([]byte(it.Row.Headers), &it.Headers); err != nil {
				it.Kind = window.Unsent
				it.Headers = nil
				it.Err = Permanent(fmt.Errorf("headers are not a JSON object of strings: %w", err))
			} else if err := forOperator(it); err != nil {
				it.Kind = window.Unsent
				it.Err = err
			}
		}
	}
	return items
}

// forOperator returns an error for what a receiver has stored only for an operator.
func forOperator(it *window.Item) error {
	reason := it.Headers[frozen.ReasonHeader]
	switch row := frozen.Decode(frozen.Stored{Type: it.Row.Type, Headers: it.Headers}); {
	case row.Loss:
		return Permanent(errors.New("this is the notice of a loss: discard it: " + reason))
	case !row.Undecodable:
		return nil
	case it.Headers[frozen.OrderHeader] == frozen.Passed:
		return Permanent(errors.New("undecodable at first: " + frozen.PassedAdvice))
	case (it.Parked() || it.Row.Replay > 0) && frozen.Redecodes(it.Headers) && frozen.KindOf(it.Row.LastReason) != frozen.Requeued:
		// An operator has requeued it, or undone its discard. Receivers look for it among the retries.
		return &handling.LaterError{Err: errors.New(frozen.RequeuedPrefix + reason), Delay: time.Hour}
	default:
		return Permanent(errors.New("undecodable: " + reason))
	}
}

// message converts an item for an event.
func message(lease dialect.Lease, it *window.Item) Message { return messageUnder(it.Gate, lease, it) }

// messageUnder converts an item for the publisher. It takes the call's gate, since the driver may change the item's.
func messageUnder(g *gate.Gate, lease dialect.Lease, it *window.Item) Message {
	end := deadlineUnder(g, it)
	row := &it.Row
	headers := it.Headers
	if !end.IsZero() {
		headers = frozen.WithExpiry(headers, end)
	}
	return Message{
		Message: outbox.Message{
			ID: row.ID, Topic: row.Topic, Key: row.Key.V, EmptyKey: row.Key.Valid && row.Key.V == "",
			Type: row.Type, ContentType: row.ContentType, Payload: row.Payload, Headers: headers, Revision: row.Revision, Deadline: end,
		},
		Seq: row.Seq, Lane: lease.Lane, Epoch: lease.Epoch,
		Attempt: row.Attempts + 1, Replay: row.Replay, CreatedAt: row.CreatedAt, Age: row.Age,
	}
}

// settlement converts outcomes for the store.
func settlement(items []*window.Item, archive bool) dialect.Settlement {
	s := dialect.Settlement{Archive: archive, Published: make([]dialect.Ref, 0, len(items))}
	for _, it := range items {
		published := &s.Published
		failures := &s.Failed
		expired := &s.Expired
		if it.Parked() {
			published = &s.PublishedParked
			failures = &s.FailedParked
			expired = &s.ExpiredParked
		}
		switch it.Outcome {
		case window.Accepted:
			*published = append(*published, it.Row.Ref())
		case window.Expired:
			*expired = append(*expired, it.Row.Ref())
		case window.Shelved:
			f := dialect.Failure{Ref: it.Row.Ref(), Attempts: it.Row.Attempts, Delay: it.Delay, Blocking: it.Row.KeyHash.Valid}
			f.Reason = cmp.Or(it.Row.LastReason, frozen.ShelvedText)
			if it.Err != nil { // its batch has failed, or its tenant is noisy
				f.Reason = reason(it.Err)
			}
			*failures = append(*failures, f)
		case window.Held:
			if !it.Parked() { // a parked row after its head is already held
				s.Hold = append(s.Hold, it.Row.Ref())
			} else if it.Marked() {
				*failures = append(*failures, unmark(it))
			}
		default:
			f := dialect.Failure{
				Ref: it.Row.Ref(), Attempts: it.Row.Attempts, Dead: it.Outcome != window.Failed, Reason: reason(it.Err),
				Blocking: it.Row.KeyHash.Valid && it.Outcome != window.Passed,
			}
			if it.Counted {
				f.Attempts++
			}
			if !f.Dead {
				f.Delay = max(0, time.Until(it.Due))
			}
			*failures = append(*failures, f)
		}
	}
	return s
}

// accepted counts the items that the broker has accepted.
func accepted(items []*window.Item) (n int) {
	for _, it := range items {
		if it.Outcome == window.Accepted {
			n++
		}
	}
	return n
}
