package relay

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay/internal/health"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// errSetAside is the reason of a message that is parked without a try.
var errSetAside = errors.New("topic is set aside")

// untried reports whether err means that the relay parked the message without calling the publisher.
func untried(err error) bool { return errors.Is(err, errSetAside) }

// interrupted reports whether the relay ended the call.
func interrupted(err error) bool { return errors.Is(err, errLeaseLost) || errors.Is(err, errStopped) }

// answered records the results of a call. If several messages of one key fail, only the first failure counts.
func (d *driver) answered(h *hold, c *call, errs []error) {
	state, w := d.relay.health, &h.window
	for i, it := range c.items {
		if errs[i] == nil && it.Head() {
			state.Accepted(d.now, state.Topic(it.Row.Topic), judged(it))
			w.Finish(it, window.Accepted)
		}
	}
	var failed []int
	for i, it := range c.items {
		if it.Head() {
			failed = append(failed, i)
		}
	}
	for _, i := range failed {
		d.fail(h, c, c.items[i], errs[i])
	}
	for _, it := range c.items {
		w.Return(it)
	}
	state.End(d.now, c.health)
	h.active = d.now
	h.ready.wanted = h.ready.wanted || h.passing && w.Waiting == 0
	if d.relay.resumed {
		d.resume()
	}
}

// fail sets the outcome of a message that the broker has not accepted.
func (d *driver) fail(h *hold, c *call, it *window.Item, err error) {
	state := d.relay.health
	t, away := state.Topic(it.Row.Topic), IsUnavailable(err)
	switch {
	case IsPermanent(err):
		state.Refused(d.now, t, judged(it))
	case interrupted(err):
		h.window.Finish(it, window.Left)
		return
	case away || errors.Is(err, errPublishTimeout):
		answer := health.Answer{Err: err, Full: IsBackpressure(err), Timeout: !away}
		if away {
			answer.Asked = min(AskedDelay(err), 365*24*time.Hour) // cap the delay so that sums do not overflow
		}
		blame, delay := state.Failed(d.now, c.health, t, judged(it), answer)
		if !blame {
			if t.Paused(d.now, true) {
				d.suspect(h)
			}
			d.park(h, it, err, delay)
			return
		}
		if away {
			err = fmt.Errorf("counted, since other messages of the topic get through: %s", reason(err))
		}
	case state.Refused(d.now, t, judged(it)), state.Refuses():
		d.suspect(h)
	}
	d.spend(h, it, err)
}

// spend counts a failed attempt, and schedules a retry or makes the message dead.
func (d *driver) spend(h *hold, it *window.Item, err error) {
	attempt := it.Row.Attempts + 1
	it.Counted, it.Err = true, err
	switch {
	case !IsPermanent(err) && attempt < d.cfg.MaxAttempts:
		delay := d.relay.dice.Retry(attempt, d.cfg.RetryMin, d.cfg.RetryMax)
		d.park(h, it, err, max(delay, min(AskedDelay(err), d.cfg.RetryMax)))
	case d.cfg.OnDead == PassKey:
		h.window.Finish(it, window.Passed)
	default:
		h.window.Finish(it, window.Died)
	}
}

// park schedules a retry of a message.
func (d *driver) park(h *hold, it *window.Item, err error, delay time.Duration) {
	it.Err, it.Delay, it.Due = err, delay, d.now.Add(delay)
	h.window.Finish(it, window.Failed)
	d.stir()
}

// pass handles a message that is not tried now: it parks the message or leaves it in its table.
func (d *driver) pass(h *hold, t *health.Topic, it *window.Item, verdict health.Verdict) {
	roll := d.relay.dice
	_, filtered := h.filtered[it.Row.Topic]
	switch {
	case verdict == health.Park && !it.Parked():
		d.park(h, it, d.setAside(t), t.Asked(d.now)+roll(d.cfg.glance()))
		return
	case !it.Parked():
		h.ready.next = d.now.Add(d.cfg.glance())
	case verdict == health.Park, filtered && h.due.more: // reads cannot skip the message, and it may keep them from reaching others
		d.park(h, it, d.setAside(t), t.Asked(d.now)+roll.Jitter(d.cfg.BreakerMax))
		return
	case filtered:
		h.due.next = d.now.Add(min(d.cfg.PollMax, d.cfg.BreakerMax))
	case h.lane.hidden[it.Row.Topic].IsZero():
		// A random delay decides which lane gets the next probe.
		wait := t.Wait(d.now, true)
		if t.ProbeDue(d.now, true) { // a probe was due, but no call was free
			wait = roll(d.cfg.BreakerMax)
		}
		h.lane.hide(it.Row.Topic, d.now.Add(min(wait, d.cfg.BreakerMax)+roll.Jitter(2*d.cfg.glance())))
	}
	h.window.Finish(it, window.Left)
}

// setAside returns the reason for parking one of the topic's messages untried.
func (d *driver) setAside(t *health.Topic) error {
	switch {
	case !t.Paused(d.now, true) || !IsUnavailable(t.Cause):
		return fmt.Errorf("%w: its publishes are slow or time out", errSetAside)
	case IsBackpressure(t.Cause):
		return Backpressure(fmt.Errorf("%w: %s", errSetAside, reason(t.Cause)))
	default:
		return Unavailable(fmt.Errorf("%w: %s", errSetAside, reason(t.Cause)))
	}
}

// report passes a change of health to the observer.
func (r *Relay) report(c health.Change) {
	if c.Err != nil {
		r.observe(BreakerOpened{Destination: c.Destination, Topic: c.Topic, Wait: c.Wait, Err: c.Err})
		return
	}
	r.resumed = true
	r.observe(BreakerClosed{Destination: c.Destination, Topic: c.Topic})
}

// resume makes the lanes read their paused messages again, after a pause has ended.
func (d *driver) resume() {
	d.relay.resumed = false
	for i := range d.relay.lanes {
		maps.DeleteFunc(d.relay.lanes[i].hidden, func(topic string, _ time.Time) bool {
			t := d.relay.health.Topic(topic)
			return !t.Slow() && t.Wait(d.now, true) == 0
		})
	}
	for _, h := range d.holds {
		h.ready.next, h.due.next, h.filtered = time.Time{}, time.Time{}, nil
	}
	d.hurry()
}

// reason returns the error text to store with a message.
func reason(err error) string {
	text := strings.ToValidUTF8(strings.ReplaceAll(err.Error(), "\x00", ""), "�")
	if len(text) > dialect.MaxReason {
		text = strings.ToValidUTF8(text[:dialect.MaxReason], "")
	}
	return text
}
