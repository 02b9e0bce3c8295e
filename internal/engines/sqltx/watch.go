package sqltx

import (
	"database/sql"
	"reflect"
	"sync"

	"github.com/outbox-suite/outbox/dialect"
)

// watched maps each watched transaction to its *Watch. Only wake-ups depend on it, and a poll makes up for a missed one.
var watched sync.Map

// A Waker wakes the relays of one outbox. The lanes are empty if they are unknown.
type Waker interface{ Wake(lanes []int) }

// A Watch collects the wake-ups that must follow the commit of a transaction. Package sql has no such hook,
// so whoever commits must call [Watch.Committed].
type Watch struct {
	tx      dialect.Tx
	mu      sync.Mutex
	wakeUps []wakeUp
}

// A wakeUp is what a transaction has written to one outbox.
type wakeUp struct {
	waker Waker
	lanes []int // one for each ready message
	poll  bool  // a message is delayed, or there are too many to list
}

// mostListed bounds a wake-up's list, so that a long transaction's memory stays flat.
const mostListed = 4096

// NewWatch watches tx until [Watch.Stop].
func NewWatch(tx dialect.Tx) *Watch {
	w := new(Watch)
	if isKey(tx) {
		w.tx = tx
		watched.Store(tx, w)
	}
	return w
}

// WatchOf returns the watch of tx, or nil if it has none.
func WatchOf(tx dialect.Tx) *Watch {
	if !isKey(tx) {
		return nil
	}
	found, _ := watched.Load(tx)
	w, _ := found.(*Watch)
	return w
}

// isKey reports whether tx can be a map's key.
func isKey(tx dialect.Tx) bool {
	_, plain := tx.(*sql.Tx)
	return plain || reflect.ValueOf(tx).Comparable()
}

// Add makes the commit wake an outbox, and adds the messages' lanes to that wake-up.
func (w *Watch) Add(waker Waker, messages []dialect.Message) {
	w.mu.Lock()
	defer w.mu.Unlock()
	u := w.wakeUpOf(waker)
	for i := range messages {
		m := &messages[i]
		if m.Delay > 0 || len(u.lanes) == mostListed {
			u.poll = true
		} else {
			u.lanes = append(u.lanes, m.Lane)
		}
	}
}

func (w *Watch) wakeUpOf(waker Waker) *wakeUp {
	for i := range w.wakeUps {
		if w.wakeUps[i].waker == waker {
			return &w.wakeUps[i]
		}
	}
	w.wakeUps = append(w.wakeUps, wakeUp{waker: waker})
	return &w.wakeUps[len(w.wakeUps)-1]
}

// Committed wakes each outbox once.
func (w *Watch) Committed() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, u := range w.wakeUps {
		if u.poll {
			u.waker.Wake(nil)
		} else {
			u.waker.Wake(u.lanes)
		}
	}
}

// Stop ends the watch.
func (w *Watch) Stop() { watched.Delete(w.tx) }
