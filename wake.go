package outbox

import (
	"context"
	"database/sql"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/dialect"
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
func (o *Outbox) Wake() { o.wakeups.Wake(nil) }

// WakeKeys is [Outbox.Wake] for a caller that knows the keys of the committed messages. If a
// relay made from this Outbox still holds their lanes, it reads them without a poll.
// Pass one key for each message: a relay that finds more messages polls more often.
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
	o.wakeups.Wake(lanes)
}

// Wake implements sqltx.Waker.
func (w *wakeups) Wake(lanes []int) {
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
// empty if they are unknown or thousands of messages are new, and may repeat a lane. The rules for wake are the same, and it must
// not change or keep the list. To wake a relay that was made from another Outbox, pass its
// method WakeLanes.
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
