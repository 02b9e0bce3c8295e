package chain_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/subscription"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

var topics = []string{"news", "orders"}

// The types. Each release handles placed. The others come and go.
const placed, refunded, job = "placed", "refunded", "job"

type producer struct {
	place
	name      string
	relay     *process
	hasBroker bool
	hasTTL    bool // on the topic news, now or in a backup
	// heard reports whether it has had a subscriber.
	heard bool
}

// A message is one that was committed. Its payload is its number and its fault.
type message struct {
	outbox.Message
	number int
	from   *producer // nil for a job
	owner  *service  // of a job
	fault  fault

	published bool // the model has seen that
	mayExpire bool
	erased    bool
	skipped   bool // a consumer was told not to wait for its revision
	// gone says why the producer may never publish it.
	gone string
	// unordered says why it may follow newer messages of its key.
	unordered string
	// namesake is set if another message has the same id.
	namesake bool
}

type fault int

const (
	none        fault = iota
	failsOnce         // in a handler
	damaged           // by the broker, so that a consumer cannot decode it
	failsAlways       // in a handler, until it is mended
	refused           // by the broker, until it is mended
)

func (m *message) String() string {
	return fmt.Sprintf("message %d (%s, key %q, %v)", m.number, m.Type, m.Key, m.ID)
}

// newProducer creates a producer's database, or copies it.
func (w *world) newProducer(name, template string) *producer {
	w.site.copy(template, name)
	p := &producer{place: place{w: w, database: name, prefix: outbox.DefaultPrefix}, name: name}
	w.producers = append(w.producers, p)
	w.command(&p.place, "migrate")
	return p
}

func (w *world) startRelay(p *producer) {
	publisher := subscription.NewPublisher()
	if p.hasBroker {
		publisher = relay.PublisherFunc(func(_ context.Context, batch []relay.Message) []error { return w.publish(p, batch) })
	}
	r, err := relay.New(p.box(), publisher, relay.Config{Observer: relay.ObserverFunc(func(relay.Event) {})})
	check(w.t, err)
	p.relay = start(r.Run)
	w.awaitReady(p.name+"'s relay", p.relay, r.Ready)
}

// add puts a message into the model.
func (w *world) add(m *message) *message {
	m.number = len(w.messages)
	m.Payload, m.ContentType = []byte(strconv.Itoa(10*m.number+int(m.fault))), "application/json"
	if m.ID == uuid.Nil {
		m.ID = uuid.Must(uuid.NewV7())
	}
	w.messages = append(w.messages, m)
	return m
}

// send commits a message at its producer.
func (w *world) send(m *message) {
	w.add(m)
	m.mayExpire = m.mayExpire || m.from.hasTTL && m.Topic == "news"
	for _, c := range w.consumers {
		if m.Type == refunded && c.release.drops(refunded) {
			c.excused[m] = "its release skips the type"
		}
	}
	enqueue(w, m.from.box(), m.Message)
}

func (w *world) traffic() {
	var sent []string
	for range w.rand.IntN(4) {
		p := oneOf(w, w.producers...)
		m := &message{from: p, fault: oneOf(w, append(make([]fault, 20), failsOnce, failsOnce, damaged, damaged, failsAlways, refused)...)}
		m.Topic, m.Type = oneOf(w, topics...), oneOf(w, placed, placed, refunded)
		if key := w.rand.IntN(5); key > 0 {
			m.Key = fmt.Sprint(p.name, key)
		}
		switch plain := m.Key == "" || !w.revisions; {
		case plain && w.oneIn(10):
			m.Delay, m.unordered = 5*time.Second, "it is delayed"
		case plain && w.oneIn(10):
			m.Deadline, m.mayExpire = time.Now().Add(3*time.Second), true
		}
		w.send(m)
		sent = append(sent, fmt.Sprintf("%d %s %s", m.number, m.Type, m.Key))
	}
	if len(sent) > 0 {
		w.log("enqueue %q", sent)
	}
}

// reuseID sends a message under the id of one that all consumers have handled, as another service might. The inbox drops it.
func (w *world) reuseID() {
	w.observe()
	p := oneOf(w, w.producers...)
	at := slices.IndexFunc(w.messages, func(m *message) bool {
		return m.from != nil && m.from != p && m.published && !m.namesake && m.fault == none &&
			!slices.ContainsFunc(w.consumers, func(c *service) bool { return !slices.Contains(c.handled(), m) })
	})
	if at < 0 {
		return
	}
	first := w.messages[at]
	second := &message{from: p, namesake: true}
	second.ID, second.Topic, second.Type = first.ID, first.Topic, placed
	if first.Key == "" {
		second.Key = p.name + "-other"
	}
	first.namesake = true
	w.send(second)
	w.log("%v has the id of message %d", second, first.number)
}

// standing returns a message's state in an outbox, or "" if it is not there.
func (p *place) standing(m *message) string {
	found, err := p.box().Find(p.w.t.Context(), m.ID)
	check(p.w.t, err)
	if len(found) == 0 {
		return ""
	}
	return found[0].State
}

// hasExpired reports whether a state may be that of an expired message. An erased one shows as discarded.
func hasExpired(state string) bool { return state == outbox.Expired || state == outbox.Discarded }

// observe notes which messages were published, and which have expired.
func (w *world) observe() {
	for _, m := range w.messages {
		for _, c := range w.consumers {
			if m.mayExpire && c.excused[m] == "" && hasExpired(c.standing(m)) { // it takes its deadline along
				c.excused[m] = givenUp
			}
		}
		if m.from == nil || m.published || m.gone != "" {
			continue
		}
		switch state := m.from.standing(m); {
		case state == outbox.Published:
			m.published = true
		case m.mayExpire && (hasExpired(state) || state == ""):
			m.gone = "it has expired"
		}
	}
}

// A broker keeps all messages for good, in a log for each producer.
type broker struct {
	mu   sync.Mutex
	logs map[*producer][]receive.Delivery
}

func (w *world) publish(p *producer, batch []relay.Message) []error {
	b, errs := &w.broker, make([]error, len(batch))
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.logs == nil {
		b.logs = make(map[*producer][]receive.Delivery)
	}
	for i := range batch {
		m := &batch[i]
		payload, _ := strconv.Atoi(string(m.Payload))
		if _, mended := w.mended.Load(payload / 10); fault(payload%10) == refused && !mended {
			errs[i] = relay.Permanent(errFault)
			continue
		}
		d := receive.Delivery{Body: slices.Clone(m.Payload), Topic: m.Topic, Key: m.Key, ID: m.ID.String(), UniqueID: true}
		if fault(payload%10) == damaged {
			d.Body = bytes.TrimSuffix(cloudevents.Append(nil, cloudevents.DefaultSource, m), []byte("}"))
		} else {
			d.Attributes, errs[i] = cloudevents.Attributes(cloudevents.DefaultSource, m)
		}
		b.logs[p] = append(b.logs[p], d)
	}
	return errs
}

var errFault = errors.New("a fault of the model")

// A stream is a source that reads a producer's log at the broker, each time from its beginning.
type stream struct {
	*broker
	from *producer
}

func (s stream) String() string { return "the stream of " + s.from.name }

func (s stream) Receive(ctx context.Context, sink receive.Sink) error {
	for next := 0; ; {
		s.mu.Lock()
		batch := s.logs[s.from][next:]
		s.mu.Unlock()
		sink.Waiting(int64(len(batch)))
		if len(batch) > 0 {
			if err := sink.Store(ctx, batch); err != nil {
				return err
			}
		}
		next += len(batch)
		if !backoff.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
}
