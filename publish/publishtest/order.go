package publishtest

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/publish/internal/rig"
	"github.com/outbox-suite/outbox/relay"
)

var orderScenarios = []Scenario{
	{
		Name:    "Order/KeyInSequence",
		Promise: "messages of one key that are published one after the other arrive in that order, while other keys are published beside them",
		run:     func(t *trial) { inSequence(t, t.publisher(), func(awaitFailures func(int)) { awaitFailures(0) }) },
	},
	{
		Name:    "Order/AcrossOutage",
		Promise: "when the broker is killed and each message is tried until it is accepted, no message of a key arrives before its predecessor",
		Needs:   []Need{Crash},
		run: func(t *trial) {
			inSequence(t, t.publisher(), func(awaitFailures func(int)) {
				start := t.Kill()
				awaitFailures(4) // the first failures may come from stale connections
				start()
			})
		},
	},
	{
		Name:    "Order/AcrossStall",
		Promise: "when the broker stands still longer than a call may take, no message of a key arrives before its predecessor",
		Needs:   []Need{Stalling},
		run: func(t *trial) {
			p, stall, resume := t.stalling()
			inSequence(t, p, func(awaitFailures func(int)) {
				stall()
				awaitFailures(2)
				resume()
			})
		},
	},
	{
		Name:    "Order/RunInSequence",
		Promise: "a run of a publisher that keeps order arrives in the order of its keys",
		Needs:   []Need{Ordered},
		run:     runInSequence,
	},
	{
		Name:    "Order/RunStopsAtRefusal",
		Promise: "when one message of a run is refused, no later one of its key is accepted or arrives, and other keys are not held up",
		Needs:   []Need{Ordered, Limited},
		run:     runStopsAtRefusal,
	},
	{
		Name:    "Order/RunCutInTheMiddle",
		Promise: "when the connection is cut in a run, a prefix of each key arrives, and retrying the rest keeps the order",
		Needs:   []Need{Ordered, Networked},
		run:     runCutInTheMiddle,
	},
}

// shortCall is the timeout of a call that is expected to time out during a fault.
const shortCall = 500 * time.Millisecond

// inSequence publishes several keys concurrently, retrying each message until it is accepted.
// Halfway through it calls fault, and at the end it checks the order.
//
// fault must call awaitFailures, which returns when each key has failed n more times or has finished. Each
// key's last message is held back until awaitFailures is called, so no key finishes before the fault.
func inSequence(t *trial, p relay.Publisher, fault func(awaitFailures func(n int))) {
	topic := t.Topic()
	const keys, each = 4, 12
	ms := make(map[string][]relay.Message)
	var all []relay.Message
	for k := range keys {
		key := fmt.Sprintf("key-%d", k)
		for range each {
			ms[key] = append(ms[key], t.Message(topic, key))
		}
		all = append(all, ms[key]...)
	}
	var half, done sync.WaitGroup
	half.Add(keys)
	faulty := make(chan struct{})
	unblock := sync.OnceFunc(func() { close(faulty) })
	defer unblock()
	var failures []chan struct{} // one channel per key; closed when the key has finished
	for _, run := range ms {
		failed := make(chan struct{})
		failures = append(failures, failed)
		done.Go(func() {
			defer close(failed)
			reach := sync.OnceFunc(half.Done)
			defer reach()
			for i, m := range run {
				if i == each/2 {
					reach()
				}
				if i == each-1 {
					<-faulty
				}
				accepted := t.persistShort(p, m, failed)
				if !accepted {
					return
				}
			}
		})
	}
	half.Wait()
	fault(func(n int) {
		unblock()
		var waiting sync.WaitGroup
		for _, failed := range failures {
			waiting.Go(func() {
				for range n {
					<-failed
				}
			})
		}
		waiting.Wait()
	})
	done.Wait()
	t.awaitAll(topic, all...)
	t.inOrder(topic, ms, true)
}

// persistShort is like persist for one message, but its calls time out during a fault. The timeout grows with
// each call, so that a slow machine succeeds too. Each failure is signaled on failed if a receiver is waiting.
func (t *trial) persistShort(p relay.Publisher, m relay.Message, failed chan<- struct{}) bool {
	deadline := time.Now().Add(t.target.Patience)
	for limit := shortCall; ; limit = min(limit+shortCall, rig.CallTimeout) {
		err := t.callWithin(limit, p, m)[0]
		switch {
		case err == nil:
			return true
		case relay.IsPermanent(err):
			t.Errorf("a valid message was refused for good: %v", err)
			return false
		case time.Now().After(deadline) || t.Ctx.Err() != nil:
			t.Errorf("a message was not accepted within %v; the last error: %v", t.target.Patience, err)
			return false
		}
		select {
		case failed <- struct{}{}:
		default:
		}
		m.Attempt++
		time.Sleep(rig.RetryEvery)
	}
}

// inOrder checks that each key's messages first arrived in the order given in runs. If whole is
// false, a key's last messages may be missing.
func (t *trial) inOrder(topic string, runs map[string][]relay.Message, whole bool) {
	first := make(map[string][]uuid.UUID)
	seen := make(map[uuid.UUID]bool)
	for _, r := range t.allArrived(topic) {
		if !seen[r.ID] {
			seen[r.ID] = true
			first[r.Key] = append(first[r.Key], r.ID)
		}
	}
	for key, run := range runs {
		place := make(map[uuid.UUID]int)
		for i := range run {
			place[run[i].ID] = i + 1
		}
		got := first[key]
		if whole && len(got) != len(run) {
			t.Errorf("%d messages of key %s were accepted and %d arrived", len(run), key, len(got))
			continue
		}
		for i, id := range got {
			if place[id] != i+1 {
				t.Errorf("message %d of key %s arrived in position %d", place[id], key, i+1)
				break
			}
		}
	}
}

// run returns n messages spread round-robin over keys, both as a list and by key.
func (t *trial) run(topic string, n, keys, size int) ([]relay.Message, map[string][]relay.Message) {
	var all []relay.Message
	byKey := make(map[string][]relay.Message)
	for i := range n {
		m := t.Message(topic, fmt.Sprintf("key-%d", i%keys))
		m.ContentType, m.Payload = "application/octet-stream", make([]byte, size)
		all = append(all, m)
		byKey[m.Key] = append(byKey[m.Key], m)
	}
	return all, byKey
}

func runInSequence(t *trial) {
	p, topic := t.publisher(), t.Topic()
	all, byKey := t.run(topic, 300, 3, 100)
	t.accept(p, all...)
	t.awaitAll(topic, all...)
	t.inOrder(topic, byKey, true)
}

func runStopsAtRefusal(t *trial) {
	p, topic := t.publisher(), t.Topic()
	all, byKey := t.run(topic, 30, 3, 100)
	const bad = 12 // the index of the refused message, which belongs to key-0
	all[bad].Payload = make([]byte, t.target.TooLarge)
	errs := t.undisturbed(p, all...)
	for i, err := range errs {
		switch after := i >= bad && all[i].Key == all[bad].Key; {
		case i == bad && !relay.IsPermanent(err):
			t.Errorf("a message that is too large was not refused for good: %v", err)
		case after && err == nil:
			t.Errorf("message %d was accepted although message %d, before it and of the same key, was refused", i+1, bad+1)
		case !after && all[i].Key == all[bad].Key && err != nil:
			t.Errorf("message %d, before the refused one of its key, was not accepted: %v", i+1, err)
		case all[i].Key != all[bad].Key && relay.IsPermanent(err):
			t.Errorf("message %d of another key was refused for good: %v", i+1, err)
		}
	}
	for _, r := range t.allArrived(topic) {
		for i := bad; i < len(all); i++ {
			if r.ID == all[i].ID && all[i].Key == all[bad].Key {
				t.Errorf("message %d arrived although message %d, before it and of the same key, was refused", i+1, bad+1)
			}
		}
	}
	// Without the refused message, the rest arrives in order.
	var rest []relay.Message
	for i, err := range errs {
		if i != bad && err != nil {
			rest = append(rest, all[i])
		}
	}
	t.deliver(p, rest...)
	key := all[bad].Key
	byKey[key] = slices.DeleteFunc(byKey[key], func(m relay.Message) bool { return m.ID == all[bad].ID })
	t.awaitAll(topic, slices.Delete(all, bad, bad+1)...)
	t.inOrder(topic, byKey, true)
}

func runCutInTheMiddle(t *trial) {
	for cut := 1; cut <= 4; cut++ {
		p, x := t.proxied()
		topic := t.Topic()
		all, byKey := t.run(topic, 120, 3, 4000)
		t.deliver(p, t.messages(t.Topic(), 1)...) // establish the connection
		x.CutAt(cut, cut%2 == 0)
		errs := t.callWithin(4*shortCall, p, all...)
		x.CutAt(-1, false)
		failed := make(map[string]bool)
		var rest []relay.Message
		for i, err := range errs {
			switch key := all[i].Key; {
			case err != nil:
				failed[key] = true
				rest = append(rest, all[i])
			case failed[key]:
				t.Errorf("message %d was accepted although one before it of the same key was not", i+1)
			}
		}
		t.inOrder(topic, byKey, false)
		t.deliver(p, rest...)
		t.awaitAll(topic, all...)
		t.inOrder(topic, byKey, true)
	}
}
