package sim

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/relay"
)

// publisher is one relay's connection to the broker.
type publisher struct {
	*world
	process *process
}

func (p publisher) KeepsOrder() bool     { return p.Ordered }
func (p publisher) OneByOne(string) bool { return p.Serial }

// Destination maps topics so that each healthy topic shares a destination with some failing topics.
func (p publisher) Destination(topic string) string {
	if !p.Routed {
		return ""
	}
	return []string{"a", "b"}[topic[len(topic)-1]%2]
}

func (p publisher) Classify(_, messageType string) relay.Class {
	if !p.Typed {
		return relay.Class{}
	}
	rules, _ := p.rules.LoadOrStore(messageType, &handling.Rules{Registered: true, Consumer: &p.identity})
	return relay.Class{Name: messageType, CountsTimeouts: true, Rules: rules.(*handling.Rules)}
}

// consumer is the publisher of a typed plan.
type consumer struct{ publisher }

// Outbox shows the relay that it calls only handlers.
func (c consumer) Outbox() *outbox.Outbox { return c.box }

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
	case strings.HasPrefix(m.class, "sick"):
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
		if sick := p.process.sick; sick != sound && (!p.PartlySick || m.class == "well1") {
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
	if ctx.Err() != nil || !p.thaw(p.process, string(messages[0].Payload)) {
		return p.failAll(messages, relay.Unavailable(errBroker))
	}
	own := p.enter(messages)
	name := p.process.name + string(messages[0].Payload)
	time.Sleep(p.Latency + p.noise(name, 10*ms))
	if strings.HasPrefix(messages[0].Key, "bulk") {
		time.Sleep(p.BulkCall)
	}
	errs, worst := p.deliver(messages, own)
	switch worst {
	case hangs:
		<-ctx.Done()
	case stuck:
		<-ctx.Done()
		time.Sleep(time.Second - 2*ms) // then the relay gives the call up
	case slow:
		time.Sleep(p.Config.PublishTimeout * 3 / 4)
	default:
	}
	time.Sleep(p.noise(name, ms)) // keep calls that began together from ending together
	if p.leave(messages, own, errs, ctx.Err() != nil); worst == stuck {
		<-p.cured
		time.Sleep(p.noise(name, ms))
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
func (p publisher) deliver(messages []relay.Message, own []*activity) (errs []error, worst ailment) {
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
		if a == kills && !p.process.dead {
			p.find(messages[i].ID).tries++
			p.kill(p.process)
		}
		// A failure may fail the whole call only if it would not use up an attempt by itself.
		if a == stuck || p.WholeCall && (a == hangs || a == unavailable) {
			whole = errs[i]
		}
	}
	if p.process.dead {
		return p.failAll(messages, relay.Unavailable(errBroker)), sound
	}
	for _, a := range own {
		if worst != sound {
			if a.slow = p.Config.PublishTimeout; worst == stuck {
				a.slow += time.Second
			}
			a.slowUntil = time.Now().Add(a.slow)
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

// enter checks that a call meets the guarantees that a publisher may rely on. It returns the activities that the call is part of.
func (p publisher) enter(messages []relay.Message) (part []*activity) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.process.calls++; p.process.calls > p.slots() && p.crashes == 0 {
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
		case got.Topic != m.Topic || got.Type != m.Type || got.Key != m.Key || !bytes.Equal(got.Payload, m.Payload):
			p.fail(m, "a message has changed")
		case got.Lane != messages[0].Lane || got.Epoch != messages[0].Epoch:
			p.fail(m, "a call mixes leases")
		case got.Key != "" && p.process.busy[got.Key] && (!own[got.Key] && p.crashes == 0 || own[got.Key] && !p.Ordered):
			p.fail(m, "two messages of a key are under way")
		}
		own[got.Key], p.process.busy[got.Key] = true, true
		p.checkAttempts(m, got.Attempt-1)
		p.checkControls(m)
		m.calls, m.wait, part = m.calls+1, wait{}, append(part, p.activity(flow{m.class, m.failed}))
	}
	part = append(part, &p.all, &p.lanes[messages[0].Lane])
	p.count(part, len(messages), 1)
	return part
}

// count adds a call to the activities, or removes it. The caller holds mu.
func (p publisher) count(part []*activity, messages, sign int) {
	if p.isFull(p.process) {
		p.process.full = time.Now()
	}
	for _, a := range part {
		a.calls, a.messages, a.ended = a.calls+sign, a.messages+sign*messages, time.Now()
	}
}

// leave ends a call, and records what its errors may cost by the rules of the manual.
func (p publisher) leave(messages []relay.Message, part []*activity, errs []error, late bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count(part, len(messages), -1)
	p.process.calls--
	for i, err := range errs {
		m := p.find(messages[i].ID)
		delete(p.process.busy, m.Key)
		m.calls--
		free := relay.IsUnavailable(err) || late && !p.Typed && !relay.IsPermanent(err)
		if err != nil && (!free || p.process.dead && m.suspected) {
			m.owed++
		}
		if err == nil && !slices.ContainsFunc(errs, func(err error) bool { return err != nil }) || free {
			p.process.outages[m.class] = err != nil
		}
	}
}
