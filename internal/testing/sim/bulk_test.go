package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

// firstBulk is the first seed of a consumer with a long backlog of one type.
const firstBulk = 2 * firstControlled

// bulkClass is that type. Its own messages have no bound, but must arrive once and in order.
const bulkClass = "bulk0"

func planOf(seed uint64, r *rand.Rand) *plan {
	switch {
	case seed < firstBulk:
		return newPlan(r)
	case seed < firstTenants:
		return bulkPlan(r)
	case seed < firstInstances:
		return tenantPlan(r)
	default:
		return instancesPlan(r)
	}
}

func bulkPlan(r *rand.Rand) *plan {
	p := &plan{
		Lanes: pick(r, 1, 2, 8), Relays: pick(r, 1, 1, 2),
		Config: relay.Config{
			Workers: 4, Batch: pick(r, 100, 500), PublishConcurrency: 4,
			Lease: 5 * time.Second, Turn: 2 * time.Second, PollMin: 50 * ms, PollMax: 400 * ms,
			PublishTimeout: 2 * time.Second, MaxAttempts: 3, RetryMin: 100 * ms, RetryMax: time.Second,
			BreakerMin: 100 * ms, BreakerMax: time.Second, Grace: time.Second, PurgeEvery: time.Hour, Heartbeat: 3 * time.Second,
		},
		Full: true, Sure: r.IntN(2) == 0, Serial: true, Typed: true, Wakes: r.IntN(3), Keys: 30, Gap: 400 * ms,
		Bulk: 2000, BulkCall: pick(r, 60*ms, 150*ms, 230*ms, 400*ms),
	}
	if r.IntN(3) == 0 { // its retries must pass the backlog too
		p.Poison, p.Poisons = refuses, 1
	}
	return p
}

// sendBulk sends the backlog. Its keys have one message each, or several.
func (w *world) sendBulk() {
	if w.Bulk == 0 {
		return
	}
	keys := pick(w.rand, w.Bulk, w.Bulk/10)
	for i := range w.Bulk {
		w.send(bulkClass, fmt.Sprint("bulk", i%keys), sound, 0, false)
	}
}
