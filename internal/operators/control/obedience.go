package control

import (
	"maps"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
)

// Obedience is outbox.Obedience.
type Obedience struct {
	Pending       []string
	Unaware       []string
	Changed       time.Duration
	NoDestination []string
}

// Final reports whether all relays have confirmed, and none can still claim a lane under the old rules.
func (ob Obedience) Final() bool {
	// Changed is negative if the clock was set back.
	mayStillClaim := 0 <= ob.Changed && ob.Changed < 2*ClaimWithin
	return len(ob.Pending) == 0 && !mayStillClaim
}

// Owners returns the running relays, and whether each holds a lane.
func Owners(relays []dialect.RelayState, lanes []dialect.LaneState) map[string]bool {
	holds := make(map[string]bool)
	for _, r := range relays {
		holds[r.Owner] = false
	}
	for _, l := range lanes {
		if l.Owner != "" && l.Left > 0 && !frozen.IsMove(l.Owner) {
			holds[l.Owner] = true
		}
	}
	return holds
}

// Age returns the time since the last change of a rule. There must be a rule.
func (s State) Age(now time.Time) time.Duration {
	last := slices.MaxFunc(s.Rules, func(a, b Rule) int { return a.Changed.Compare(b.Changed) })
	return now.Sub(last.Changed)
}

// Obedience compares the state with the confirmations of the relays that [Owners] returned. There must be a rule.
func (s State) Obedience(now time.Time, holds map[string]bool, followers map[string]Follower) Obedience {
	ob := Obedience{Changed: s.Age(now)}
	byDestination := slices.ContainsFunc(s.Rules, func(r Rule) bool { return r.Destination != "" && r.InForce(now) })
	for _, owner := range slices.Sorted(maps.Keys(holds)) {
		f, ok := followers[owner]
		if !ok {
			ob.Unaware = append(ob.Unaware, owner)
			continue
		}
		if f.NoDestination && byDestination {
			ob.Unaware = append(ob.Unaware, owner)
			ob.NoDestination = append(ob.NoDestination, owner)
		}
		if f.Pending(s, holds[owner]) {
			ob.Pending = append(ob.Pending, owner)
		}
	}
	return ob
}
