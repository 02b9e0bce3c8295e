package relay

import (
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
	"github.com/outbox-suite/outbox/relay/internal/class"
	"github.com/outbox-suite/outbox/relay/internal/window"
)

// maxBackoff is the longest backoff of a lane whose operations fail.
const maxBackoff = 5 * time.Second

// lane is a relay's state for one lane. It lasts whether or not the relay holds the lane.
type lane struct {
	hold    *hold
	changed bool // the lane was claimed or released during the last poll, so that poll's result is stale

	backoffUntil time.Time // the lane is not claimed or read before this time
	yieldUntil   time.Time // the lane is left to other relays until this time
	failures     int       // claims and reads in a row that failed or led to nothing
	claimedEpoch int64     // the epoch of this relay's last claim
	freeEpoch    int64     // the epoch at which a poll last found the lane free
	freeSince    time.Time // when a poll first did so
	inheritedAt  time.Time // when this relay last claimed it after its lease had expired
	woken        time.Time // when a wake-up last named the lane

	hidden  map[dialect.TopicType]hiding // the classes that reads of due messages skip
	misses  int                          // reads of due messages in a row that found nothing
	dueAt   time.Time                    // the earliest time for the next such read
	passAt  time.Time                    // the earliest time to read past a healthy backlog of retries
	dueLast bool                         // the last read was for due messages

	retriedLast bool // the last parked message to get a call had failed before

	mix    class.Mix
	newest int64 // the highest seq that a read of ready messages has returned
	scout  scout
	census census
	tally  tally

	pins          pins
	archiveFailed bool // the last settle could not write to the done table
}

func (l *lane) inBackoff(now time.Time) bool { return now.Before(l.backoffUntil) }

// addToMix records a message that was just read. A ready one counts once, since a turn leaves mostly its most frequent type behind.
func (l *lane) addToMix(it *window.Item) {
	if !it.Parked() {
		if it.Row.Seq <= l.newest {
			return
		}
		l.newest = it.Row.Seq
	}
	if !it.Row.Blocked {
		l.mix.Add(it.Flow)
	}
}

// crowdedBy reports whether a flow's backlog would keep the lane's other classes waiting.
func (l *lane) crowdedBy(f *class.Flow, now time.Time) bool {
	return f.Stuck(now) || f.Class.Shared() && l.mix.Dominates(f)
}

// passesRetries reports whether the lane's reads should skip a flow's retries, to reach those of other classes.
func (l *lane) passesRetries(f *class.Flow, now time.Time) bool {
	return f.Stuck(now) || !now.Before(l.passAt) && l.crowdedBy(f, now)
}

// backOff leaves a lane alone, for longer each time, so that the relay does not spin on it.
func (d *driver) backOff(l *lane, most time.Duration) {
	l.failures++
	ceiling := backoff.Ceiling(l.failures, d.cfg.minBackoff(), most)
	l.backoffUntil = d.now.Add(d.relay.dice.Jitter(ceiling))
}
