package mysql

import (
	"sync/atomic"
	"time"
)

// hintLifetime is how long a hint stays valid.
const hintLifetime = 250 * time.Millisecond

// A hint is a flag that expires. It records a recent observation that selects a cheaper query. The zero hint is unset.
type hint struct{ until atomic.Int64 }

// set renews the hint if observed is true, and ends it otherwise.
func (h *hint) set(observed bool) {
	var until time.Duration
	if observed {
		until = monotonic() + hintLifetime
	}
	h.until.Store(int64(until))
}

func (h *hint) holds() bool { return int64(monotonic()) < h.until.Load() }
