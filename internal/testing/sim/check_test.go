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
		if len(before.accepted) == 0 && !passed && !w.mayHaveExpired(before) {
			w.fail(m, "message %d overtakes message %d", m.n, before.n)
		}
	}
}

// healthy reports whether some relay could publish the message, despite the lasting faults.
func (w *world) healthy(m *message) bool { return w.lasting(m) == sound }

// poisonLives reports whether any of the initial poison messages is not dead yet.
func (w *world) poisonLives() bool {
	return slices.ContainsFunc(w.messages[:w.Poisons], func(m *message) bool { return !m.dead })
}

// checkDeath runs when a message dies.
func (w *world) checkDeath(m *message, err error) {
	switch a := w.lasting(m); {
	case a == kills && (!strings.Contains(err.Error(), "the process ended") || m.tries > (w.Config.MaxAttempts+2)*w.Poisons+len(w.Storm)):
		w.fail(m, "message %d died after %d crashes, with the reason %q", m.n, m.tries, err)
	case a == refuses && m.tries < w.Config.MaxAttempts && w.crashes == 0:
		w.fail(m, "message %d died after %d tries", m.n, m.tries)
	}
}

// checkAttempts runs when a message is tried or dies. It checks that no attempt was spent without an error that costs one.
func (w *world) checkAttempts(m *message, spent int) {
	// A handler also times out if it has not returned from earlier calls, or if its process is paused.
	if spent > m.owed && (!w.Typed || m.ailment != stuck && !slices.Contains(w.Storm, "pause")) {
		w.fail(m, "message %d has spent %d attempts, and its errors cost %d", m.n, spent, m.owed)
	}
}

// checkWrites checks that an outage stores about one failure per message, relay and sweep.
func (w *world) checkWrites(parkings int) {
	if w.Lax || w.Poison != sound || len(w.Storm) > 0 || w.Churn || w.SickRelay != sound || w.TopicAilment == slow || w.WholeCall || w.Overload || w.Operation != nil {
		return
	}
	parkings -= w.Bulk // each may be set aside once
	classes, sick := 2, len(w.messages)
	if !w.LastingOutage {
		classes, sick = w.SickTopics, w.sick
	}
	pauses := int(time.Since(w.began) / w.Config.BreakerMax)
	tries := 3 // it is parked, gets its first try, and meets the first sweep
	for n := pauses; n >= 20; n /= 4 {
		tries++
	}
	if w.Typed && w.TopicAilment == hangs {
		tries += w.Config.MaxAttempts
	}
	if most := w.Relays * (sick*tries + 2*classes*(pauses+6)); parkings > most {
		w.fail(nil, "%d failures were stored for %d messages in %d pauses, want at most %d", parkings, sick, pauses, most)
	}
}

// checkSickRelay checks that a relay that cannot publish leaves each message to the other one within two handovers.
func (w *world) checkSickRelay() {
	if !w.OnlySickRelay {
		return
	}
	s := situation{Config: w.Config, anyCall: w.Config.PublishTimeout}
	bound := 2 * (guarantee[isRetry].wait(&s) + guarantee[failingLane].wait(&s))
	for _, m := range w.messages {
		if len(m.accepted) == 0 && !m.committed.IsZero() && time.Since(m.committed) > bound && !m.controlled() && (w.Operation == nil || !w.Operation.Halts) {
			w.fail(m, "message %d has waited for over %v beside a sick relay", m.n, bound)
		}
	}
}

// checkEnd checks the final state, after all faults have ended and the relays have stopped.
func (w *world) checkEnd() {
	repeats := 0
	for _, m := range w.messages {
		repeats += max(0, len(m.accepted)-1)
		switch state, _ := w.store.State(m.ID); {
		case state == "gone" && len(m.accepted) > 0 && w.unarchived, state == dialect.Expired && !m.deadline.IsZero():
		case state == "done" && len(m.accepted) == 0, state == "gone":
			w.fail(m, "message %d is lost", m.n)
		case state != "done" && state != dialect.Dead && (state != dialect.Held || w.Config.OnDead == relay.PassKey):
			w.fail(m, "message %d is %s after all faults are gone", m.n, state)
		}
	}
	if most := w.crashes * (w.Relays + 1) * w.Config.Workers * w.Config.Batch; repeats > most {
		w.fail(nil, "%d messages were repeated, want at most %d", repeats, most)
	}
}
