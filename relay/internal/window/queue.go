package window

import (
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay/internal/class"
	"github.com/outbox-suite/outbox/relay/internal/gate"
)

type name struct {
	dialect.TopicType
	Flow *class.Flow
	Gate *gate.Gate
	Kind Kind
}

// Queue holds the items of one class, topic, gate and kind that wait for a publish call. Each is the head of its key.
type Queue struct {
	name
	items []*Item
}

// Len returns the number of items.
func (q *Queue) Len() int { return len(q.items) }

// Holds reports whether the queue has an item of the kind.
func (q *Queue) Holds(k Kind) bool { return q.Kind == k && len(q.items) > 0 }

// Front returns the oldest item.
func (q *Queue) Front() *Item { return q.items[0] }

// Take removes and returns up to n of the oldest items. The caller must pass each to [Window.Finish] or [Window.Return].
func (q *Queue) Take(n int) (taken []*Item) {
	n = min(n, len(q.items))
	taken = q.items[:n:n]
	q.items = q.items[n:]
	for _, it := range taken {
		it.taken = true
	}
	return taken
}

// TakeIf is like [Queue.Take] for the items that match.
func (q *Queue) TakeIf(match func(*Item) bool) (taken []*Item) {
	q.items = slices.DeleteFunc(q.items, func(it *Item) bool {
		it.taken = match(it)
		if it.taken {
			taken = append(taken, it)
		}
		return it.taken
	})
	return taken
}

// Pop is like [Queue.Take] for the oldest item.
func (q *Queue) Pop() *Item { return q.Take(1)[0] }

// Upcoming returns up to most items that are likely to be taken after the given ones: the queue's
// own, and then the next of each key in turn. In each key it stops at the first item that ok rejects.
func (q *Queue) Upcoming(taken []*Item, most int, ok func(*Item) bool) (upcoming []*Item) {
	line := slices.Clone(q.items)
	for _, it := range taken {
		line = append(line, it.next)
	}
	for i := 0; i < len(line) && len(upcoming) < most; i++ {
		if it := line[i]; it != nil && !it.taken && ok(it) {
			upcoming = append(upcoming, it)
			line = append(line, it.next)
		}
	}
	return upcoming
}

// Has reports whether n items of a flow could be taken now, counting those that follow in their keys.
func (w *Window) Has(n int, f *class.Flow) bool {
	for _, q := range w.queues {
		for i := 0; q.Flow == f && i < len(q.items); i++ {
			n -= q.items[i].run()
			if n <= 0 {
				return true
			}
		}
	}
	return false
}

// run counts the items of a head's flow at the start of its key. Ignored messages may stand between them.
func (it *Item) run() int {
	n := 0
	for next := it; next != nil; next = next.next {
		if next.Flow == it.Flow {
			n++
		} else if !next.Flow.Class.Ignored() {
			break
		}
	}
	return n
}

func (w *Window) push(it *Item) {
	n := name{it.TopicType(), it.Flow, it.Gate, it.Kind}
	q := w.byName[n]
	if q == nil {
		q = &Queue{name: n}
		w.byName[n] = q
		w.queues = append(w.queues, q)
	}
	q.items = append(q.items, it)
}

// Regroup calls change for each waiting item, and then sorts the heads into queues again.
func (w *Window) Regroup(change func(*Item)) {
	for _, q := range w.queues {
		q.items = nil
	}
	for _, it := range w.items {
		if it.Outcome == Waiting {
			change(it)
			if it.head && !it.taken {
				w.push(it)
			}
		}
	}
}

// Queues returns the queues, the least recently served first. Some may be empty.
func (w *Window) Queues() []*Queue { return w.queues }

// Served moves a queue to the end.
func (w *Window) Served(q *Queue) {
	i := slices.Index(w.queues, q)
	w.queues = append(slices.Delete(w.queues, i, i+1), q)
}

// Follow extends taken with the later items of the same keys, up to most items in total. In each key it stops at
// the first item that ok rejects. The result is in the order in which the items were read.
func Follow(taken []*Item, most int, ok func(*Item) bool) []*Item {
	for _, it := range taken {
		for it = it.next; it != nil && len(taken) < most && ok(it); it = it.next {
			it.taken = true
			taken = append(taken, it)
		}
	}
	slices.SortFunc(taken, byOrder)
	return taken
}

// TakeKeys takes up to most items from first, and then from the other queues. It follows each key before it takes the
// next, and takes each item that admit accepts. The result is in the order in which the items were read.
func (w *Window) TakeKeys(first *Queue, most int, admit func(*Item) bool) (taken []*Item) {
	for _, q := range slices.Concat([]*Queue{first}, w.queues) {
		for q.Len() > 0 && len(taken) < most && admit(q.Front()) {
			key := Follow(q.Take(1), most-len(taken), admit)
			taken = append(taken, key...)
		}
	}
	slices.SortFunc(taken, byOrder)
	return taken
}

func byOrder(a, b *Item) int { return a.order - b.order }

// Return puts a taken item back, unless it already has an outcome.
func (w *Window) Return(it *Item) {
	it.taken = false
	if it.Head() {
		w.push(it)
	}
}
