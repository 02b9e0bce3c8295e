package relay

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/relay/internal/class"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// interrupted reports whether the relay ended the call, or the call found its lane lost.
func interrupted(err error) bool {
	return errors.Is(err, errLeaseLost) || errors.Is(err, errStopped) || errors.Is(err, dialect.ErrStale)
}

// finishCall records the results of a call. If several messages of one key fail, only the first failure counts.
func (d *driver) finishCall(h *hold, c *call, errs []error) {
	if errors.Is(errs[0], dialect.ErrStale) {
		d.lose(h)
	}
	d.noteQuota(c, errs)
	d.batches.noteBatch(c, errs[0])
	w := &h.window
	early := passedEarly(c.items, errs)
	for i, it := range c.items {
		d.noteBacklogResult(it, errs[i])
		if it.Head() && errs[i] == nil {
			it.Flow.Accept(d.now, c.beganFor(it))
			w.Finish(it, window.Accepted)
			h.turn.took = d.now.Sub(c.Began)
		}
	}
	var failed []int
	for i, it := range c.items {
		if it.Head() && !early[it] && !recalled(errs[i]) {
			failed = append(failed, i)
		}
	}
	if shouldSplit(errs[0]) {
		d.batches.split(c, errs[0])
	} else {
		for _, i := range failed {
			d.fail(h, c, c.items[i], errs[i])
		}
	}
	for _, it := range c.items {
		w.Return(it)
	}
	d.crashes.callEnded(c)
	c.End(d.now)
	h.calls = without(h.calls, c)
	h.active = d.now
	d.turns.answered = d.now
	if w.Waiting == 0 {
		h.reader.keysFreed()
	}
	if !c.Flow.Class.Failing(d.now) { // otherwise let other relays find new messages first
		d.polls.soon()
	}
}

// fail sets the outcome of a message that the broker has not accepted. Only the error decides what that costs.
func (d *driver) fail(h *hold, c *call, it *window.Item, err error) {
	f := it.Flow
	unavailable := IsUnavailable(err)
	timeout := errors.Is(err, errPublishTimeout)
	delay, postponed := later(err)
	switch {
	case IsPermanent(err):
		f.Class.Answered(d.now)
		d.spendAttempt(h, it, err)
	case interrupted(err) && it.Watched: // the process lives, so take back the mark, which may have been stored
		d.park(h, it, errUnreleased, d.cfg.PollMax)
	case interrupted(err):
		h.window.Finish(it, window.Left)
	case isSplit(err): // the batch has timed out, so each of its messages gets a try of its own
		f.Fail(true)
		d.park(h, it, err, 0)
	case postponed:
		f.Class.Answered(d.now)
		d.park(h, it, err, delay)
	case d.waitsForQuota(it, err):
		it.Throttled++
	case unavailable || timeout && !f.Class.CountsTimeouts:
		f.Fail(timeout)
		outage := class.Outage{Err: err, Began: c.Began, Local: !unavailable || IsBackpressure(err)}
		if failedBefore(it) {
			outage.Age = it.Row.Age
		}
		if unavailable {
			outage.Asked = min(AskedDelay(err), 365*24*time.Hour) // cap the delay so that sums do not overflow
		}
		wait := f.RecordOutage(d.now, outage)
		d.park(h, it, err, wait)
	case timeout:
		f.Fail(true)
		d.spendAttempt(h, it, d.tooSlow(f.Class, err))
	default:
		f.Fail(false)
		f.Class.Answered(d.now)
		d.spendAttempt(h, it, err)
	}
	d.turns.noteIfFailing(h, f.Class, it.Delay)
}

// tooSlow explains a timeout that costs an attempt.
func (d *driver) tooSlow(c *class.Class, err error) error {
	what := "publish"
	if c.IsHandler() || c.Name != "" {
		what = "handler"
	}
	return fmt.Errorf("the %s took longer than its timeout, %v: %w", what, d.cfg.rules(c).Timeout, err)
}

// failedBefore reports whether a message was parked because a try of its own had failed.
func failedBefore(it *window.Item) bool {
	switch frozen.KindOf(it.Row.LastReason) {
	case frozen.NoReason, frozen.Shelved, frozen.SetAside:
		return false
	default:
		return !it.Watched
	}
}

// spendAttempt counts a failed attempt, and schedules a retry or makes the message dead.
func (d *driver) spendAttempt(h *hold, it *window.Item, err error) {
	attempt := it.Row.Attempts + 1
	rules := d.cfg.rules(it.Flow.Class)
	it.Counted = true
	it.Err = err
	switch {
	case !IsPermanent(err) && attempt < rules.MaxAttempts:
		delay := d.relay.dice.Retry(attempt, rules.RetryMin, rules.RetryMax)
		d.park(h, it, err, max(delay, min(AskedDelay(err), rules.RetryMax)))
	case d.cfg.OnDead == PassKey:
		h.window.Finish(it, window.Passed)
	default:
		h.window.Finish(it, window.Died)
	}
}

// park schedules a retry of a message. It is due by its deadline, so that it frees its key then.
func (d *driver) park(h *hold, it *window.Item, err error, delay time.Duration) {
	if !untried(err) {
		delay = max(delay, d.pacer.pacedDelay(it))
	}
	if end := deadline(it); !end.IsZero() {
		delay = max(0, min(delay, d.relay.clock.local(end).Sub(d.now)))
	}
	delay = min(delay, dialect.MaxDelay)
	it.Err = err
	it.Delay = delay
	it.Due = d.now.Add(delay)
	h.window.Finish(it, window.Failed)
}

// reportBreaker tells the observer that a circuit breaker has opened or closed.
func (r *Relay) reportBreaker(c class.Change) {
	if c.Err != nil {
		r.observe(BreakerOpened{Destination: c.Destination, Topic: c.Topic, Class: c.Class, Wait: c.Wait, Err: c.Err})
		return
	}
	r.observe(BreakerClosed{Destination: c.Destination, Topic: c.Topic, Class: c.Class})
}

// reason returns the error text to store with a message.
func reason(err error) string {
	text := strings.ToValidUTF8(strings.ReplaceAll(err.Error(), "\x00", ""), "�")
	if len(text) > dialect.MaxReason {
		text = strings.ToValidUTF8(text[:dialect.MaxReason], "")
	}
	return text
}
