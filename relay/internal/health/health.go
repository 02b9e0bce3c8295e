// Package health decides which messages may be tried, and which failures cost an attempt. It is
// a state machine: the caller supplies time, randomness and the broker's answers.
//
// A failure that may be an outage pauses its topic. An outage looks the same as a run of bad
// messages, so a pause must not hold any message for long:
//
//   - Ready and parked messages pause separately, and each kind has its own probes.
//   - A ready message gets its try once it has waited for the longest pause.
//   - A parked message gets another try after the topic has accepted something.
package health

import (
	"time"

	"github.com/outbox-suite/outbox/internal/backoff"
)

// Config configures a [Health].
type Config struct {
	// Least and Most bound a pause.
	Least, Most time.Duration
	Dice        backoff.Dice
	// Destination names a topic's destination. It is nil if there is only one.
	Destination func(topic string) string
	// Report is called when a pause begins, grows or ends.
	Report func(Change)
}

// Change describes a pause of a topic or, if Topic is empty, of a destination. Err is nil if the
// pause has ended.
type Change struct {
	Destination, Topic string
	Wait               time.Duration
	Err                error
}

// Health is what a relay knows about its topics.
type Health struct {
	cfg          Config
	topics       map[string]*Topic
	destinations map[string]*destination
	failures     map[[16]byte]failure // keyed by message id
	pruned       time.Time

	refusals int       // ready messages refused since the last success
	answers  int64     // counts the answers that show a working destination
	failing  time.Time // when ready messages were paused; reset to zero when a destination answers

	last      *Topic    // the topic of the last call
	switched  time.Time // the last time that two calls in a row had different topics
	quick     *Topic    // the topic of the last call that succeeded quickly
	quickTime time.Time
}

// Topic is the state of a topic.
type Topic struct {
	name          string
	destination   *destination
	ready, parked gate
	asked         time.Time // the end of the pause that the broker asked for
	began         int64     // Health.answers when the pause began
	asks          bool      // the topic's last failure asked for a pause, so only probes are tried
	reported      bool
	// Cause is the last failure that paused the topic.
	Cause error

	answered int64 // the value of Health.answers at the topic's last answer
	accepted int64
	// score rises when a message is accepted at its first try. It falls when a message is accepted after a
	// failure, since that suggests that failures in this topic are not the messages' fault.
	score                          int64
	used, succeeded, quick, failed time.Time
	calls                          int
	slow                           bool
}

// gate is the pause of either the ready or the parked messages of a topic.
type gate struct {
	pauses  int // consecutive pauses; 0 if not paused
	until   time.Time
	probing bool
}

type destination struct {
	name     string
	asked    time.Time
	answered int64
	paused   []*Topic // the topics paused since the destination last answered
	reported bool
}

// New returns the state of a relay that has published nothing.
func New(cfg Config) *Health {
	return &Health{cfg: cfg, topics: map[string]*Topic{}, destinations: map[string]*destination{}, failures: map[[16]byte]failure{}}
}

// Topic returns a topic's state. It is valid until the next [Health.End].
func (h *Health) Topic(name string) *Topic {
	if h.last != nil && h.last.name == name {
		return h.last
	}
	t := h.topics[name]
	if t == nil {
		var to string
		if h.cfg.Destination != nil {
			to = h.cfg.Destination(name)
		}
		if h.destinations[to] == nil {
			h.destinations[to] = &destination{name: to}
		}
		t = &Topic{name: name, destination: h.destinations[to]}
		h.topics[name] = t
	}
	return t
}

func (t *Topic) gate(parked bool) *gate {
	if parked {
		return &t.parked
	}
	return &t.ready
}

// Asked returns the rest of the pause that the broker asked for. Nothing is tried during it.
func (t *Topic) Asked(now time.Time) time.Duration {
	return max(0, t.asked.Sub(now), t.destination.asked.Sub(now))
}

// Paused reports whether the topic's parked messages, or its ready ones, are paused.
func (t *Topic) Paused(now time.Time, parked bool) bool {
	return t.gate(parked).pauses > 0 || t.Asked(now) > 0
}

// Wait returns the time until the next probe.
func (t *Topic) Wait(now time.Time, parked bool) time.Duration {
	return max(t.Asked(now), t.gate(parked).until.Sub(now))
}

// ProbeDue reports whether one paused message may be tried now.
func (t *Topic) ProbeDue(now time.Time, parked bool) bool {
	g := t.gate(parked)
	return g.pauses > 0 && !g.probing && t.Wait(now, parked) == 0
}

// Stalls returns the time from which the relay counts as unable to publish. ok is false unless a pause has begun since
// the last answer. The time is a little after the pause began, so that the first probe can end a short outage.
func (h *Health) Stalls() (at time.Time, ok bool) {
	return h.failing.Add(min(2*h.cfg.Least, time.Second)), !h.failing.IsZero()
}

// Message is what Health needs to know about a message.
type Message struct {
	ID     [16]byte
	Parked bool
	Age    time.Duration
}

// Verdict says what to do with a paused message that is not the probe.
type Verdict int

// The verdicts.
const (
	Wait Verdict = iota // leave it in its table
	Try                 // publish it if a call is free
	Park                // move it out of the way, untried
)

// Admit decides what to do with a message of a paused topic. full reports that the lane has more
// messages than one read returns.
func (h *Health) Admit(now time.Time, t *Topic, m Message, full bool) Verdict {
	// A ready message is in the way if other topics work, or if messages of a working topic may be queued behind it.
	stalls, failing := h.Stalls()
	asked, inWay := t.Asked(now) > 0 || t.asks, !m.Parked && (!failing || full && !now.Before(stalls))
	switch {
	case h.cfg.Destination == nil && now.Before(t.destination.asked):
		return Wait
	case inWay && (asked || t.slow):
		return Park
	case inWay, !asked && h.overdue(now, t, m):
		return Try
	}
	return Wait
}

// overdue reports whether a paused message has waited so long that it must be tried.
func (h *Health) overdue(now time.Time, t *Topic, m Message) bool {
	f, failed := h.failures[m.ID]
	switch waited := now.Sub(f.last); {
	case !failed && m.Parked && len(h.failures) >= mostFailures:
		return false // its failures are not remembered, so it may have failed just now
	case !failed || !m.Parked:
		return m.Age >= h.cfg.Most
	case t.accepted > f.accepted:
		return waited >= backoff.Ceiling(f.passed+1, h.cfg.Most, 20*h.cfg.Most)
	default: // the topic has accepted nothing since, and each try costs a write, so try rarely
		return waited >= max(20*h.cfg.Most, 3*f.last.Sub(f.first))
	}
}
