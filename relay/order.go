package relay

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/outbox-suite/outbox/relay/internal/window"
)

// errOvertakes is the result of a message that a wrapper has passed on too early. It costs no attempt.
var errOvertakes = errors.New("not sent yet, because an earlier message of its key was not accepted")

// An orderGuard keeps the keys of one call in order, whatever a wrapper does with that call: it may
// split it, send its parts concurrently, or fail some messages itself.
type orderGuard struct {
	places []place // the messages of the call

	mu       sync.Mutex
	accepted []bool
	index    map[ref]int // nil until the wrapper passes only a part on
	before   []int       // the index of the previous message of the same key, or -1
}

// place is a message's place in the order.
type place struct {
	ref    ref
	key    string
	hasKey bool
}

// ref identifies a message in a call.
type ref struct {
	seq int64
	id  [16]byte
}

func refOf(m *Message) ref { return ref{seq: m.Seq, id: m.ID} }

func newOrderGuard(messages []Message) *orderGuard {
	g := &orderGuard{places: make([]place, len(messages)), accepted: make([]bool, len(messages))}
	for i := range messages {
		m := &messages[i]
		g.places[i] = place{ref: refOf(m), key: m.Key, hasKey: m.HasKey()}
	}
	return g
}

// publish is a [Middleware] for the inner side of the wrapper. It passes on only the messages that overtake none.
func (g *orderGuard) publish(ctx context.Context, part []Message, next Publisher) []error {
	whole := slices.EqualFunc(g.places, part, func(p place, m Message) bool { return p.ref == refOf(&m) })
	if whole {
		errs := next.Publish(ctx, part)
		g.noteWhole(errs)
		return errs
	}

	errs := all(len(part), errOvertakes)
	allowed, at := g.admit(part)
	if len(allowed) == 0 {
		return errs
	}
	results := next.Publish(ctx, allowed)
	for n, err := range onePerMessage(results, len(allowed)) {
		errs[at[n]] = err
	}
	g.notePart(part, errs)
	return errs
}

// admit returns the messages that may go, and their indexes in part. The message before each is accepted, or goes first.
func (g *orderGuard) admit(part []Message) (allowed []Message, at []int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.index == nil {
		g.link()
	}
	going := make(map[int]bool, len(part))
	for n := range part {
		if i, known := g.index[refOf(&part[n])]; known {
			before := g.before[i]
			if before >= 0 && !g.accepted[before] && !going[before] {
				continue
			}
			going[i] = true
		}
		allowed = append(allowed, part[n])
		at = append(at, n)
	}
	return allowed, at
}

// link fills index and before.
func (g *orderGuard) link() {
	g.index = make(map[ref]int, len(g.places))
	g.before = slices.Repeat([]int{-1}, len(g.places))
	last := make(map[string]int)
	for i, p := range g.places {
		if !p.hasKey || p.ref.seq == 0 { // a message without a seq comes from a user's test
			continue
		}
		g.index[p.ref] = i
		if before, ok := last[p.key]; ok {
			g.before[i] = before
		}
		last[p.key] = i
	}
}

func (g *orderGuard) noteWhole(errs []error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i, err := range onePerMessage(errs, len(g.places)) {
		if err == nil {
			g.accepted[i] = true
		}
	}
}

func (g *orderGuard) notePart(part []Message, errs []error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for n, err := range errs {
		if i, known := g.index[refOf(&part[n])]; known && err == nil {
			g.accepted[i] = true
		}
	}
}

// passedEarly returns the items of a call that a guard has refused. Call it before any has an outcome. It leaves
// out the first of each key, which has that error only if the wrapper has copied it from another message.
func passedEarly(items []*window.Item, errs []error) (early map[*window.Item]bool) {
	for i, it := range items {
		if it.Head() || !errors.Is(errs[i], errOvertakes) {
			continue
		}
		if early == nil {
			early = make(map[*window.Item]bool)
		}
		early[it] = true
	}
	return early
}
