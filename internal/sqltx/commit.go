package sqltx

import (
	"database/sql"
	"sync"

	"github.com/outbox-suite/outbox/dialect"
)

// watched maps each watched *sql.Tx to its *Watch.
var watched sync.Map

// A Watch collects work that must follow the commit of a transaction. Package sql has no such hook,
// so whoever commits must call [Watch.Committed].
type Watch struct {
	tx    *sql.Tx
	mu    sync.Mutex
	after []func()
}

// NewWatch watches tx until [Watch.Stop].
func NewWatch(tx *sql.Tx) *Watch {
	w := &Watch{tx: tx}
	watched.Store(tx, w)
	return w
}

// WatchOf returns the watch of tx, or nil if it has none.
func WatchOf(tx dialect.Tx) *Watch {
	plain, _ := tx.(*sql.Tx)
	found, _ := watched.Load(plain)
	w, _ := found.(*Watch)
	return w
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
