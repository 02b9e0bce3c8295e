package standin

import (
	"slices"
	"sync"
	"sync/atomic"
)

// A Watcher shows a test what a stand-in executes.
type Watcher struct{ f atomic.Pointer[func(string)] }

// Watch calls f with every text that a client has run with success, until stop is called.
func (w *Watcher) Watch(f func(text string)) (stop func()) {
	w.f.Store(&f)
	return func() { w.f.Store(nil) }
}

// Record is like Watch, but returns a function that lists the texts so far.
func (w *Watcher) Record() (executed func() []string, stop func()) {
	var mu sync.Mutex
	var list []string
	stop = w.Watch(func(text string) {
		mu.Lock()
		defer mu.Unlock()
		list = append(list, text)
	})
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(list)
	}, stop
}

// Executed reports a text that has succeeded.
func (w *Watcher) Executed(text string) {
	if f := w.f.Load(); f != nil {
		(*f)(text)
	}
}
