// Package window holds the messages of one lane from their read to their settle, and keeps each
// key in order. It is a state machine without I/O or a clock.
//
// Only a key's first waiting message, its head, can be taken or get an outcome. All waiting
// messages of a key come from one read, because later reads leave the key out. So the window
// needs no order between reads.
package window

import (
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay/internal/class"
	"github.com/outbox-suite/outbox/relay/internal/gate"
)

// Outcome is what became of a row that was read.
type Outcome uint8

// The outcomes.
const (
	Waiting  Outcome = iota // not answered yet
	Left                    // stays in the table, to be read again
	Accepted                // accepted by the broker
	Held                    // follows a failed message of its key
	Failed                  // failed, and will be tried again
	Died                    // blocks its key until an operator acts
	Passed                  // dead, but does not block its key
	Shelved                 // waits for a pause or a pace, or for its tenant's turn
	Expired                 // given up at its deadline
)

// Kind separates messages that must not wait for each other.
type Kind uint8

// The kinds.
const (
	Ready   Kind = iota
	Retry        // parked and due
	Suspect      // parked, and may have ended a process
	Unsent       // gets the outcome of its Err without a call
)

// Item is a row in the window, with the state of its publish.
type Item struct {
	Row     dialect.Row
	Read    time.Time
	Headers map[string]string
	Flow    *class.Flow
	Gate    *gate.Gate
	Kind    Kind
	Outcome Outcome
	// Watched reports whether the row is marked before its call, and Unwanted whether its read asked to skip it.
	Watched, Unwanted bool
	// Mark, if set, stores the row's mark unless that was tried before, and returns the result.
	Mark func() error
	// Part numbers the part of a failed batch that the item is in, or is 0.
	Part int
	// Throttled counts the tries that the broker has refused for its quota.
	Throttled int
	// Deadline is by the database's clock, or zero.
	Deadline time.Time
	// InBacklog reports whether the row is still on a noisy tenant's shelf.
	InBacklog bool
	// Shelf goes with InBacklog, and with the outcome Shelved.
	Shelf int
	// These describe a failure. Until there is one, Due is when a retry came due.
	Counted bool
	Err     error
	Due     time.Time
	Delay   time.Duration

	head, taken, settling bool
	order, depth          int
	next                  *Item // the next item of the same key
}

// Parked reports whether the row is in the parked table.
func (it *Item) Parked() bool { return it.Row.Pos != 0 }

// Load returns the item's load.
func (it *Item) Load() Load { return of(&it.Row) }

// TopicType returns what selects the item's class in a read. The type is empty if the class is the whole topic.
func (it *Item) TopicType() dialect.TopicType {
	if it.Flow.Class.Name == "" {
		return dialect.TopicType{Topic: it.Row.Topic}
	}
	return dialect.TopicType{Topic: it.Row.Topic, Type: it.Row.Type}
}

// Head reports whether the item is its key's first waiting one.
func (it *Item) Head() bool { return it.head && it.Outcome == Waiting }

// Marked reports whether the row's mark may have been stored.
func (it *Item) Marked() bool { return it.Mark != nil }

// Taken reports whether the item was taken, and has not been finished or put back.
func (it *Item) Taken() bool { return it.taken }

// HoldsKey reports whether newer messages of its key must wait for the item's settle.
func (it *Item) HoldsKey() bool {
	return it.Row.KeyHash.Valid && (it.Parked() || it.Outcome != Accepted)
}

// Window is the messages of a lane. The zero value is empty.
type Window struct {
	Load     Load // the load of all items
	Waiting  int  // items without an outcome
	Outcomes int  // items that Collect would return
	KeyWaits bool // one of those is a failure or is parked, so a later read depends on its settle
	Stalled  bool // a key cannot go on until one of those is settled

	items    []*Item // in the order read
	queues   []*Queue
	byName   map[name]*Queue
	last     map[int64]*Item // each key's last item, during Add
	added    int
	keys     int  // the number of heads right after the last Add
	heads    int  // the current number of heads
	advanced bool // a key went on to its next message since ResetFlowing
	left     bool // some items have the outcome Left, for Prune
}

// Add puts the items of one read into the window. They may already have an outcome.
func (w *Window) Add(items []Item) {
	if w.last == nil {
		w.last = make(map[int64]*Item, len(items))
		w.byName = make(map[name]*Queue)
	}
	for i := range items {
		it := &items[i]
		w.items = append(w.items, it)
		w.Load = w.Load.Plus(it.Load())
		w.added++
		it.order = w.added
		if it.Outcome != Waiting {
			w.addOutcome(it)
			continue
		}
		w.Waiting++
		key := it.Row.KeyHash
		if before := w.last[key.V]; key.Valid && before != nil {
			before.next = it
		} else {
			w.promote(it)
		}
		if key.Valid {
			w.last[key.V] = it
		}
	}
	clear(w.last)
	w.keys = w.heads
}

// promote makes an item its key's head.
func (w *Window) promote(it *Item) {
	it.head = true
	w.heads++
	if !it.taken {
		w.push(it)
	}
}

// Finish sets the outcome of a head that was taken. After Accepted, the key's next item becomes the head. After Passed or
// Expired, that waits for the settle: until then a crash could bring the message back, behind newer ones. Otherwise
// the key's other items are held, or left if the head was left.
func (w *Window) Finish(it *Item, o Outcome) {
	w.set(it, o)
	switch {
	case it.next == nil:
	case o == Accepted:
		w.advanced = true
		w.promote(it.next)
	case it.givenUp():
		w.Stalled = true
	case o == Left:
		w.setFollowers(it, Left)
	default:
		w.setFollowers(it, Held)
	}
}

func (it *Item) givenUp() bool { return it.Outcome == Passed || it.Outcome == Expired }

// setFollowers gives an outcome to the later items of a key.
func (w *Window) setFollowers(it *Item, o Outcome) {
	for next := it.next; next != nil; next = next.next {
		w.set(next, o)
	}
}

// Expire finishes a head as Expired, and the key's next items for as long as also is true, so that
// one settle serves all. It puts the key's other items back, and returns the expired ones.
func (w *Window) Expire(head *Item, also func(*Item) bool) []*Item {
	expired := []*Item{head}
	last := head
	for last.next != nil && also(last.next) {
		next := last.next
		last.next = nil // the rest waits for the last, since a settle may succeed only in part
		w.set(last, Expired)
		last = next
		expired = append(expired, last)
	}
	for it := last.next; it != nil; it = it.next {
		it.taken = false
	}
	w.Finish(last, Expired)
	return expired
}

// Unstored records that an item's settle has failed. The items that waited for it are left.
func (w *Window) Unstored(it *Item) {
	if it.givenUp() {
		w.setFollowers(it, Left)
		it.next = nil
	}
}

func (w *Window) set(it *Item, o Outcome) {
	if it.Head() {
		w.heads--
	}
	it.Outcome = o
	it.taken = false
	w.Waiting--
	if o == Left {
		w.left = true
	} else {
		w.addOutcome(it)
	}
}

func (w *Window) addOutcome(it *Item) {
	w.Outcomes++
	if it.Parked() || it.Outcome != Accepted {
		w.KeyWaits = true
	}
}

// Prune removes the items with the outcome Left, and reports whether there were any.
func (w *Window) Prune() bool {
	w.queues = slices.DeleteFunc(w.queues, func(q *Queue) bool {
		idle := len(q.items) == 0
		if idle {
			delete(w.byName, q.name)
		}
		return idle
	})
	left := w.left
	w.left = false
	if left {
		w.remove(func(it *Item) bool { return it.Outcome == Left })
	}
	return left
}

func (w *Window) remove(match func(*Item) bool) {
	w.items = slices.DeleteFunc(w.items, func(it *Item) bool {
		if !match(it) {
			return false
		}
		w.Load = w.Load.Minus(it.Load())
		*it = Item{} // free its payload
		return true
	})
}

// Collect returns the items that have an outcome to store. They stay until Settled.
func (w *Window) Collect() []*Item {
	items := make([]*Item, 0, w.Outcomes)
	for _, it := range w.items {
		if it.Outcome > Left && !it.settling {
			it.settling = true
			items = append(items, it)
		}
	}
	w.Outcomes = 0
	w.KeyWaits = false
	w.Stalled = false
	return items
}

// Settled removes the items that Collect has returned. The keys that waited for that go on.
func (w *Window) Settled() {
	for _, it := range w.items {
		if it.settling && it.givenUp() && it.next != nil {
			w.advanced = true
			w.promote(it.next)
		}
	}
	w.remove(func(it *Item) bool { return it.settling })
}

// Trim gives waiting items the outcome Left until the remaining load is below most. It starts at the end of the keys
// with the most items, and drops heads last, only retries and suspects. It never drops taken or marked items, nor the heads of a failed batch.
func (w *Window) Trim(most Load) {
	var spare []*Item
	for _, it := range w.items {
		if it.Outcome != Waiting {
			continue
		}
		if it.head {
			it.depth = 0
		}
		if it.next != nil {
			it.next.depth = it.depth + 1
		}
		if it.taken || it.Marked() {
			continue
		}
		if !it.head || it.Part == 0 && (it.Kind == Retry || it.Kind == Suspect) {
			spare = append(spare, it)
		}
	}
	slices.SortStableFunc(spare, func(a, b *Item) int { return a.depth - b.depth })
	load := w.Load
	for _, it := range slices.Backward(spare) {
		if load.Below(most) {
			break
		}
		if it.next != nil && it.next.Outcome != Left {
			continue // nothing else could make the next item a head
		}
		load = load.Minus(it.Load())
		w.set(it, Left)
	}
	for _, it := range w.items {
		if it.next != nil && it.next.Outcome == Left {
			it.next = nil
		}
	}
	for _, q := range w.queues {
		q.items = slices.DeleteFunc(q.items, func(it *Item) bool { return it.Outcome == Left })
	}
}

// Flowing reports whether most keys still have messages, and one has gone on to its next since ResetFlowing.
func (w *Window) Flowing() bool { return w.advanced && 2*w.heads > w.keys }

// ResetFlowing begins a new period for Flowing.
func (w *Window) ResetFlowing() { w.advanced = false }
