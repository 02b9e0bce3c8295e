package relay

import "time"

// This file decides whether a relay may rely on wake-ups. It may while they name the lane of every message. It then looks
// for other messages at most four times a second. After an unannounced message, it looks as often as a relay without wake-ups.

const (
	// distrustFor is how long an unannounced message counts. It covers a job that commits every few minutes.
	distrustFor = 10 * time.Minute
	// lateWakeUp is how long a wake-up may follow the read of its message. A read can fall between a commit and its wake-up.
	lateWakeUp = 20 * time.Millisecond
)

// trust is what a relay has learned about its wake-ups.
type trust struct {
	began time.Time // when the run began
	woken bool      // a wake-up has named a lane

	unannounced time.Time // when a read last found an unannounced message
	lane        *lane     // that message's lane
	earlier     time.Time // the value of unannounced before that read
}

// noteWakeUp records that a wake-up has named a lane.
func (t *trust) noteWakeUp(l *lane, now time.Time) {
	l.wakeUps++
	t.woken = true
	if l == t.lane && now.Sub(t.unannounced) < lateWakeUp {
		t.unannounced = t.earlier
	}
}

// noteMessage records that a read has found a message. One that is older than the run says nothing about wake-ups.
func (t *trust) noteMessage(l *lane, now time.Time, age time.Duration) {
	announced := l.wakeUps > l.answered
	if announced || now.Add(-age).Before(t.began) {
		return
	}
	t.earlier = t.unannounced
	t.unannounced = now
	t.lane = l
}

// answerWakeUps records that a read has reached the end of its lane, and so has the messages of all earlier wake-ups.
func (f *fetch) answerWakeUps() {
	if !f.hold.reader.skipped {
		f.hold.lane.answered = f.wakeUps
	}
}

// wakeUpsSuffice reports whether wake-ups have announced all recent messages.
func (d *driver) wakeUpsSuffice() bool {
	recent := distrustFor
	if d.relay.receives() { // every message wakes some instance, so the next one may well be announced here
		recent = d.cfg.keepIdle()
	}
	return d.trust.woken && d.now.Sub(d.trust.unannounced) >= recent
}
