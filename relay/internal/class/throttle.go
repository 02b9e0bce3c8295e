package class

import "time"

const (
	// lot is how many keys count as one request. Brokers whose quota counts requests take ten messages in each.
	lot = 10
	// growth is the room that an accepted lot adds. A refused one takes a whole place, so one in five is refused.
	growth = 0.25
	// rest is the delay after a refusal that leaves no room, and between two calls beyond the room.
	rest = 200 * time.Millisecond
	// throttleFor is how long a throttle outlasts its last refusal.
	throttleFor = 5 * time.Second
	// outageAfter is how long a broker may refuse everything before that is an outage.
	outageAfter = 3 * time.Second
)

// A Throttle keeps a class within its broker's quota. It limits the lots under way, so that messages gather and fill them.
type Throttle struct {
	lots int     // under way
	room float64 // how many may be

	since, refused time.Time // its first and its last refusal
	dry            time.Time // the first refusal since the last success, or zero
	began, rested  time.Time // the start of the last call, and the end of the last rest
}

func lots(keys int) int { return (keys + lot - 1) / lot }

// On reports whether the broker has lately refused a call for its quota.
func (t *Throttle) On(now time.Time) bool {
	return !t.refused.IsZero() && now.Sub(t.refused) < throttleFor
}

// Outage reports whether the broker has refused everything for so long that a lower rate does not help.
func (t *Throttle) Outage(now time.Time) bool {
	return !t.dry.IsZero() && now.Sub(t.dry) >= outageAfter
}

// lasts reports whether the throttle has kept messages waiting for a while, and still does.
func (t *Throttle) lasts(now time.Time) bool {
	return t.refused.Sub(t.since) >= stuckAfter && now.Sub(t.refused) < stuckAfter
}

func (t *Throttle) free() int { return int(t.room) - t.lots }

// NextCall returns the time from which the class may start another call.
func (t *Throttle) NextCall(now time.Time) time.Time {
	switch {
	case !t.On(now):
		return time.Time{}
	case t.free() > 0, now.Before(t.rested):
		return t.rested
	default: // calls that hang must not stop the class
		return t.began.Add(rest)
	}
}

// Keys returns how many of the waiting keys the next call takes: whole lots, if there is one.
func (t *Throttle) Keys(waiting int) int {
	if waiting < lot {
		return waiting
	}
	return lot * min(waiting/lot, max(1, t.free()))
}

// Begin records the start of a call.
func (t *Throttle) Begin(now time.Time, keys int) {
	t.lots += lots(keys)
	t.began = now
}

// End records the end of a call, and how many of its keys were accepted, and refused for the quota.
func (t *Throttle) End(now time.Time, keys, accepted, refused int) {
	if refused > 0 {
		t.refuse(now, lots(refused))
	}
	if accepted > 0 {
		t.dry = time.Time{}
	}
	if t.On(now) && t.free() <= t.lots { // room that is mostly unused says nothing about the quota
		t.room += growth * float64(lots(accepted))
	}
	t.lots -= lots(keys)
}

func (t *Throttle) refuse(now time.Time, n int) {
	if !t.On(now) {
		t.since = now
		t.room = float64(t.lots)
	}
	if t.dry.IsZero() {
		t.dry = now
	}
	t.refused = now
	t.room -= float64(n)
	if t.room < 1 {
		t.room = 1
		t.rested = now.Add(rest)
	}
}
