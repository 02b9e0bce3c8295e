package relay

import (
	"math"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// lease is this relay's hold on a lane.
type lease struct {
	dialect.Lease
	// until is the end of the lease by the local monotonic clock, counted from before the
	// request.
	until time.Time
	// since is the time of the claim. published counts messages since then.
	since     time.Time
	published int
	// idle is when a kept lane's last turn ended.
	idle time.Time
	// due reports that the poll saw a due parked message.
	due bool
	// named reports that a wake-up began the turn, and no poll has seen work.
	named bool
	// resumed stands for a turn that is already running, and has now got a worker.
	resumed bool
}

// lanes tracks a relay's lanes. The relay keeps an emptied lane for a moment, which saves
// the next message two commits: a claim and a release.
type lanes struct {
	mu    sync.Mutex
	busy  map[int]bool  // a turn, a claim or a release is under way
	kept  map[int]lease // ours, with nothing to do when last seen
	ended map[int]int64 // when work on each lane last ended
	now   int64         // a logical clock; the real one can repeat a value
	rests map[int]rest  // paused after a failed turn
	miss  bool          // a poll or a wake-up showed work in a busy lane
}

// rest is a lane's pause after consecutive failures.
type rest struct {
	failures int
	until    time.Time
}

func newLanes() *lanes {
	return &lanes{
		busy: make(map[int]bool), kept: make(map[int]lease),
		ended: make(map[int]int64), rests: make(map[int]rest),
	}
}

// held counts the lanes that are ours or may soon be.
func (l *lanes) held() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.busy) + len(l.kept)
}

// moment advances the logical clock and returns it.
func (l *lanes) moment() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.now++
	return l.now
}

// take marks a lane busy. ok is false if the lane is busy, resting after a failure, or was
// finished after that poll began. kept reports that the relay still holds the returned
// lease. A kept lane with less time left than least is not taken.
func (l *lanes) take(lane int, polled int64, least time.Duration) (held lease, kept, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.miss = l.miss || l.busy[lane]
	if l.busy[lane] || now.Before(l.rests[lane].until) || l.ended[lane] > polled {
		return lease{}, false, false
	}
	held, kept = l.kept[lane]
	if kept && held.until.Sub(now) < least {
		return lease{}, false, false
	}
	delete(l.kept, lane)
	l.busy[lane] = true
	return held, kept, true
}

// takeKept is take for a lane that the relay still holds.
func (l *lanes) takeKept(lane int, least time.Duration) (held lease, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if held, ok = l.kept[lane]; !ok || held.idle.IsZero() || time.Until(held.until) < least {
		return lease{}, false
	}
	delete(l.kept, lane)
	l.busy[lane] = true
	return held, true
}

// missIfBusy reports whether a lane with new work is busy. If so, it notes a miss, as take does.
func (l *lanes) missIfBusy(lane int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.miss = l.miss || l.busy[lane]
	return l.busy[lane]
}

// missed reports whether take or missIfBusy met a busy lane since the last call.
func (l *lanes) missed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	miss := l.miss
	l.miss = false
	return miss
}

// end marks a lane as no longer busy.
func (l *lanes) end(lane int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.done(lane)
}

func (l *lanes) done(lane int) {
	delete(l.busy, lane)
	l.now++
	l.ended[lane] = l.now
}

// keep marks a busy lane as kept.
func (l *lanes) keep(held lease) {
	l.mu.Lock()
	defer l.mu.Unlock()
	held.idle = time.Now()
	l.kept[held.Lane] = held
	l.done(held.Lane)
}

// stale returns the kept lanes that have been idle for most, and marks them busy. The
// caller releases them.
func (l *lanes) stale(most time.Duration) (stale []lease) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for lane, held := range l.kept {
		if time.Since(held.idle) >= most {
			delete(l.kept, lane)
			l.busy[lane] = true
			stale = append(stale, held)
		}
	}
	return stale
}

// expireKept makes all kept lanes stale.
func (l *lanes) expireKept() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for lane, held := range l.kept {
		held.idle = time.Time{}
		l.kept[lane] = held
	}
}

// next returns the time until the first kept lane becomes stale.
func (l *lanes) next(most time.Duration) (left time.Duration, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	left = math.MaxInt64
	for _, held := range l.kept {
		left = min(left, max(0, most-time.Since(held.idle)))
	}
	return left, len(l.kept) > 0
}

// rest pauses a lane after a turn that achieved nothing, so that the relay does not spin
// on it. The pause doubles from least to most. A most of 0 resets it.
func (l *lanes) rest(lane int, least, most time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if most == 0 {
		delete(l.rests, lane)
		return
	}
	n := l.rests[lane].failures + 1
	l.rests[lane] = rest{failures: n, until: time.Now().Add(jitter(ceiling(n, least, most)))}
}

// restMost is the longest rest of a lane that failed.
const restMost = 5 * time.Second
