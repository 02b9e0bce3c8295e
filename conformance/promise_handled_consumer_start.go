package conformance

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/receive"
)

var startPassesOlderRevisions = Scenario{
	Name:    "Consumer/StartPassesOlderRevisions",
	Promise: "a consumer with a start begins a key at its lowest revision after that start, even if a higher one comes first",
	Needs:   []Need{Revisions},
	lanes:   1,
	run: func(t *trial) {
		in := t.second()
		t.start()
		f := &countedFeed{feed: &feed{t: t}}
		f.waiting.Store(1)
		c := t.newConsumer(in, consumer.Config{Revisions: true, Source: f, Receive: receive.Config{Start: time.Now()}}, nil)
		t.background("a consumer", c.Run)
		key, other := t.incoming(t.messages("key", 5)[2:]...), t.incoming(t.messages("other", 1)...)
		f.add(1, deliveries(key[2], key[1], other[0])...)
		t.awaitWaiting(in, 1, 0, 1)
		t.awaitEffects("the key that begins at 1", other[0])
		f.add(1, deliveries(key[0])...)
		t.await("the feed to be empty", f.drained)
		f.waiting.Store(0)
		t.awaitWaiting(in, 0, 0, 0)
		t.finishWithoutDuplicates()
	},
}

// A countedFeed is a feed that can start at a time, and reports a count.
type countedFeed struct {
	*feed
	waiting atomic.Int64
}

// StartingAt implements [receive.Starter].
func (f *countedFeed) StartingAt(time.Time) receive.Source { return f }

// Receive implements [receive.Source].
func (f *countedFeed) Receive(ctx context.Context, sink receive.Sink) error {
	var counting sync.WaitGroup
	defer counting.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	counting.Go(func() {
		for more := true; more; more = backoff.Sleep(ctx, poll) {
			sink.Waiting(f.waiting.Load())
		}
	})
	return f.feed.Receive(ctx, sink)
}
