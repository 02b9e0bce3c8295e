package sim

import (
	"math/rand/v2"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// firstInstances is the first seed of a service whose commits each wake only one instance.
const firstInstances = 4 * firstControlled

// instancesPlan returns an ordinary plan with several such instances. One in four has no faults.
func instancesPlan(r *rand.Rand) *plan {
	p := newPlan(r)
	for p.Relays == 1 || p.Typed {
		p = newPlan(r)
	}
	if r.IntN(4) == 0 {
		p = &plan{Lanes: 8, Relays: p.Relays, Config: p.Config, Full: p.Full, Sure: p.Sure, Keys: 30, Gap: 200 * ms, Faultless: true}
	}
	p.Wakes = wakesOne
	return p
}

// wakesOne is the value of plan.Wakes for these seeds.
const wakesOne = 3

// wakeOne wakes a random instance for a message's key.
func (w *world) wakeOne(key string) {
	r := pick(w.rand, w.processes...).relay
	if key == "" {
		r.Wake()
		return
	}
	r.WakeLanes([]int{dialect.LaneOfKey(dialect.KeyHash(key), w.Lanes)})
}

// checkOwnMessages checks that, without faults, a message that comes with a wake-up seldom waits for a poll. The
// instances may first learn of each other. The caller holds mu.
func (w *world) checkOwnMessages() {
	if !w.Faultless || w.failure != "" {
		return
	}
	all, late := 0, 0
	for _, m := range w.messages {
		if m.announced && m.committed.Sub(w.began) > 10*time.Second {
			all++
			if m.accepted[0].Sub(m.committed) > statements {
				late++
			}
		}
	}
	if late > all/20+2*w.Relays {
		w.fail(nil, "%d of %d messages waited for a poll despite their wake-ups", late, all)
	}
}
