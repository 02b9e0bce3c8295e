package sourcetest

import (
	"slices"
	"strings"
	"sync"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/internal/rig"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// ledger is the consumer's database. It knows what was published, and judges each batch.
type ledger struct {
	findings *rig.Trial

	mu     sync.Mutex
	events map[uuid.UUID]*event
	last   map[string]*event // by key
	stored int
	// others are the deliveries that are not published events, including repeats and refused ones.
	others []receive.Delivery
}

// event is a published message.
type event struct {
	relay.Message
	place  int    // within its key, from 1
	before *event // the previous event of its key
	stored bool
	passed int // how often a source has passed it
}

func newLedger(findings *rig.Trial) ledger {
	return ledger{findings: findings, events: make(map[uuid.UUID]*event), last: make(map[string]*event)}
}

// expect records messages that are about to be published.
func (l *ledger) expect(ms []relay.Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range ms {
		e := &event{Message: ms[i], place: 1}
		if e.HasKey() {
			e.before = l.last[e.Key]
			if e.before != nil {
				e.place += e.before.place
			}
			l.last[e.Key] = e
		}
		l.events[e.ID] = e
	}
}

// judge checks the content of a batch, and returns its events.
func (l *ledger) judge(batch []receive.Delivery) (events []*event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range batch {
		if d.Topic == "" {
			l.findings.Errorf("a delivery has no Topic")
		}
		m := decode(&d)
		e := l.events[m.ID]
		if e == nil {
			d.Attributes = slices.Clone(d.Attributes)
			d.Headers = slices.Clone(d.Headers)
			d.Body = slices.Clone(d.Body)
			l.others = append(l.others, d)
			continue
		}
		if m.Topic == "" {
			m.Topic = d.Topic
		}
		for _, difference := range rig.Differences(&e.Message.Message, &m.Message) {
			l.findings.Errorf("%s", difference)
		}
		e.passed++
		events = append(events, e)
	}
	return events
}

// judgeOrder checks that a batch's events leave no gap.
func (l *ledger) judgeOrder(instance string, events []*event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	earlier := make(map[*event]bool)
	for _, e := range events {
		if e.before != nil && !e.before.stored && !earlier[e.before] {
			l.findings.Errorf("%s left a gap: it passed message %d of key %q while message %d was not stored", instance, e.place, e.Key, e.before.place)
		}
		earlier[e] = true
	}
}

func (l *ledger) store(events []*event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range events {
		if !e.stored {
			e.stored = true
			l.stored++
		}
	}
}

func (l *ledger) storedEvents() (events []*event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.events {
		if e.stored {
			events = append(events, e)
		}
	}
	return events
}

// keepOnly loses all stored events but these.
func (l *ledger) keepOnly(events []*event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.events {
		e.stored = slices.Contains(events, e)
	}
	l.stored = len(events)
}

// setProgress notes how many events a real receiver has stored.
func (l *ledger) setProgress(stored int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stored = stored
}

func (l *ledger) progress() (stored, published int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stored, len(l.events)
}

// passes returns how often these messages were passed in all.
func (l *ledger) passes(ms []relay.Message) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range ms {
		n += l.events[ms[i].ID].passed
	}
	return n
}

// withBody returns the deliveries with this body that are not published events.
func (l *ledger) withBody(body string) []receive.Delivery {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.others), func(d receive.Delivery) bool { return string(d.Body) != body })
}

// decode returns a delivery's event, or a message without an id.
func decode(d *receive.Delivery) (m relay.Message) {
	if _, binary := find(d.Attributes, "specversion"); binary {
		m, _ = cloudevents.FromAttributes(d.Attributes, d.Body)
	} else {
		m, _ = cloudevents.Parse(d.Body)
	}
	return m
}

// find returns the first value with this name, in any case.
func find(headers []cloudevents.Attribute, name string) (value string, ok bool) {
	for _, h := range headers {
		if strings.EqualFold(h.Name, name) {
			return h.Value, true
		}
	}
	return "", false
}
