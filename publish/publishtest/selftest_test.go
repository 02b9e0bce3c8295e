package publishtest_test

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/internal/harness/freeport"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/publish/publishtest"
	"github.com/outbox-suite/outbox/relay"
)

// breach is a deliberate defect.
type breach struct {
	// fails lists the scenarios that must detect it.
	fails []string

	// Defects of the broker.
	lazy       bool // acknowledges messages before they are durable
	shuffled   bool // stores a message ahead of an earlier one
	repeats    bool // answers a duplicate with an error
	forgetful  bool // drops a replay as if it were a duplicate
	byIDAlone  bool // drops another source's message with the same id
	foldsKeys  bool
	trims      bool // removes white space from payloads
	nilIsEmpty bool
	// message alters a message in transit.
	message func(m *relay.Message)

	// Defects of the publisher.
	swallows    bool // reports success whatever happened
	goesOn      bool // keeps publishing a key's messages after one has failed
	noDeadline  bool // ignores the context's deadline
	keepsDead   bool // reuses a connection after a call on it timed out
	neverDials  bool // never reconnects
	scribbles   bool // changes the caller's message
	closedTakes bool // accepts messages after Close
	busyLoses   bool // accepts and drops messages when many calls are active
	readsOnce   bool // never reads a renewed credential
	miscounts   bool // leaves the last result out
	verdict     func(topic string, err error) error
	results     func(errs []error)
	sentence    string // a prefix for the text of every error
}

var (
	alone = []string{"Refuse/TooLargeFailsAlone", "Refuse/UnknownTopicFailsAlone", "Refuse/Unroutable"}
	stall = []string{"Slow/ContextEndIsAnError", "Slow/LeaseLostIsAnError", "Slow/FullBuffersBlockNobody"}
	down  = []string{"Outage/DownIsUnavailable", "Outage/DownAtTheStart"}
)

// marking returns a verdict that reclassifies the errors that contain text.
func marking(text string, mark func(error) error) func(string, error) error {
	return func(_ string, err error) error {
		if err != nil && err.Error() == text {
			return mark(errors.New(text))
		}
		return err
	}
}

var breaches = map[string]breach{
	"an ack covers earlier nacks": {
		results: func(errs []error) {
			for i := range len(errs) - 1 {
				if relay.IsBackpressure(errs[i]) && errs[i+1] == nil {
					errs[i] = nil
				}
			}
		},
		fails: []string{"Pause/LateRefusalIsNoAcceptance"},
	},
	"a full target is counted":           {verdict: marking("full", func(err error) error { return err }), fails: []string{"Pause/FullTarget"}},
	"a missing target is dead at once":   {verdict: marking("not yet", relay.Permanent), fails: []string{"Pause/TargetMissingForSeconds"}},
	"an expired credential is permanent": {verdict: marking("expired", relay.Permanent), fails: []string{"Pause/ExpiredCredential"}},
	"reads its credential once":          {readsOnce: true, fails: []string{"Pause/ExpiredCredential"}},
	"acks before durable": {
		lazy:  true,
		fails: []string{"Accept/AckedIsDurable"},
	},
	"goes on after a failure": {
		goesOn: true,
		fails:  []string{"Order/RunStopsAtRefusal", "Order/RunCutInTheMiddle"},
	},
	"no order": {
		shuffled: true,
		fails:    []string{"Order/KeyInSequence", "Order/AcrossOutage", "Order/AcrossStall", "Order/RunInSequence", "Order/RunStopsAtRefusal", "Order/RunCutInTheMiddle"},
	},
	"swallows errors": {
		swallows: true,
		fails: slices.Concat(alone, stall, down, []string{
			"Refuse/TooLarge", "Refuse/UnknownTopic", "Outage/RecoversByItself", "Outage/KilledInMidPublish", "Order/RunStopsAtRefusal",
			"Network/HalfOpenIsNoticed", "Order/AcrossOutage", "Close/AcceptsNothingAfterwards",
		}),
	},
	"success on an unknown topic": {
		verdict: func(_ string, err error) error {
			if err != nil && strings.Contains(err.Error(), "no destination") {
				return nil
			}
			return err
		},
		fails: []string{"Refuse/UnknownTopic", "Refuse/UnknownTopicFailsAlone"},
	},
	"unknown topic without a remedy": {
		verdict: func(_ string, err error) error {
			if err != nil && strings.Contains(err.Error(), "no destination") {
				return relay.Permanent(errors.New("404"))
			}
			return err
		},
		fails: []string{"Refuse/UnknownTopic"},
	},
	"success on an unroutable topic": {
		verdict: func(topic string, err error) error {
			if topic == "astray" {
				return nil
			}
			return err
		},
		fails: []string{"Refuse/Unroutable"},
	},
	"too large is tried again": {
		verdict: func(_ string, err error) error {
			if err != nil && strings.Contains(err.Error(), "too large") {
				return errors.New("too large")
			}
			return err
		},
		fails: []string{"Refuse/TooLarge", "Refuse/TooLargeFailsAlone", "Order/RunStopsAtRefusal"},
	},
	"one failure fails the call": {
		results: func(errs []error) {
			for _, err := range errs {
				if err != nil {
					for i := range errs {
						errs[i] = err
					}
					return
				}
			}
		},
		fails: append([]string{"Order/RunStopsAtRefusal", "Pause/LateRefusalIsNoAcceptance"}, alone...),
	},
	"results in another order": {
		results: func(errs []error) { slices.Reverse(errs) },
		fails:   append([]string{"Order/RunStopsAtRefusal", "Order/RunCutInTheMiddle"}, alone...),
	},
	"a result is missing": {
		miscounts: true,
		fails:     []string{"Accept/EverythingArrives", "Accept/LargeCall", "Concurrent/ManyCallers"},
	},
	"an outage is counted": {
		verdict: func(_ string, err error) error {
			if relay.IsUnavailable(err) {
				return errors.New("no connection")
			}
			return err
		},
		fails: down,
	},
	"an outage is permanent": {
		verdict: func(_ string, err error) error {
			if relay.IsUnavailable(err) {
				return relay.Permanent(errors.New("no connection"))
			}
			return err
		},
		fails: append([]string{"Order/AcrossOutage"}, down...),
	},
	"never connects again": {
		neverDials: true,
		fails: []string{
			"Outage/RecoversByItself", "Network/CutIsRepaired", "Network/HalfOpenIsNoticed", "Network/HalfClosedIsNoticed", "Order/AcrossOutage",
		},
	},
	"waits past the context": {
		noDeadline: true,
		fails:      append([]string{"Order/AcrossStall", "Network/HalfOpenIsNoticed"}, stall...),
	},
	"keeps a dead connection": {
		keepsDead: true,
		fails:     append([]string{"Order/AcrossStall", "Network/HalfOpenIsNoticed"}, stall...),
	},
	"drops headers that are not ASCII": {
		message: func(m *relay.Message) {
			m.Headers = maps.Clone(m.Headers)
			maps.DeleteFunc(m.Headers, func(_, v string) bool { return strings.ContainsFunc(v, func(r rune) bool { return r > 0x7e }) })
		},
		fails: []string{"Header/TextSurvives", "Header/DefaultLimitFits", "Header/ControlsSurviveOrAreRefused"},
	},
	"line breaks become spaces": {
		message: func(m *relay.Message) {
			m.Headers = maps.Clone(m.Headers)
			for name, v := range m.Headers {
				m.Headers[name] = strings.NewReplacer("\r", " ", "\n", " ").Replace(v)
			}
		},
		fails: []string{"Header/ControlsSurviveOrAreRefused"},
	},
	"header names are folded": {
		message: func(m *relay.Message) {
			folded := make(map[string]string)
			for name, v := range m.Headers {
				folded[strings.ToLower(name)] = v
			}
			m.Headers = folded
		},
		fails: []string{"Accept/EverythingArrives", "Header/TextSurvives", "Header/ControlsSurviveOrAreRefused"},
	},
	"large headers are cut": {
		message: func(m *relay.Message) {
			m.Headers = maps.Clone(m.Headers)
			for name, v := range m.Headers {
				m.Headers[name] = v[:min(len(v), 1000)]
			}
		},
		fails: []string{"Header/DefaultLimitFits"},
	},
	"the content type is lost": {
		message: func(m *relay.Message) { m.ContentType = "application/json" },
		fails:   []string{"Accept/EverythingArrives"},
	},
	"keys are folded": {foldsKeys: true, fails: []string{"Accept/KeysAreExact"}},
	"payloads are trimmed": {
		trims: true,
		fails: []string{"Accept/PayloadIsExact"},
	},
	"nil is empty": {nilIsEmpty: true, fails: []string{"Accept/NilIsNotEmpty"}},
	"a duplicate is an error": {
		repeats: true,
		fails:   []string{"Duplicate/IsSuccess", "Duplicate/ArrivesOnce", "Duplicate/ReplayGetsThrough"},
	},
	"a replay is a duplicate":    {forgetful: true, fails: []string{"Duplicate/ReplayGetsThrough"}},
	"a shared id is a duplicate": {byIDAlone: true, fails: []string{"Duplicate/OnlyARepeatIsDropped"}},
	"changes messages":           {scribbles: true, fails: []string{"Concurrent/MessagesAreLeftAlone"}},
	"loses under load":           {busyLoses: true, fails: []string{"Concurrent/ManyCallers"}},
	"accepts when closed": {
		closedTakes: true,
		fails:       []string{"Close/AcceptsNothingAfterwards"},
	},
	"shows the secret": {
		sentence: "connect as app:hunter2: ",
		fails:    slices.Concat(alone, []string{"Refuse/TooLarge", "Refuse/UnknownTopic", "Outage/DownIsUnavailable", "Outage/DownAtTheStart"}),
	},
}

// TestBrokenPublishersAreFound runs the suite against deliberate defects. Each listed scenario must fail.
func TestBrokenPublishersAreFound(t *testing.T) {
	t.Parallel()
	var all sync.WaitGroup
	for name, b := range breaches {
		for _, scenario := range b.fails {
			all.Go(func() { // these runs mostly wait, so use goroutines, which -parallel does not limit
				t.Run(name+"/"+scenario, func(t *testing.T) {
					results, err := publishtest.Check(t.Context(), target(t, b, time.Second), only(scenario))
					if err != nil || len(results) != 1 {
						t.Fatalf("got %d results and the error %v, want one result", len(results), err)
					}
					if r := results[0]; r.Status != publishtest.Failed {
						t.Errorf("the scenario has %s (%s), want it to fail", r.Status, r.Reason)
					}
				})
			})
		}
	}
	all.Wait()
}

// only returns a pattern that matches just this name.
func only(name string) *regexp.Regexp {
	return regexp.MustCompile("^" + regexp.QuoteMeta(name) + "$")
}

// One late call may be caused by a slow machine, so the scenario is repeated and passes. Calls that
// are always late fail the scenario, even though they return in the end.
func TestLateCallsAreRepeated(t *testing.T) {
	for late, want := range map[int32]publishtest.Status{1: publishtest.Passed, 100: publishtest.Failed} {
		bubble.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			var got []publishtest.Received
			var paused atomic.Bool
			var calls atomic.Int32
			p := relay.PublisherFunc(func(ctx context.Context, ms []relay.Message) []error {
				if paused.Load() {
					<-ctx.Done()
					if calls.Add(1) <= late {
						time.Sleep(2 * time.Second)
					}
					return slices.Repeat([]error{ctx.Err()}, len(ms))
				}
				mu.Lock()
				defer mu.Unlock()
				for _, m := range ms {
					got = append(got, publishtest.Received{Message: m.Message})
				}
				return nil
			})
			results, err := publishtest.Check(t.Context(), publishtest.Target{
				New:   func(context.Context) (relay.Publisher, error) { return p, nil },
				Topic: func(context.Context) (string, error) { return "topic", nil },
				Consume: func(context.Context, string) ([]publishtest.Received, error) {
					mu.Lock()
					defer mu.Unlock()
					return slices.Clone(got), nil
				},
				Pause:  func(context.Context) error { paused.Store(true); return nil },
				Resume: func(context.Context) error { paused.Store(false); return nil },
			}, only("Slow/ContextEndIsAnError"))
			if err != nil || results[0].Status != want {
				t.Errorf("%d late calls: %s (%v), want %s: %s", late, results[0].Status, err, want, results[0].Got)
			}
			time.Sleep(time.Minute) // let the abandoned calls finish
		})
	}
}

func TestRun(t *testing.T) {
	t.Parallel()
	publishtest.Run(t, target(t, breach{}, time.Minute))
}

// Names must be unique and have two parts, since people use them in reruns and in Known.
func TestScenarios(t *testing.T) {
	seen := make(map[string]bool)
	for _, s := range publishtest.Scenarios() {
		if area, what, ok := strings.Cut(s.Name, "/"); !ok || area == "" || what == "" || strings.Contains(what, "/") || seen[s.Name] {
			t.Errorf("name %q is repeated or is not of the form Area/WhatHolds", s.Name)
		}
		seen[s.Name] = true
		if s.Promise == "" || strings.HasSuffix(s.Promise, ".") {
			t.Errorf("%s: promise %q must be a sentence without a full stop", s.Name, s.Promise)
		}
	}
}

// A skipped scenario names the hook that the target lacks. A scenario listed in Known must fail.
func TestSkipsAndKnown(t *testing.T) {
	full := target(t, breach{nilIsEmpty: true}, time.Minute)
	full.Known = map[string]string{"Accept/NilIsNotEmpty": "issue 9", "Accept/PayloadIsExact": "issue 10"}
	match := regexp.MustCompile("^Accept/(Nil|Payload)")
	results, err := publishtest.Check(t.Context(), full, match)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range results {
		want := map[string]publishtest.Status{"Accept/NilIsNotEmpty": publishtest.Known, "Accept/PayloadIsExact": publishtest.Failed}[r.Name]
		if r.Status != want {
			t.Errorf("%s: %s, want %s", r.Name, r.Status, want)
		}
	}
	bare := publishtest.Target{New: full.New, Topic: full.Topic, Consume: full.Consume}
	results, err = publishtest.Check(t.Context(), bare, regexp.MustCompile("^(Outage|Slow|Network|Refuse|Pause)/|/NilIs|/ArrivesOnce"))
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range results {
		if r.Status != publishtest.Skipped || !strings.Contains(r.Reason, "Target.") {
			t.Errorf("%s: %s %q, want it skipped and the hook named", r.Name, r.Status, r.Reason)
		}
	}
	if _, err := publishtest.Check(t.Context(), publishtest.Target{}, nil); err == nil {
		t.Error("Check accepted an empty target")
	}
	bare.Known = map[string]string{"Accept/Nothing": "x"}
	if _, err := publishtest.Check(t.Context(), bare, nil); err == nil {
		t.Error("Check accepted a Known that names no scenario")
	}
}

// target returns a new broker and its publisher.
func target(t *testing.T, b breach, patience time.Duration) publishtest.Target {
	t.Helper()
	k := &broker{breach: b, topics: make(map[string][]publishtest.Received), seen: make(map[identity]bool)}
	if err := k.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.kill)
	open := func(_ context.Context, addr string) (relay.Publisher, error) {
		return &publisher{breach: b, addr: addr, open: make(map[net.Conn]bool)}, nil
	}
	return publishtest.Target{
		New:     func(ctx context.Context) (relay.Publisher, error) { return open(ctx, k.addr) },
		Topic:   func(context.Context) (string, error) { return k.topic(), nil },
		Consume: k.consume,
		Kill:    func(context.Context) error { k.kill(); return nil },
		Start:   k.start,
		Pause:   func(context.Context) error { k.pause.Lock(); return nil },
		Resume:  func(context.Context) error { k.pause.Unlock(); return nil },
		Network: &publishtest.Network{Address: k.addr, New: open},

		Full: func(context.Context) (string, func(context.Context) error, error) {
			topic, lift := k.refusing("full", func(n int) bool { return n > 5 })
			return topic, lift, nil
		},
		Partial: func(context.Context) (string, error) {
			topic, _ := k.refusing("full", func(n int) bool { return n%3 == 0 })
			return topic, nil
		},
		Later: func(context.Context) (string, func(context.Context) error, error) {
			topic, lift := k.refusing("not yet", func(int) bool { return true })
			return topic, lift, nil
		},
		Expiring: func(context.Context) (_ relay.Publisher, expire, renew func(context.Context) error, _ error) {
			p := &publisher{breach: b, addr: k.addr, open: make(map[net.Conn]bool)}
			expire = func(context.Context) error { p.expired.Store(true); return nil }
			renew = func(context.Context) error { p.expired.Store(b.readsOnce); return nil }
			return p, expire, renew, nil
		},

		TooLarge: maxPayload + 1, Unknown: "nowhere", Remedy: "make it", Unroutable: "astray",
		Deduplicates: true, KeepsNil: true, Secret: "hunter2",
		Patience: patience,
	}
}

const maxPayload = 1 << 20

// request is what the publisher sends to the broker.
type request struct {
	Received publishtest.Received
	Source   string
	Expired  bool
	NoData   bool // gob does not distinguish nil from empty
}

type answer struct{ Error string }

// broker is a small networked broker whose messages survive kill.
type broker struct {
	breach
	addr  string
	pause sync.RWMutex // locked while the broker is paused

	mu       sync.Mutex
	listener net.Listener
	conns    map[net.Conn]bool
	topics   map[string][]publishtest.Received
	seen     map[identity]bool
	fresh    []publishtest.Received // messages that become durable only at the next read
	serial   int
	refusals sync.Map // by topic: a func() string that returns the answer
}

// An identity is what the broker drops duplicates by.
type identity struct {
	id            uuid.UUID
	replay        int
	source, topic string
}

func (k *broker) start(ctx context.Context) error {
	addr := k.addr
	if addr == "" {
		port, err := freeport.Reserve(ctx)
		if err != nil {
			return err
		}
		addr = freeport.Address(port)
	}
	var lc net.ListenConfig
	l, err := lc.Listen(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.listener, k.addr, k.conns = l, l.Addr().String(), make(map[net.Conn]bool)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			k.mu.Lock()
			if k.listener != l {
				k.mu.Unlock()
				_ = c.Close()
				return
			}
			k.conns[c] = true
			k.mu.Unlock()
			go k.serve(c)
		}
	}()
	return nil
}

func (k *broker) kill() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.listener == nil {
		return
	}
	_ = k.listener.Close()
	k.listener = nil
	for c := range k.conns {
		_ = c.Close()
	}
	for _, m := range k.fresh {
		maps.DeleteFunc(k.seen, func(id identity, _ bool) bool { return id.id == m.ID })
	}
	k.fresh = nil
}

func (k *broker) topic() string {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.serial++
	topic := fmt.Sprintf("topic-%d", k.serial)
	k.topics[topic] = nil
	return topic
}

// refusing makes a topic that refuses its nth message with the given answer if refuses(n) is true.
func (k *broker) refusing(answer string, refuses func(n int) bool) (topic string, lift func(context.Context) error) {
	topic, n := k.topic(), 0
	k.refusals.Store(topic, func() string {
		if n++; refuses(n) {
			return answer
		}
		return ""
	})
	return topic, func(context.Context) error { k.refusals.Delete(topic); return nil }
}

func (k *broker) consume(_ context.Context, topic string) ([]publishtest.Received, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.listener == nil {
		return nil, errors.New("the broker is down")
	}
	for _, m := range k.fresh {
		k.topics[m.Topic] = append(k.topics[m.Topic], m)
	}
	k.fresh = nil
	return slices.Clone(k.topics[topic]), nil
}

func (k *broker) serve(c net.Conn) {
	defer c.Close()
	dec, enc := gob.NewDecoder(c), gob.NewEncoder(c)
	for {
		var r request
		if dec.Decode(&r) != nil {
			return
		}
		k.pause.RLock()
		k.mu.Lock()
		var a answer
		if !k.conns[c] || k.listener == nil {
			k.mu.Unlock()
			k.pause.RUnlock()
			return
		}
		a.Error = k.take(&r)
		k.mu.Unlock()
		k.pause.RUnlock()
		if enc.Encode(a) != nil {
			return
		}
	}
}

// take stores a message, or returns the reason for refusing it.
func (k *broker) take(r *request) string {
	m := &r.Received
	switch {
	case r.NoData && k.nilIsEmpty:
		m.Payload = []byte{}
	case r.NoData:
		m.Payload = nil
	case m.Payload == nil:
		m.Payload = []byte{}
	}
	if k.foldsKeys {
		m.Key = strings.ToLower(m.Key)
	}
	if k.trims && m.Payload != nil {
		m.Payload = []byte(strings.TrimSpace(string(m.Payload)))
	}
	held, known := k.topics[m.Topic]
	id := identity{m.ID, m.Replay, r.Source, m.Topic}
	if k.forgetful {
		id.replay = 0
	}
	if k.byIDAlone {
		id.source = ""
	}
	if refusal, ok := k.refusals.Load(m.Topic); ok {
		if answer := refusal.(func() string)(); answer != "" {
			return answer
		}
	}
	switch {
	case r.Expired:
		return "expired"
	case m.Topic == "astray":
		return "unroutable"
	case !known:
		return "no destination"
	case len(m.Payload) > maxPayload:
		return "too large"
	case k.seen[id] && k.repeats:
		return "duplicate"
	case k.seen[id]:
		return ""
	}
	k.seen[id] = true
	if k.lazy {
		k.fresh = append(k.fresh, *m)
		return ""
	}
	k.topics[m.Topic] = append(held, *m)
	if n := len(held); k.shuffled && n > 0 && n%5 == 0 && held[n-1].Key == m.Key || k.shuffled && n%10 == 9 {
		for i := n - 1; i >= 0; i-- { // insert it before the last message of its key
			if held[i].Key == m.Key && m.Key != "" {
				all := k.topics[m.Topic]
				all[i], all[n] = all[n], all[i]
				break
			}
		}
	}
	return ""
}

// publisher behaves correctly except for the defect that its breach selects.
type publisher struct {
	breach
	addr    string
	expired atomic.Bool // whether its credential has expired

	mu     sync.Mutex
	closed bool
	idle   []*conn
	open   map[net.Conn]bool
	dialed bool
	busy   int
}

type conn struct {
	net.Conn
	enc *gob.Encoder
	dec *gob.Decoder
}

func (p *publisher) KeepsOrder() bool { return true }

func (p *publisher) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for c := range p.open {
		_ = c.Close()
	}
	return nil
}

var errClosed = errors.New("publisher is closed")

// conn returns an idle connection or a new one.
func (p *publisher) conn(ctx context.Context) (*conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, errClosed
	}
	if n := len(p.idle); n > 0 {
		c := p.idle[n-1]
		p.idle = p.idle[:n-1]
		return c, nil
	}
	if p.neverDials && p.dialed {
		return nil, relay.Unavailable(errors.New("no connection"))
	}
	p.dialed = true
	c, err := (&net.Dialer{}).DialContext(ctx, "tcp", p.addr)
	if err != nil {
		return nil, relay.Unavailable(err)
	}
	p.open[c] = true
	return &conn{Conn: c, enc: gob.NewEncoder(c), dec: gob.NewDecoder(c)}, nil
}

func (p *publisher) release(c *conn, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil && (!p.keepsDead || !errors.Is(err, os.ErrDeadlineExceeded)) {
		delete(p.open, c.Conn)
		_ = c.Close()
		return
	}
	p.idle = append(p.idle, c)
}

func (p *publisher) Publish(ctx context.Context, ms []relay.Message) []error {
	p.mu.Lock()
	p.busy++
	busy, closed := p.busy, p.closed
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		p.busy--
		p.mu.Unlock()
	}()
	if p.busyLoses && busy > 8 || p.closedTakes && closed {
		return nil
	}
	if p.busyLoses {
		time.Sleep(50 * time.Millisecond) // so that calls overlap
	}
	errs := make([]error, len(ms))
	bad := make(map[string]bool)
	var c *conn
	var broken error
	for i := range ms {
		m := ms[i]
		if p.scribbles {
			ms[i].Headers["published"] = "yes"
		}
		switch {
		case bad[m.Key] && m.HasKey() && !p.goesOn:
			errs[i] = errors.New("one before it failed")
		case broken != nil && !p.goesOn:
			errs[i] = broken
		default:
			errs[i] = p.one(ctx, &c, m)
			if errs[i] != nil && !relay.IsPermanent(errs[i]) && !relay.IsBackpressure(errs[i]) {
				broken = errs[i]
			}
		}
		bad[m.Key] = bad[m.Key] || errs[i] != nil
	}
	if c != nil {
		p.release(c, nil)
	}
	for i, err := range errs {
		if err != nil && p.sentence != "" {
			errs[i] = fmt.Errorf("%s%w", p.sentence, err)
		}
		if p.verdict != nil {
			errs[i] = p.verdict(ms[i].Topic, err)
		}
		if p.swallows {
			errs[i] = nil
		}
	}
	if p.results != nil {
		p.results(errs)
	}
	if p.miscounts && len(errs) > 1 {
		return errs[1:]
	}
	return errs
}

// one publishes a message over *c, which it opens and drops as needed.
func (p *publisher) one(ctx context.Context, c **conn, m relay.Message) error {
	if *c == nil {
		made, err := p.conn(ctx)
		if err != nil {
			return err
		}
		*c = made
	}
	if p.message != nil {
		p.message(&m)
	}
	if !p.noDeadline {
		it := *c
		stop := context.AfterFunc(ctx, func() { _ = it.SetDeadline(time.Unix(1, 0)) })
		defer stop()
	}
	var a answer
	err := (*c).enc.Encode(request{publishtest.Received{Message: m.Message, Replay: m.Replay}, m.Source, p.expired.Load(), m.Payload == nil})
	if err == nil {
		err = (*c).dec.Decode(&a)
	}
	if err != nil {
		p.release(*c, err)
		*c = nil
		return err
	}
	switch a.Error {
	case "":
		return nil
	case "no destination":
		return relay.Permanent(fmt.Errorf("topic %s has no destination: make it", m.Topic))
	case "full", "not yet":
		return relay.Backpressure(errors.New(a.Error))
	case "expired":
		return relay.Unavailable(errors.New(a.Error))
	case "duplicate":
		return errors.New(a.Error)
	default:
		return relay.Permanent(errors.New(a.Error))
	}
}
