package webhook

import (
	"maps"
	"sync"
	"time"
)

// A memo is a map whose entries expire. Its zero value is empty. It is safe for concurrent use.
type memo[V any] struct {
	mu      sync.Mutex
	entries map[string]entry[V]
	swept   time.Time
}

type entry[V any] struct {
	value V
	until time.Time
}

func (e entry[V]) expired() bool { return !time.Now().Before(e.until) }

// get returns a key's entry, and reports whether it is still valid.
func (m *memo[V]) get(key string) (entry[V], bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.entries[key]
	return e, !e.expired()
}

// keep stores a value for at least d. It never shortens the life of an entry.
func (m *memo[V]) keep(key string, value V, d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.entries == nil {
		m.entries = make(map[string]entry[V])
	}
	now := time.Now()
	if now.Sub(m.swept) > forgetAfter {
		maps.DeleteFunc(m.entries, func(_ string, e entry[V]) bool { return e.expired() })
		m.swept = now
	}
	left := m.entries[key].until.Sub(now)
	m.entries[key] = entry[V]{value, now.Add(max(d, left))}
}

func (m *memo[V]) forget(key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.entries, key)
}
