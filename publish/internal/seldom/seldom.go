// Package seldom limits how often a client replaces its connections, so that a failing broker gets no flood of logins.
package seldom

import (
	"sync/atomic"
	"time"
)

// A Limit allows an action once a second. The zero value is ready to use, and safe for concurrent use.
type Limit struct{ last atomic.Pointer[time.Time] }

// Do calls f, unless it has called a function within the last second.
func (l *Limit) Do(f func()) {
	last := l.last.Load()
	if last != nil && time.Since(*last) < time.Second {
		return
	}
	won := l.last.CompareAndSwap(last, new(time.Now()))
	if won {
		f()
	}
}
