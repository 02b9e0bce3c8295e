package window

import (
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// This file tells a read what the window has.

// Known lists the keys and rows that a read must skip because they are in the window. Get it before
// the read starts, since the read may return rows that are settled while it runs.
type Known struct {
	Keys map[int64]bool
	Rows map[dialect.Ref]bool // items whose key is not in Keys, if they are in the table being read
	Load Load                 // the load of Rows
}

// Empty reports whether the window was empty.
func (k Known) Empty() bool { return k.Rows == nil }

// Known returns what the next read must skip. If the read is for due messages, the keys of blocked
// rows are not skipped, because those rows wait for exactly these due messages.
func (w *Window) Known(due bool) (k Known) {
	if len(w.items) == 0 {
		return k
	}
	k = Known{Keys: make(map[int64]bool), Rows: make(map[dialect.Ref]bool)}
	for _, it := range w.items {
		if it.HoldsKey() && (!due || !it.Row.Blocked) {
			k.Keys[it.Row.KeyHash.V] = true
		} else if it.Parked() == due { // a Ref is unique only within its table
			k.Rows[it.Row.Ref()] = true
			k.Load = k.Load.Plus(it.Load())
		}
	}
	return k
}

// FirstReady returns the first new message above a seq that waits for a call, or for an older one of its key. It returns nil if there is none.
func (w *Window) FirstReady(after int64) *Item {
	for _, it := range w.items {
		if it.Kind == Ready && it.Outcome == Waiting && !it.taken && it.Row.Seq > after {
			return it
		}
	}
	return nil
}

// LastSeq returns the highest seq among the window's ready rows.
func (w *Window) LastSeq() (seq int64) {
	for _, it := range w.items {
		if !it.Parked() {
			seq = max(seq, it.Row.Seq)
		}
	}
	return seq
}

// SlowKeys returns the keys that have only parked items, and have waited since before the given time.
func (w *Window) SlowKeys(before time.Time) map[int64]bool {
	keys := make(map[int64]bool)
	for _, it := range w.items {
		if it.Row.KeyHash.Valid && it.Outcome == Waiting && it.Read.Before(before) {
			keys[it.Row.KeyHash.V] = true
		}
	}
	for _, it := range w.items {
		if it.Row.KeyHash.Valid && !it.Parked() {
			delete(keys, it.Row.KeyHash.V)
		}
	}
	return keys
}

// AppendReady appends the window's ready rows to refs.
func (w *Window) AppendReady(refs []dialect.Ref) []dialect.Ref {
	for _, it := range w.items {
		if !it.Parked() {
			refs = append(refs, it.Row.Ref())
		}
	}
	return refs
}
