package sim

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

// publisher is one relay's connection to the broker.
type publisher struct {
	*world
	process *process
}

type (
	ordered struct{}
	serial  struct{}
	routed  struct{}
)

func (ordered) KeepsOrder() bool    { return true }
func (serial) OneByOne(string) bool { return true }

// Destination maps topics so that each healthy topic shares a destination with some failing topics.
func (routed) Destination(topic string) string { return []string{"a", "b"}[topic[len(topic)-1]%2] }

func (w *world) publisher(process *process) relay.Publisher {
	p := publisher{w, process}
	switch {
	case w.Ordered && w.Routed:
		return struct {
			publisher
			ordered
			routed
		}{publisher: p}
	case w.Serial && w.Routed:
		return struct {
			publisher
			serial
			routed
		}{publisher: p}
	case w.Ordered:
		return struct {
			publisher
			ordered
		}{publisher: p}
	case w.Serial:
		return struct {
			publisher
			serial
		}{publisher: p}
	case w.Routed:
		return struct {
			publisher
			routed
		}{publisher: p}
	}
	return p
}

var errBroker = errors.New("no")

// lasting returns the ailment that the lasting faults give a message, whichever relay sends it.
func (w *world) lasting(m *message) ailment {
	select {
	case <-w.cured:
		return sound
	default:
	}
	switch {
	case w.LastingOutage:
		return unavailable
	case strings.HasPrefix(m.Topic, "sick"):
		return w.TopicAilment
	}
	return m.ailment
}

// answer decides the broker's answer to a message. The caller holds mu.
func (p publisher) answer(m *message) (ailment, error) {
	a := p.lasting(m)
	select {
	case <-p.cured:
	default:
		if sick := p.process.sick; sick != sound && (!p.PartlySick || m.Topic == "well1") {
			a = sick
		}
	}
	switch {
	case p.during("retry after"):
		return unavailable, relay.Unavailable(relay.RetryAfter(errBroker, time.Until(p.until["retry after"])))
	case p.during("broker outage"), p.during("overload") && time.Now().Before(p.tokens), a == unavailable:
		return unavailable, relay.Unavailable(errBroker)
	case a == full:
		return a, relay.Backpressure(errBroker)
	case a == rejects:
		return a, relay.Permanent(errBroker)
	case a == sound || a == slow:
		p.tokens = time.Now().Add(150 * ms)
		return a, nil
	}
	return a, errBroker
}

func (p publisher) Publish(ctx context.Context, messages []relay.Message) []error {
	if ctx.Err() != nil || !p.thaw(p.process) {
		return p.failAll(messages, relay.Unavailable(errBroker))
	}
	p.enter(messages)
	time.Sleep(p.noise(p.process.name+string(messages[0].Payload), 10*ms))
	errs, worst := p.deliver(messages)
	switch worst {
	case hangs, stuck:
		<-ctx.Done()
	case slow:
		time.Sleep(p.Config.PublishTimeout * 3 / 4)
	default:
	}
	if worst != sound { // keep calls that began together from ending together
		time.Sleep(p.noise(string(messages[0].Payload), ms))
	}
	if p.leave(messages); worst == stuck {
		<-p.cured
	}
	return errs
}

func (p publisher) failAll(messages []relay.Message, err error) (errs []error) {
	for range messages {
		errs = append(errs, err)
	}
	return errs
}

// deliver answers a call, and returns the ailment that decides how long it takes.
func (p publisher) deliver(messages []relay.Message) (errs []error, worst ailment) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var whole error
	errs = make([]error, len(messages))
	for i := range messages {
		var a ailment
		a, errs[i] = p.answer(p.find(messages[i].ID))
		if a == hangs || a == stuck || a == slow && worst == sound {
			worst = a
		}
		// A failure may fail the whole call only if it would not use up an attempt by itself.
		if a == stuck || p.WholeCall && (a == hangs || a == unavailable) {
			whole = errs[i]
		}
	}
	failed := make(map[string]bool)
	for i := range messages {
		got, m := &messages[i], p.find(messages[i].ID)
		switch {
		case whole != nil:
			errs[i] = whole
		case got.Key != "" && failed[got.Key]:
			errs[i] = errBroker
			continue
		}
		m.tries, m.attempt = m.tries+1, got.Attempt
		if errs[i] != nil {
			failed[got.Key], m.failed = true, true
			p.note(got.Lane, m, p.process.name, "fails")
			continue
		}
		p.note(got.Lane, m, p.process.name, "accepted")
		p.checkOrder(m)
		m.accepted = append(m.accepted, time.Now())
	}
	return errs, worst
}

// enter checks that a call meets the guarantees that a publisher may rely on.
func (p publisher) enter(messages []relay.Message) {
	p.mu.Lock()
	defer p.mu.Unlock()
	most := p.Config.Workers
	if !p.Ordered {
		most *= p.Config.PublishConcurrency
	}
	if p.process.calls++; p.process.calls > most && p.crashes == 0 {
		p.fail(nil, "%s has %d calls under way", p.process.name, p.process.calls)
	}
	if size := p.Config.PublishSize; size > 0 && len(messages) > size || p.Serial && len(messages) > 1 {
		p.fail(nil, "a call has %d messages", len(messages))
	}
	own := make(map[string]bool)
	for i := range messages {
		got, m := &messages[i], p.find(messages[i].ID)
		switch {
		case m.committed.IsZero(), time.Now().Before(m.committed) && p.crashes == 0:
			p.fail(m, "a message is published before it is committed and due")
		case got.Topic != m.Topic || got.Key != m.Key || !bytes.Equal(got.Payload, m.Payload):
			p.fail(m, "a message has changed")
		case got.Lane != messages[0].Lane || got.Epoch != messages[0].Epoch:
			p.fail(m, "a call mixes leases")
		case got.Key != "" && p.process.busy[got.Key] && (!own[got.Key] && p.crashes == 0 || own[got.Key] && !p.Ordered):
			p.fail(m, "two messages of a key are under way")
		}
		own[got.Key], p.process.busy[got.Key] = true, true
	}
}

func (p publisher) leave(messages []relay.Message) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.process.calls--
	for i := range messages {
		delete(p.process.busy, messages[i].Key)
	}
}
