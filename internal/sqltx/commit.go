package sqltx

import (
	"database/sql"
	"reflect"
	"sync"

	"github.com/outbox-suite/outbox/dialect"
)

// watched maps each watched transaction to its *Watch.
var watched sync.Map

// A Watch collects work that must follow the commit of a transaction. Package sql has no such hook,
// so whoever commits must call [Watch.Committed].
type Watch struct {
	tx    dialect.Tx
	mu    sync.Mutex
	after []func()
}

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

// After registers f to run after the commit.
func (w *Watch) After(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.after = append(w.after, f)
}

// Committed runs the registered functions.
func (w *Watch) Committed() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, f := range w.after {
		f()
	}
}

// Stop ends the watch.
func (w *Watch) Stop() { watched.Delete(w.tx) }
