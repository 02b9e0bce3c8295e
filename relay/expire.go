package relay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/internal/expiry"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file keeps messages from being tried after their deadline.

// The results of a call that was not made, because one of its messages expired at the last moment.
var (
	errRecalled = errors.New("call recalled")
	errExpired  = fmt.Errorf("%w: the message has expired", errRecalled)
)

// mayExpire reports whether a message can have a deadline. An operator has asked for a replay, and a revision would leave a gap.
func mayExpire(it *window.Item) bool {
	return it.Row.Replay == 0 && (it.Row.Revision == 0 || !it.Row.Key.Valid)
}

// readDeadlines takes the deadlines from the headers of messages that were just read. If there is one, it reads the database's time.
func (r *Relay) readDeadlines(ctx context.Context, items []window.Item) error {
	some := false
	for i := range items {
		it := &items[i]
		switch {
		case r.controller == nil, it.Headers[expiry.Header] == "":
		case mayExpire(it):
			it.Deadline = expiry.Parse(it.Headers[expiry.Header])
			some = some || !it.Deadline.IsZero()
		case it.Row.Replay > 0 && !expiry.Parse(it.Headers[expiry.Header]).IsZero():
			delete(it.Headers, expiry.Header) // or a consumer would drop it
		}
	}
	if !some {
		return nil
	}
	return r.syncClock(ctx)
}

// deadline returns a message's own deadline or that of its rules, whichever is earlier, by the database's clock. It is zero if there is none.
func deadline(it *window.Item) time.Time {
	if age := it.Gate.MaxAge(); age > 0 && mayExpire(it) {
		if end := it.Row.CreatedAt.Add(age); it.Deadline.IsZero() || end.Before(it.Deadline) {
			return end
		}
	}
	return it.Deadline
}

// expired reports whether a message's deadline has come.
func (d *driver) expired(it *window.Item) bool {
	end := deadline(it)
	return !end.IsZero() && d.reachedOrSetTimer(d.relay.clock.local(end))
}

// expire gives a message up, which frees its key.
func (d *driver) expire(h *hold, it *window.Item) {
	it.Deadline = deadline(it)
	if it.Parked() {
		h.unshelver.noteExpiry()
		for _, p := range it.Gate.Paces() {
			p.Expired = d.now
		}
	}
	h.window.Finish(it, window.Expired)
}

// dropExpired expires those of a call's messages whose deadline has come, and returns the rest.
func (d *driver) dropExpired(h *hold, items []*window.Item) []*window.Item {
	rest := items[:0]
	for _, it := range items {
		if d.expired(it) && it.Head() {
			d.expire(h, it)
		} else {
			rest = append(rest, it)
		}
	}
	return rest
}

// recallErrors returns the results of a call if one of its messages has expired while it waited to begin. Otherwise it returns nil.
func (r *Relay) recallErrors(messages []Message) (errs []error) {
	for i := range messages {
		if end := messages[i].Deadline; !end.IsZero() && !r.clock.now().Before(end) {
			if errs == nil {
				errs = all(len(messages), errRecalled)
			}
			errs[i] = errExpired
		}
	}
	return errs
}
