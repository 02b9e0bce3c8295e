package health

import "time"

const (
	// strikesOut is the number of strikes at which a message's failures begin to cost attempts. A message
	// gets a strike if it fails again although its topic's score has risen meanwhile.
	strikesOut = 3
	// recovery is subtracted from a topic's score when the topic accepts a message that failed earlier.
	recovery = 4
	// mostFailures is the maximum number of messages whose failures are remembered.
	mostFailures = 50_000
	// Each wideOutage paused topics of a destination lengthen the longest pause, so that its total
	// rate of probes is bounded.
	wideOutage = 32
)

// failure is the history of a message whose publishes failed as unavailable or timed out.
type failure struct {
	topic           *Topic
	first, last     time.Time
	accepted, score int64 // the topic's counts at the last failure
	// The fields count all failures, those after the topic had accepted another message, and the strikes.
	count, passed, strikes int
	slow                   bool // the last failed call was slow
}

// Suspect reports whether a message may be the cause of its failures. It gets a call of its own, so
// that no others fail with it.
func (h *Health) Suspect(id [16]byte) bool { return h.failures[id].passed > 0 }

// Hangs reports whether a message's last failure took long.
func (h *Health) Hangs(id [16]byte) bool { return h.failures[id].slow }

// Accepted notes that the destination has accepted a message.
func (h *Health) Accepted(now time.Time, t *Topic, m Message) {
	t.accepted, t.succeeded, h.refusals = t.accepted+1, now, 0
	if !m.Parked {
		t.score++
	} else if _, failed := h.failures[m.ID]; failed {
		t.score -= recovery
		delete(h.failures, m.ID)
	}
	h.answered(now, t)
}

// Refused records an error that always costs an attempt. It reports whether the topic has accepted
// nothing lately, in which case the relay may be at fault and not the message.
func (h *Health) Refused(now time.Time, t *Topic, m Message) bool {
	if !m.Parked {
		h.refusals++
	}
	h.answered(now, t)
	return now.Sub(t.succeeded) >= h.cfg.Most
}

// Refuses reports whether many new messages in a row were refused, as with wrong credentials.
func (h *Health) Refuses() bool { return h.refusals >= 32 }

// answered ends a topic's pause after the broker has answered. A pause that the broker asked for
// stays, since this answer may belong to an earlier call.
func (h *Health) answered(now time.Time, t *Topic) {
	d := t.destination
	if now.Before(t.asked) || now.Before(d.asked) {
		return
	}
	h.answers++
	h.failing, t.answered, d.answered = time.Time{}, h.answers, h.answers
	if t.parked.pauses > 0 {
		h.resume(t)
	}
	for _, other := range d.paused { // the outage may be over for them too
		other.ready.until, other.parked.until = now, now
	}
	if d.paused = nil; d.reported {
		d.reported = false
		h.cfg.Report(Change{Destination: d.name})
	}
}

func (h *Health) resume(t *Topic) {
	t.ready, t.parked = gate{probing: t.ready.probing}, gate{probing: t.parked.probing}
	if t.reported {
		t.reported = false
		h.cfg.Report(Change{Topic: t.name})
	}
}

// Answer describes a failed publish that may be due to an outage.
type Answer struct {
	Err error
	// Full reports backpressure, which is never the message's fault. Timeout reports that the
	// call ran out of time. Neither shows that the destination is down.
	Full, Timeout bool
	// Asked is the pause that the broker asks for.
	Asked time.Duration
}

// Failed records a failure. It reports whether the message is to blame, and if not, how long to park it. The topic's
// pause is not added to that delay, because another relay or the next run may be able to publish the message.
func (h *Health) Failed(now time.Time, c *Call, t *Topic, m Message, a Answer) (blame bool, delay time.Duration) {
	f, known := h.failures[m.ID]
	strike, passed := known && t.score > f.score, known && t.accepted > f.accepted
	if c.timedOut, c.mixed = a.Timeout, c.mixed || t != c.topic; !known {
		f = failure{topic: t, first: now}
	} else if passed {
		f.passed++
	}
	if f.count++; strike {
		f.strikes++
	}
	f.last, f.accepted, f.score, f.slow = now, t.accepted, t.score, c.long(now)
	t.failed, t.asks = now, a.Asked > 0
	if known || len(h.failures) < mostFailures {
		h.failures[m.ID] = f
	}
	blame = strike && f.strikes >= strikesOut && !a.Full && a.Asked == 0 && t.ready.pauses == 0
	if a.Asked > 0 || c.probe != nil || !strike && t.answered <= c.answers {
		h.pause(now, c, t, m.Parked, a)
	}
	if passed || t.parked.pauses == 0 {
		delay = h.cfg.Dice.Pause(f.count, h.cfg.Least, h.cfg.Most)
	}
	return blame, t.Asked(now) + delay
}

// pause begins a topic's pause, or lengthens it after a failed probe. The failure of a parked
// message does not pause ready messages, because that message has failed before.
func (h *Health) pause(now time.Time, c *Call, t *Topic, parked bool, a Answer) {
	d, before := t.destination, t.Asked(now)
	asked := &d.asked
	if a.Full {
		asked = &t.asked
	}
	if a.Asked > before {
		*asked = now.Add(a.Asked)
	}
	if t.parked.pauses == 0 {
		t.began, d.paused = h.answers, append(d.paused, t)
	}
	var wait time.Duration
	for _, g := range []*gate{&t.parked, &t.ready} {
		begins := g.pauses == 0 && (g == &t.parked || !parked)
		if begins && h.failing.IsZero() && (!parked && h.answers == c.answers || a.Asked > 0) {
			h.failing = now
		}
		if begins || g == c.probe && g.pauses > 0 {
			g.pauses++
			wait = h.cfg.Dice.Pause(g.pauses, h.cfg.Least, h.cfg.Most*time.Duration(1+len(d.paused)/wideOutage))
			g.until = now.Add(wait)
		}
	}
	if wait == 0 && a.Asked < before+h.cfg.Least {
		return
	}
	t.Cause = a.Err
	change := Change{Wait: max(wait, t.Asked(now)), Err: a.Err}
	if whole := !a.Full && !a.Timeout && (a.Asked > 0 || d.answered <= min(t.began, c.answers)); whole {
		change.Destination, d.reported = d.name, true
	} else {
		change.Topic, t.reported = t.name, true
	}
	h.cfg.Report(change)
}
