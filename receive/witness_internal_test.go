package receive

import (
	"testing"
	"time"
)

// The timer may fire just before a stop, and get the lock after it. The database may be closed by then.
func TestNoCheckFollowsTheLast(t *testing.T) {
	r := &Receiver{witness: witness{checking: make(chan struct{}, 1), timer: time.NewTimer(time.Hour)}}
	checks := func() bool {
		r.witness.checked = []commit{{}} // so old that a check forgets it without a query
		r.keepWatching()
		return len(r.witness.checked) == 0
	}
	if !checks() {
		t.Fatal("no check ran before the stop")
	}
	r.stopWatching(t.Context())
	if checks() {
		t.Error("a check ran after the stop")
	}
}
