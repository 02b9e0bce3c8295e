package conformance

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
)

// A model predicts what commands and relays make of an outbox's messages. It follows the manual, and shares no
// code with the commands.
type model struct {
	// items holds all messages, each key's in their order.
	items []*item
	// try announces that a relay will try a message. It returns the state and the error that follow.
	try func(*item) (state, reason string)

	stopped bool // no relay runs
	paused  bool // the topic of the scope paused is paused
	aged    bool // every message is over its longest age
	changes int
}

// An item is a message in the model.
type item struct {
	outbox.Message
	done          outbox.Message // its content when it last left the outbox
	state, reason string
	changed       int // the number of the change that led to the state
	published     int // the number of the change that first published it, or 0
	replays       int
	due           bool // a retry or a scheduled message may go now
	recent        bool // it was enqueued since the "bad deploy"
	// The database has read its clock for the delay between these times.
	before, after time.Time
	// place is the number of the change that put it at the end of its key. publishedFrom is its place when it was last published.
	place, publishedFrom int
	// pos is the message's place in the last listing.
	pos int64
}

// copied is the state of a discarded or expired message that has returned under a new id.
const copied = "copied"

// replayOf is the header that holds the original id of a copy.
const replayOf = "replayof"

var (
	parkedStates  = []string{outbox.Scheduled, outbox.Retry, outbox.Shelved, outbox.Held, outbox.Dead}
	waitingStates = append([]string{outbox.Ready}, parkedStates...)
)

func (it *item) in(states ...string) bool { return slices.Contains(states, it.state) }

// queue identifies the messages that keep their order with this one.
func (it *item) queue() any {
	if it.Key == "" {
		return it
	}
	return it.Key
}

func (it *item) mayExpire() bool { return it.replays == 0 && it.Revision == 0 }

func (m *model) overdue(it *item) bool { return it.mayExpire() && (m.aged || !it.Deadline.IsZero()) }

func (it *item) matches(f outbox.Filter) bool {
	switch {
	case it.in(outbox.Expired) && f.Error != "" && !slices.Contains(f.States, outbox.Expired),
		len(f.IDs) > 0 && !slices.Contains(f.IDs, it.ID),
		f.Key != "" && f.Key != it.Key,
		f.Topic != "" && f.Topic != it.Topic,
		f.Type != "" && f.Type != it.Type,
		f.Headers != nil && f.Headers["tenant"] != it.Headers["tenant"],
		f.ExactError && f.Error != it.reason,
		!f.EnqueuedSince.IsZero() && !it.recent:
		return false
	}
	return strings.Contains(it.reason, f.Error)
}

// find returns the messages that match f and are in one of the states. It ignores f.States.
func (m *model) find(f outbox.Filter, states ...string) (found []*item) {
	for _, it := range m.items {
		if it.in(states...) && it.matches(f) {
			found = append(found, it)
		}
	}
	return found
}

func (m *model) set(it *item, state string) {
	m.changes++
	it.state = state
	it.changed = m.changes
	it.due = false
	if it.in(outbox.Published, outbox.Discarded, outbox.Expired) {
		it.done.Payload, it.done.Headers = it.Payload, maps.Clone(it.Headers)
	}
	if state == outbox.Published {
		it.published = cmp.Or(it.published, m.changes)
		it.publishedFrom = it.place
	}
}

// enqueue puts a message at the end of its key.
func (m *model) enqueue(it *item) {
	m.items = slices.DeleteFunc(m.items, func(other *item) bool { return other == it })
	m.items = append(m.items, it)
	if it.Delay > 0 {
		m.set(it, outbox.Scheduled)
	} else {
		m.set(it, outbox.Ready)
	}
	it.place = m.changes
}

func (m *model) requeue(it *item) {
	if it.in(outbox.Dead, outbox.Shelved) {
		m.set(it, outbox.Retry)
	}
	it.due = true
}

// edit replaces a payload. Only a dead message changes its state.
func (m *model) edit(it *item, payload []byte) {
	edits, _ := strconv.Atoi(it.Headers[outbox.HeaderEdited]) // 0 without the header
	it.Headers[outbox.HeaderEdited] = strconv.Itoa(edits + 1)
	it.Payload = payload
	if it.in(outbox.Dead) {
		m.requeue(it)
	}
}

func (m *model) discard(it *item) { m.set(it, outbox.Discarded) }

func (m *model) replay(it *item) {
	it.replays++
	it.reason = ""
	m.enqueue(it)
}

// undo returns a message to its place in its key. Older messages of the key are parked with it, and newer ones wait for it.
func (m *model) undo(it *item) {
	if it.Key == "" || it.Delay > 0 {
		m.replay(it)
		return
	}
	it.replays++
	it.reason = ""
	m.set(it, outbox.Held)
	place := slices.Index(m.items, it)
	for i, other := range m.items {
		older := i < place && other.in(outbox.Ready)
		overtaken := i > place && other.in(outbox.Retry, outbox.Shelved)
		if other.Key == it.Key && (older || overtaken) {
			m.set(other, outbox.Held)
		}
	}
}

// copy replays a message under a new id, which is not known yet.
func (m *model) copy(it *item) {
	c := &item{Message: it.Message, recent: true, before: it.before}
	c.ID = uuid.Nil
	c.Revision = 0
	c.Deadline = time.Time{}
	c.Payload, c.Headers = it.done.Payload, maps.Clone(it.done.Headers)
	c.Headers[replayOf] = it.ID.String()
	m.enqueue(c)
}

// recoverAsCopy copies a discarded or expired message.
func (m *model) recoverAsCopy(it *item) {
	m.copy(it)
	m.set(it, copied)
}

// copyable returns the published messages that f selects for new ids, in their first order. Plain replays make no difference.
func (m *model) copyable(f outbox.Filter) []*item {
	found := slices.DeleteFunc(slices.Clone(m.items), func(it *item) bool {
		unnamedCopy := it.Headers[replayOf] != "" && len(f.IDs) == 0
		return it.published == 0 || unnamedCopy || !it.matches(f)
	})
	slices.SortFunc(found, func(a, b *item) int { return a.published - b.published })
	return found
}

// settle moves the messages until they are at rest.
func (m *model) settle() {
	for _, it := range m.find(everything, outbox.Scheduled) {
		if it.due && !m.stopped {
			it.Delay = 0
			m.enqueue(it)
		}
	}
	blocked := make(map[any]bool)
	for _, it := range m.find(everything, outbox.Ready, outbox.Retry, outbox.Shelved, outbox.Held, outbox.Dead) {
		switch {
		case it.in(outbox.Dead), it.in(outbox.Ready) && m.stopped:
		case blocked[it.queue()]:
			m.set(it, outbox.Held)
		default:
			m.lead(it)
		}
		if it.in(parkedStates...) {
			blocked[it.queue()] = true
		}
	}
}

// lead moves the first message of a key.
func (m *model) lead(it *item) {
	switch {
	case m.stopped && it.in(outbox.Held):
		m.set(it, outbox.Retry)
		it.due = true
	case m.stopped, it.in(outbox.Retry) && !it.due, it.in(outbox.Shelved) && m.paused: // no relay reads it
	case m.overdue(it):
		m.set(it, outbox.Expired)
	case m.paused && it.Topic == paused.Topic:
		m.set(it, outbox.Shelved)
	default:
		state, reason := m.try(it)
		m.set(it, state)
		it.reason = reason
	}
}
