package receive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/handling/position"
)

// This file notices that a topic has moved from a subscription to another source, without a [position.Handover]. What the
// subscriber had not read is then in no broker. A subscription that still runs gets the time to catch up.

// The reports list no more than these.
const mostReaders, mostTopics = 16, 40

// longestDown is how long a second source may be down when another first brings one of its topics.
const longestDown = time.Hour

// handovers is what a receiver knows about the consumer's subscriptions.
type handovers struct {
	mu      sync.Mutex
	readers map[any]position.Reader // its own, by source
	topics  map[string]bool         // those that it has got in other ways
	loaded  time.Time               // or zero
	open    []position.Key          // the positions that did not allow this source to take over, at its start
	closed  []position.Key          // and those that awaited a successor
	looked  time.Time
}

// load takes the positions at the receiver's start.
func (h *handovers) load(snapshot position.Snapshot, source string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.loaded, h.open, h.closed = time.Now(), nil, nil
	for key, p := range snapshot.Positions {
		switch handover := snapshot.Handover(key); {
		case key.Broker != position.Subscription || key.Partition == position.Aside:
		case handover == position.Closed:
			h.closed = append(h.closed, key)
		case !handover.Allows(source) && p.Reader != "": // one that only 0.9.0 has moved may have been given up long ago
			h.open = append(h.open, key)
		}
	}
}

// began returns the time of the last load.
func (h *handovers) began() time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.loaded
}

// tracking returns that part of the report.
func (h *handovers) tracking() position.Tracking {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := position.Tracking{Tracks: true, Readers: slices.Compact(slices.Sorted(maps.Values(h.readers)))}
	if len(t.Readers) > mostReaders {
		t.Readers = append(t.Readers[:mostReaders], position.More)
	}
	if len(h.topics) > mostTopics {
		t.Topics = []string{position.More}
		return t
	}
	for _, topic := range slices.Sorted(maps.Keys(h.topics)) {
		t.Topics = append(t.Topics, position.Tag(topic))
	}
	return t
}

// noteReader notes one of the receiver's subscriptions, and tells the other receivers once its producer is known.
func (r *Receiver) noteReader(ctx context.Context, source any, reader position.Reader) {
	h := &r.handovers
	h.mu.Lock()
	old := h.readers[source]
	known := reader.Producer() != ""
	if known || old == "" {
		h.readers[source] = reader
	}
	h.mu.Unlock()
	if known && reader != old {
		r.change(func(s *outbox.ReceiverState) { s.Producer = reader.Producer() })
		r.report(ctx)
	}
}

// noteTopics notes the topics of a batch. It reports whether one of them is new, and has an open position.
func (h *handovers) noteTopics(messages []message) (meets bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range messages {
		if i > 0 && messages[i].Topic == messages[i-1].Topic {
			continue
		}
		topic := position.Name(messages[i].Topic)
		if h.topics[topic] {
			continue
		}
		isOpen := slices.ContainsFunc(h.open, func(key position.Key) bool { return key.Topic == topic })
		if isOpen || len(h.topics) <= mostTopics {
			h.topics[topic], meets = true, meets || isOpen
		}
	}
	return meets
}

// watchHandovers checks the open positions before a batch is stored, unless that comes from a subscription.
func (r *Receiver) watchHandovers(ctx context.Context, b *batch) error {
	if len(b.moves) > 0 && b.moves[0].Broker == position.Subscription {
		return nil
	}
	h := &r.handovers
	if h.began().IsZero() { // a relay publishes to the receiver
		snapshot, err := position.TableOf(r.engine, r.outbox.DB()).Look(ctx)
		if err != nil {
			return r.storeError(ctx, "read the position", err)
		}
		h.load(snapshot, "")
	}
	return r.checkHandovers(ctx, h.noteTopics(b.messages))
}

// due returns the positions to look at. Unless one is new, that is so only every few seconds.
func (h *handovers) due(isNew bool) (keys []position.Key) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if isNew {
		h.looked = time.Time{}
	}
	if time.Since(h.looked) < reportEvery/2 {
		return nil
	}
	keys = slices.DeleteFunc(slices.Clone(h.open), func(key position.Key) bool { return !h.topics[key.Topic] })
	if len(h.readers) == 0 || len(h.topics) > 0 { // the receiver is more than a subscription
		keys = append(keys, h.closed...)
	}
	return keys
}

// checkHandovers reports a loss for each open position whose topic now comes here, and that no subscription reads. It
// becomes the successor of those, and of the closed ones.
func (r *Receiver) checkHandovers(ctx context.Context, isNew bool) error {
	h, keep := &r.handovers, keeper{r.positions, r}
	keys := h.due(isNew)
	if len(keys) == 0 {
		return nil
	}
	snapshot, err := keep.Read(ctx)
	if err != nil {
		return err
	}
	snapshot.Receivers = append(snapshot.Receivers, position.Receiver{Tracking: h.tracking(), Running: true})
	var settled []position.Key
	source := r.State().Source
	for _, key := range keys {
		p, handover := snapshot.Positions[key], snapshot.Handover(key)
		isOpen := !handover.Allows(source) && p.Reader != ""
		if isOpen && h.mayReturn(snapshot, p) {
			continue
		}
		if isOpen {
			if _, err := r.lose(ctx, abandoned(p)); err != nil {
				return err
			}
		}
		if isOpen || handover == position.Closed {
			err := keep.Move(ctx, snapshot.HandOver(key, position.ClosedFor(source)))
			if err != nil && !errors.Is(err, position.ErrElsewhere) { // another instance may be faster
				return err
			}
		}
		settled = append(settled, key)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	isSettled := func(key position.Key) bool { return slices.Contains(settled, key) }
	h.open, h.closed, h.looked = slices.DeleteFunc(h.open, isSettled), slices.DeleteFunc(h.closed, isSettled), time.Now()
	return nil
}

// mayReturn reports whether a position's subscription runs, or may be a second source that is only down. That needs a sign:
// it has run beside this receiver, or the topic is expected here anyway.
func (h *handovers) mayReturn(snapshot position.Snapshot, p position.Position) bool {
	down, known := snapshot.DownFor(p.Reader)
	return known && down <= longestDown && (down <= time.Since(h.began()) || snapshot.HasSecondSource(p.Topic))
}

// abandoned describes the loss of what a subscription had not read.
func abandoned(p position.Position) Loss {
	pos, at, generation := p.Subscribed()
	since := time.UnixMicro(at)
	if at == 0 { // it had read nothing
		since = p.Moved.Add(-outbox.DefaultMaxLag)
	}
	return Loss{
		ID: fmt.Sprint("left ", p.Incarnation, " at ", pos, " in ", generation), Topic: p.Topic, OneTopic: true, Since: since,
		Reason: "the topic now comes from another source, which may lack what the consumer's subscription had not read: " +
			"before such a switch, run outbox close-position",
	}
}
