package outbox

import (
	"context"
	"database/sql"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqltx"
)

// wakeups passes wake-ups on to relays.
type wakeups struct {
	mu     sync.Mutex
	next   int
	subs   map[int]func(lanes []int)
	remote *notifier // nil without Config.Notify
	// sending is true while a goroutine signals other processes. again asks that goroutine for one
	// more signal, so that a wake-up during a signal is not lost.
	sending, again bool
}

// notifier signals relays in other processes.
type notifier struct {
	waker dialect.Waker
	db    *sql.DB
}

// notify signals once. It is best effort: polling finds the messages too. It uses its
// own context, since several wake-ups share one signal.
func (n *notifier) notify() {
	ctx, cancel := context.WithTimeout(context.Background(), wakeTimeout)
	defer cancel()
	_ = n.waker.Wake(ctx, n.db)
}

// wakeTimeout bounds one signal to other processes.
const wakeTimeout = 5 * time.Second

// Wake tells relays that messages were committed. Call it after the commit. Relays made from
// this Outbox then poll at once, and so do those of other processes if Config.Notify is set.
// Wake returns at once and never fails: a lost wake-up only delays messages until the next poll.
func (o *Outbox) Wake() { o.wakeups.wake(nil) }

// WakeKeys is [Outbox.Wake] for a caller that knows the keys of the committed messages. If a
// relay made from this Outbox still holds their lanes, it reads them without a poll.
// [Outbox.InTx] does this itself.
func (o *Outbox) WakeKeys(keys ...string) {
	lanes := make([]int, len(keys))
	for i, key := range keys {
		if key == "" { // such a message can be in any lane
			o.Wake()
			return
		}
		lanes[i] = dialect.LaneOfKey(dialect.KeyHash(key), o.tables.Lanes)
	}
	o.wakeups.wake(lanes)
}

func (w *wakeups) wake(lanes []int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, wake := range w.subs {
		wake(lanes)
	}
	if w.remote == nil {
		return
	}
	if w.sending {
		w.again = true
		return
	}
	w.sending = true
	go w.send()
}

// afterCommit wakes the relays after tx commits, if its owner watches it.
func (w *wakeups) afterCommit(tx Tx, messages []dialect.Message) {
	watch := sqltx.WatchOf(tx)
	if watch == nil {
		return
	}
	var lanes []int
	for i := range messages {
		if messages[i].Delay > 0 { // only a poll can find it
			lanes = nil
			break
		}
		lanes = append(lanes, messages[i].Lane)
	}
	watch.After(func() { w.wake(lanes) })
}

func (w *wakeups) send() {
	for {
		w.remote.notify()
		w.mu.Lock()
		if !w.again {
			w.sending = false
			w.mu.Unlock()
			return
		}
		w.again = false
		w.mu.Unlock()
	}
}

// OnWake registers wake to run at every [Outbox.Wake] until stop is called. wake must
// not block, and must call neither stop nor Wake.
func (o *Outbox) OnWake(wake func()) (stop func()) {
	return o.OnWakeLanes(func([]int) { wake() })
}

// OnWakeLanes is [Outbox.OnWake] with the lanes that have new ready messages. The list is
// empty if they are unknown, and may repeat a lane. The rules for wake are the same, and it must
// not change or keep the list.
func (o *Outbox) OnWakeLanes(wake func(lanes []int)) (stop func()) {
	w := &o.wakeups
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.subs == nil {
		w.subs = make(map[int]func([]int))
	}
	id := w.next
	w.next++
	w.subs[id] = wake
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.subs, id)
	}
}

// written collects the lanes that each transaction of [Outbox.InTx] has written to.
type written struct {
	mu    sync.Mutex
	lanes map[*sql.Tx][]int
}

func (w *written) begin(tx *sql.Tx) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.lanes == nil {
		w.lanes = make(map[*sql.Tx][]int)
	}
	w.lanes[tx] = nil
}

// add records the messages' lanes, if InTx began the transaction. A delayed message marks the
// lanes as unknown, because only a poll can find it.
func (w *written) add(in Tx, messages []dialect.Message) {
	tx, _ := in.(*sql.Tx)
	w.mu.Lock()
	defer w.mu.Unlock()
	lanes, ok := w.lanes[tx]
	if !ok {
		return
	}
	for i := range messages {
		if messages[i].Delay > 0 {
			delete(w.lanes, tx)
			return
		}
		if lane := messages[i].Lane; !slices.Contains(lanes, lane) {
			lanes = append(lanes, lane)
		}
	}
	w.lanes[tx] = lanes
}

// end forgets tx and returns its lanes.
func (w *written) end(tx *sql.Tx) []int {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer delete(w.lanes, tx)
	return w.lanes[tx]
}
