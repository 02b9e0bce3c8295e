package relay

import "time"

// This file decides whether a relay keeps an emptied lane for a moment.
//
// Keeping it saves the lane's next message a claim and a release. But a commit wakes only the relay of its own
// instance. If another instance keeps the lane, the message waits for that instance's next poll. So instances that
// share light traffic keep no lane. In heavy traffic they poll often, and a claim for each message would cost too much.

const (
	// An instance's traffic is light while its messages are lightGap apart on average, with bursts of up to lightBurst.
	// That covers ten messages a second in two instances.
	lightGap   = 140 * time.Millisecond
	lightBurst = 20
	// unwokenGap replaces lightGap for a claim without a wake-up, whose message gains nothing from a free lane.
	unwokenGap = 4 * lightGap
	// heavyFor is the longest pause that heavy traffic needs to count as light again.
	heavyFor = time.Second
	// sharedClaims is for how many claims the relay remembers that another has held one of its lanes.
	sharedClaims = 50
	// longHold is when a relay frees a lane that is never idle, such as that of a service's only key. Only then can others claim it.
	longHold = 10 * time.Second
)

// traffic is what a relay knows about its own messages, and about other relays' claims.
type traffic struct {
	paid   time.Time // when the token bucket of light traffic is full again
	shared int       // see sharedClaims
}

// light reports whether the relay can afford a claim for each message.
func (t *traffic) light(now time.Time) bool { return t.paid.Sub(now) <= lightBurst*lightGap }

// count records a message that needs a claim if no lane is kept.
func (t *traffic) count(now time.Time, gap time.Duration) {
	owed := max(0, t.paid.Sub(now)) + gap
	t.paid = now.Add(min(owed, lightBurst*lightGap+heavyFor))
}

// countClaim records a claim that has raised a lane to epoch. A gap in the epochs shows another relay, without a query.
func (t *traffic) countClaim(now time.Time, l *lane, epoch int64) {
	if l.woken.IsZero() {
		t.count(now, unwokenGap)
	}
	if epoch > l.claimedEpoch+1 {
		t.shared = sharedClaims
	} else {
		t.shared = max(0, t.shared-1)
	}
}

// keepsEmptied reports whether the relay keeps a lane for a moment after its last message.
func (d *driver) keepsEmptied(h *hold) bool {
	switch {
	case !d.missesWakeUps(), !d.traffic.light(d.now), d.relay.claimsCostMuch():
		return true
	case d.turns.failsIn(h): // the next poll would only claim it again
		return true
	default: // without the timer, the release would come with a poll, which then claims the lane again
		return d.traffic.shared == 0 && !d.reachedOrSetTimer(h.claimedAt.Add(longHold))
	}
}

// claimsCostMuch reports whether even light traffic cannot afford a claim for each message.
func (r *Relay) claimsCostMuch() bool {
	return r.onlyHandles || r.laneSessions.Load() || r.engine.Dialect.Capabilities().SingleWriter
}
