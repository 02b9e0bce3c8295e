package relay

import (
	"errors"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// This file forms and splits the batches of a consumer's handlers. A shared transaction is a batch too.
//
// Each half of a failed batch is a call of its own, with a whole timeout. Splitting inside one call would spend the
// timeout on the first halves. Each lane fills its own batch, because gathering messages from several lanes would tie
// their leases together.

// batcher forms and splits batches.
type batcher struct {
	*loop
	clock *clock
	parts int // counts the parts of failed batches
}

// awaitsBatch reports whether a queue waits for more messages, to fill its handler's batch.
func (b *batcher) awaitsBatch(h *hold, q *window.Queue) bool {
	c := q.Flow.Class
	it := q.Front()
	switch {
	case !c.IsHandler() || c.Rules.Wait == 0:
		return false
	case q.Kind != window.Ready, it.Part != 0: // a retry, or a part of a failed batch, has waited before
		return false
	case h.reader.ready.hasBacklog(), b.cfg.UntilEmpty: // the window has no room for more, or no more will come
		return false
	case h.window.Has(c.BatchSize(b.now), q.Flow):
		return false
	default:
		left := c.Rules.Wait - max(0, it.Row.Age)
		return !b.reachedOrSetTimer(it.Read.Add(left))
	}
}

// refillAfter is the least time between two reads of a batch that waits.
const refillAfter = 50 * time.Millisecond

// refillBatch takes a waiting batch out of the window if reads have skipped newer messages of
// its keys. The next read gets them all. The wait goes on, since it counts from a message's age.
func (b *batcher) refillBatch(h *hold, q *window.Queue) {
	mayHaveMore := h.reader.skipped && !h.reader.running()
	if !mayHaveMore || q.Len() == 0 || !b.awaitsBatch(h, q) {
		return
	}
	first := q.Front()
	if first.Row.Age < 0 { // the database's clock has gone back, so the wait would begin anew
		return
	}
	delay := max(refillAfter, min(first.Row.Age/4, time.Second))
	if !b.reachedOrSetTimer(first.Read.Add(delay)) {
		return
	}
	for q.Len() > 0 && q.Front().Part == 0 {
		h.window.Finish(q.Pop(), window.Left)
	}
	h.reader.keysFreed()
}

// takeBatch takes the messages for a handler's next call, from all topics. It takes one key after the other, which
// leaves keys for further calls. Ignored messages go along with their keys, and count only toward allowed.
func (b *batcher) takeBatch(h *hold, q *window.Queue, allowed int) []*window.Item {
	first := q.Front()
	room := b.batchSize(h, q)
	if room <= 1 || !b.mayJoin(first, first) {
		return q.Take(1)
	}
	admit := func(it *window.Item) bool {
		switch {
		case !b.mayJoin(it, first):
			return false
		case it.Flow == q.Flow && room > 0:
			room--
			return true
		default:
			return it.Flow.Class.Ignored() && !it.Head()
		}
	}
	return h.window.TakeKeys(q, allowed, admit)
}

// batchSize returns the most messages for a queue's next call. Messages share a transaction only if they would wait otherwise.
func (b *batcher) batchSize(h *hold, q *window.Queue) int {
	c := q.Flow.Class
	backlog := h.reader.urgent || h.window.Waiting > c.Free()
	if q.Flow.Single() || c.Rules.Shares && !backlog {
		return 1
	}
	return c.BatchSize(b.now)
}

// mayJoin reports whether a message may be in one batch with first, apart from its type. One that has failed before goes alone.
func (b *batcher) mayJoin(it, first *window.Item) bool {
	goesAlong := it.Flow.Class.Ignored() && it.Gate == nil && len(first.Gate.Paces()) == 0 // a pace would count it
	sameRules := it.Kind == first.Kind && (it.Gate == first.Gate || goesAlong)
	if !sameRules || it.Part != first.Part || b.clock.expired(b.loop, it) {
		return false
	}
	return it.Row.Attempts == 0 && frozen.KindOf(it.Row.LastReason) != frozen.Split
}

// noteBatch adapts the size of a handler's batches to the result of a call.
func (b *batcher) noteBatch(c *call, err error) {
	of := c.Flow.Class
	if !of.IsHandler() || interrupted(err) {
		return
	}
	of.Called(b.now.Sub(c.Began), c.ownItems(), err == nil)
	if !isSplit(err) {
		return
	}
	if isConflict(err) || errors.Is(err, errPublishTimeout) || of.SharesTx() {
		of.FallBack(b.now, c.Began)
	}
}

// ownItems counts the call's messages, without the ignored ones that go along.
func (c *call) ownItems() int {
	n := 0
	for _, it := range c.items {
		if it.Flow == c.Flow {
			n++
		}
	}
	return n
}

// shouldSplit reports whether err asks to split a batch. One that timed out or was interrupted leaves the window instead.
func shouldSplit(err error) bool {
	return isSplit(err) && !interrupted(err) && !errors.Is(err, errPublishTimeout)
}

// split halves a batch that failed. A shared transaction becomes single messages, since
// each further failure would repeat outside calls. The parts stay in the window.
func (b *batcher) split(c *call, err error) {
	singly := c.Flow.Class.SharesTx()
	for i, it := range c.items {
		if singly || i == 0 || i == len(c.items)/2 {
			b.parts++
		}
		it.Part = b.parts
		it.Err = err
	}
}

func isSplit(err error) bool {
	_, ok := errors.AsType[*handling.SplitError](err)
	return ok
}

// isConflict reports whether other transactions, and none of its messages, made a batch fail.
func isConflict(err error) bool {
	split, ok := errors.AsType[*handling.SplitError](err)
	return ok && split.Conflict
}
