package main

import (
	"context"
	"math/rand/v2"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// A scene is what -workloads chooses: the messages, the handlers' work, and the way to the database.
type scene struct {
	name       string
	source     *trial.Source
	kinds      []kind
	instances  int  // of our consumer
	fail       int  // the default of -fail
	sharedRows bool // each message also updates one of the products
	distant    bool // the consumer reaches the database through the delaying proxy
}

func (s scene) String() string { return s.name }

var scenes = []scene{
	{name: "service", source: serviceSource, kinds: serviceKinds, instances: 2},
	{name: "failing", source: serviceSource, kinds: serviceKinds, instances: 2, fail: 100},
	{name: "hot-key", source: serviceSource.OneKey(), kinds: serviceKinds, instances: 2},
	{name: "small", source: sourceOf(100), kinds: serviceKinds, instances: 2},
	{name: "large", source: sourceOf(100 << 10), kinds: serviceKinds, instances: 2},
	{name: "own-rows", source: source, kinds: oneKind, instances: 1},
	{name: "shared-rows", source: source, kinds: oneKind, instances: 1, sharedRows: true},
	{name: "distant", source: source, kinds: oneKind, instances: 1, distant: true},
}

// A kind is a type of message.
type kind struct {
	name       string
	percent    int // of all messages
	statements int // that its handler runs
}

var (
	serviceSource = sourceOf(1 << 10)
	serviceKinds  = []kind{{"placed", 50, 4}, {"paid", 25, 3}, {"shipped", 15, 3}, {"changed", 7, 5}, {"refunded", 3, 5}}
	oneKind       = []kind{{"x", 100, 1}}
)

// sourceOf returns a source of payloads of that size.
func sourceOf(size int) *trial.Source {
	return trial.NewSource(outbox.Message{Topic: "t", Key: "k"}, 1, size)
}

// kindOf returns the type of message n. It is independent of the key.
func (s scene) kindOf(n int) kind {
	lot := int(rand.NewPCG(2, uint64(n)).Uint64() % 100) //nolint:gosec // any seed will do
	i := 0
	for ; lot >= s.kinds[i].percent; i++ {
		lot -= s.kinds[i].percent
	}
	return s.kinds[i]
}

// typed returns a sender that gives each message its type, and then calls send.
func (s scene) typed(send trial.Sender) trial.Sender {
	return func(ctx context.Context, messages ...outbox.Message) error {
		for i, m := range messages {
			_, n := trial.Numbers(m.Payload)
			messages[i].Type = s.kindOf(n).name
		}
		return send(ctx, messages...)
	}
}

// fill sends the first n messages.
func (s scene) fill(ctx context.Context, n int, send trial.Sender) error {
	return s.source.Fill(ctx, n, 1, s.typed(send))
}
