package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

// The methods of this file need mu.

// checkOrder runs when the broker accepts a message.
func (w *world) checkOrder(m *message) {
	for _, before := range w.keys[m.Key] {
		if before == m {
			return
		}
		// A key may pass a message that has just failed for the last time.
		passed := w.Config.OnDead == relay.PassKey && (before.dead || before.ailment == rejects || before.attempt >= w.Config.MaxAttempts)
		if len(before.accepted) == 0 && !passed {
			w.fail(m, "message %d overtakes message %d", m.n, before.n)
		}
	}
}

// healthy reports whether some relay could publish the message, despite the lasting faults.
func (w *world) healthy(m *message) bool { return w.lasting(m) == sound }

// ahead sums up the earlier messages of a key.
type ahead struct {
	blocked bool      // one is sick or dead
	failed  bool      // one has failed
	free    time.Time // when the last one was accepted, or now if it still waits
}

func (w *world) behind(a ahead, m *message) ahead {
	a = ahead{blocked: a.blocked || m.dead || !w.healthy(m), failed: a.failed || m.failed, free: time.Now()}
	if len(m.accepted) > 0 {
		a.free = m.accepted[0]
	}
	return a
}

// bound is the longest that a healthy message may wait once the temporary faults are over.
// failed reports whether it has failed, or an earlier one of its key has.
func (w *world) bound(m *message, failed bool) time.Duration {
	c := &w.Config
	if w.onlyHangs() && m.Delay == 0 {
		return 2*c.PollMax + 2*c.BreakerMin
	}
	// One pause, and a turn in each lane.
	bound := c.BreakerMax + 4*c.PollMax + time.Duration(w.Lanes)*min(c.Turn, time.Second)
	// The time to try the sick messages ahead.
	bound += time.Duration(w.Burst+w.Poisons) * 30 * ms
	waits := 0 // for calls that take a timeout
	if w.Poison == hangs || w.Poison == stuck {
		waits += 2 + 4*w.Poisons/w.calls()
	}
	if w.TopicAilment == hangs {
		// Each relay tries each topic, with the quarter of its calls that probes leave.
		waits += 2 + w.Lanes + (1+w.Relays+len(w.Storm))*w.SickTopics/max(1, w.calls()/4)
	}
	if w.TopicAilment == slow {
		waits += 2 + 2*(w.Burst+min(w.SickTopics, 10))/w.calls()
	}
	if w.SickRelay != sound {
		bound += 4 * (c.Turn + c.BreakerMax)
		waits += 6
	}
	bound += time.Duration(waits) * (c.PublishTimeout + time.Second)
	if failed {
		bound += 4*c.BreakerMax + time.Duration(w.sick)*200*ms/time.Duration(c.Batch) // retries take turns
		if w.TopicAilment == hangs && w.calls() == 1 {
			bound += time.Duration(w.sick) * 2 * c.PublishTimeout // each retry ahead may take the only call
		}
		if w.Poison != sound {
			bound += 20 * c.BreakerMax // it looks like poison until its topic accepts something
		}
		if w.WholeCall {
			bound *= time.Duration(1 + w.Relays) // and until a relay sends it alone
		}
	}
	return bound
}

func (w *world) onlyHangs() bool {
	return w.Poison == hangs && w.Config.PublishTimeout == 5*time.Second
}

// checkProgress runs while the lasting faults are there. It reports whether a healthy message
// from before the given time still waits.
func (w *world) checkProgress(before time.Time) (waits bool) {
	keys := make(map[string]ahead)
	for _, m := range w.messages {
		a := keys[m.Key]
		next := w.behind(a, m)
		if m.Key != "" {
			keys[m.Key] = next
		}
		if len(m.accepted) > 0 || m.committed.IsZero() || next.blocked {
			continue
		}
		waits = waits || m.committed.Before(before)
		waited, bound := min(time.Since(m.committed), time.Since(w.calm()), time.Since(a.free)), w.bound(m, next.failed)
		if waited > bound {
			w.fail(m, "message %d has waited for %v, and the bound is %v", m.n, waited, bound)
		}
	}
	return waits
}

// poisonLives reports whether one of the first poison messages is yet to die.
func (w *world) poisonLives() bool {
	return slices.ContainsFunc(w.messages[:w.Poisons], func(m *message) bool { return !m.dead })
}

// checkAttempts runs before the lasting faults are gone.
func (w *world) checkAttempts() {
	// Messages do fail beside others in an overload, in a call with a bad one, and in a series of outages.
	excused := slices.Contains(w.Storm, "overload") || len(w.Storm) > 1 || w.WholeCall || w.Poison == stuck || w.Lax
	for _, m := range w.messages {
		innocent := m.ailment == sound
		if innocent && m.dead && !slices.Contains(w.Storm, "overload") || innocent && m.attempt > 1 && !excused {
			w.fail(m, "message %d has lost %d attempts, but the fault is not its own", m.n, m.attempt-1)
		}
	}
}

// checkWrites checks that an outage stores about one failure per message and relay.
func (w *world) checkWrites(parkings int) {
	if w.Lax || w.Poison != sound || len(w.Storm) > 0 || w.SickRelay != sound || w.TopicAilment == slow || w.WholeCall {
		return
	}
	topics, sick := 2, len(w.messages)
	if !w.LastingOutage {
		topics = w.SickTopics
		sick = len(slices.DeleteFunc(slices.Clone(w.messages), func(m *message) bool { return !strings.HasPrefix(m.Topic, "sick") }))
	}
	pauses := int(time.Since(w.began) / w.Config.BreakerMax)
	probes := 3 * topics * (pauses + 6)
	if most := w.Relays * (sick*(2+pauses/20) + probes); parkings > most {
		w.fail(nil, "%d failures were stored for %d messages in %d pauses, want at most %d", parkings, sick, pauses, most)
	}
}

// checkSickRelay checks that a relay that cannot publish soon delays few messages.
func (w *world) checkSickRelay() {
	if w.Config.PublishTimeout != 4*time.Second {
		return
	}
	all, late := 0, 0
	for _, m := range w.messages {
		if m.committed.Sub(w.began) > 3*w.Config.PublishTimeout && time.Since(m.committed) > 3*time.Second {
			if all++; len(m.accepted) == 0 || m.accepted[0].Sub(m.committed) > 3*time.Second {
				late++
			}
		}
	}
	if 100*late > 15*all {
		w.fail(nil, "%d of %d messages were late beside a sick relay", late, all)
	}
}

// checkEnd runs after all faults and relays are gone.
func (w *world) checkEnd() {
	repeats := 0
	for _, m := range w.messages {
		repeats += max(0, len(m.accepted)-1)
		switch state, _ := w.store.State(m.ID); {
		case state == "done" && len(m.accepted) == 0, state == "gone":
			w.fail(m, "message %d is lost", m.n)
		case state != "done" && state != dialect.Dead && (state != dialect.Held || w.Config.OnDead == relay.PassKey):
			w.fail(m, "message %d is %s after all faults are gone", m.n, state)
		}
	}
	if most := w.crashes * w.Relays * w.Config.Workers * w.Config.Batch; repeats > most {
		w.fail(nil, "%d messages were repeated, want at most %d", repeats, most)
	}
}
