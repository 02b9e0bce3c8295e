package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

// Callers of the methods in this file must hold mu.

// checkOrder runs when the broker accepts a message.
func (w *world) checkOrder(m *message) {
	for _, before := range w.keys[m.Key] {
		if before == m {
			return
		}
		// With PassKey, a message may overtake an earlier one that has just failed its last attempt.
		passed := w.Config.OnDead == relay.PassKey && (before.dead || before.ailment == rejects || before.attempt >= w.Config.MaxAttempts)
		if len(before.accepted) == 0 && !passed {
			w.fail(m, "message %d overtakes message %d", m.n, before.n)
		}
	}
}

// healthy reports whether some relay could publish the message, despite the lasting faults.
func (w *world) healthy(m *message) bool { return w.lasting(m) == sound }

// ahead summarizes the earlier messages of a key.
type ahead struct {
	blocked bool      // an earlier message is sick or dead
	failed  bool      // an earlier message has failed
	free    time.Time // when the last earlier message was accepted, or now if it still waits
}

func (w *world) behind(a ahead, m *message) ahead {
	a = ahead{blocked: a.blocked || m.dead || !w.healthy(m), failed: a.failed || m.failed, free: time.Now()}
	if len(m.accepted) > 0 {
		a.free = m.accepted[0]
	}
	return a
}

// bound is the longest that a healthy message may wait once the temporary faults are over. failed is
// true if the message, or an earlier message of its key, has failed.
func (w *world) bound(m *message, failed bool) time.Duration {
	c := &w.Config
	if w.onlyHangs() && m.Delay == 0 {
		return 2*c.PollMax + 2*c.BreakerMin
	}
	// Allow for one pause, and for a turn in each lane.
	bound := c.BreakerMax + 4*c.PollMax + time.Duration(w.Lanes)*min(c.Turn, time.Second)
	// Add the time to try the sick messages that are ahead.
	bound += time.Duration(w.Burst+w.Poisons) * 30 * ms
	waits := 0 // the number of calls that last until their timeout
	if w.Poison == hangs || w.Poison == stuck {
		waits += 2 + 4*w.Poisons/w.calls()
	}
	if w.TopicAilment == hangs {
		// Each relay tries each sick topic, and can count on only a quarter of its calls because of probes.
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
			bound += 20 * c.BreakerMax // the message looks like poison until its topic accepts another message
		}
		if w.WholeCall {
			bound *= time.Duration(1 + w.Relays) // the message also fails until a relay sends it alone
		}
	}
	return bound
}

func (w *world) onlyHangs() bool {
	return w.Poison == hangs && w.Config.PublishTimeout == 5*time.Second
}

// checkProgress runs while the lasting faults are active. It reports whether a healthy message from
// before the given time still waits.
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

// poisonLives reports whether any of the initial poison messages is not dead yet.
func (w *world) poisonLives() bool {
	return slices.ContainsFunc(w.messages[:w.Poisons], func(m *message) bool { return !m.dead })
}

// checkAttempts checks that healthy messages have not used up attempts. It runs while the lasting faults are active.
func (w *world) checkAttempts() {
	// A healthy message may fail during an overload, in a call with a bad message, and in a series of outages.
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

// checkSickRelay checks that, after a short while, a relay that cannot publish delays only a few messages.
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

// checkEnd checks the final state, after all faults have ended and the relays have stopped.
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
