package sim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/outbox-suite/outbox/relay"
)

const ms = time.Millisecond

// ailment is how a broker answers.
type ailment string

const (
	sound       ailment = ""
	unavailable ailment = "unavailable"
	full        ailment = "full"    // backpressure
	hangs       ailment = "hangs"   // until the call's context ends
	stuck       ailment = "stuck"   // ignores the context
	refuses     ailment = "refuses" // a plain error
	rejects     ailment = "rejects" // a permanent error
	kills       ailment = "kills"   // ends the relay's process
	slow        ailment = "slow"    // accepts just before the timeout
)

// plan is everything that a seed decides in advance.
type plan struct {
	Lanes, Relays int
	Config        relay.Config
	// These fields configure the engine.
	Full, Lax, Sure bool
	// These fields configure the publisher. If WholeCall is set, one bad message fails its whole call.
	// If Typed is set, it is a consumer: all messages share a topic, and what would be their topic is their type.
	Ordered, Serial, Routed, WholeCall, Typed bool
	Latency                                   time.Duration // the least duration of a call
	Wakes                                     int           // 0: no wake-ups, 1: plain wake-ups, 2: wake-ups with keys, or wakesOne
	Keys                                      int           // the number of keys of sound messages
	Gap                                       time.Duration // the time between sound messages

	Faultless bool // see instancesPlan

	// These faults last while the guarantees are checked.
	SickTopics    int
	TopicAilment  ailment
	Poison        ailment
	Poisons       int  // the number of poison messages at the start
	Inflow        bool // sick messages keep coming
	Burst         int  // the size of a burst of sick messages, with sound ones among them
	SickRelay     ailment
	PartlySick    bool // the sick relay fails for one topic only
	HotKey        bool
	LastingOutage bool
	OnlySickRelay bool
	Overload      bool // one half of the lanes gets more sound messages than the relays can publish
	Rush          int  // the size of a burst of sound messages
	Churn         bool // relays join and leave
	// Bulk is the size of a backlog of one sound type, and BulkCall the time of its calls.
	Bulk     int
	BulkCall time.Duration
	Noisy    int // the tenants that share this backlog
	// Storm lists the temporary faults.
	Storm []string
	// Operation is nil unless an operator acts.
	Operation *operation
}

var passing = []string{"kill", "restart", "pause", "lost replies", "database outage", "clock step", "broker outage", "retry after", "overload"}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func newPlan(r *rand.Rand) *plan {
	odds := func(n int) bool { return r.IntN(n) == 0 }
	p := &plan{
		Lanes: pick(r, 1, 2, 4, 8), Relays: pick(r, 1, 1, 2, 3),
		Config: relay.Config{
			Workers: pick(r, 1, 2, 4), Batch: pick(r, 4, 20, 100), BatchBytes: pick[int64](r, 0, 0, 200),
			PublishConcurrency: pick(r, 1, 4, 32), PublishSize: pick(r, 1, 5, 0),
			Lease: pick(r, 2000*ms, 5000*ms), Turn: pick(r, 300*ms, 2000*ms), PollMin: pick(r, 50*ms, 200*ms), PollMax: pick(r, 400*ms, 1000*ms),
			PublishTimeout: pick(r, 500*ms, 2000*ms), MaxAttempts: pick(r, 3, 5), RetryMin: 100 * ms, RetryMax: time.Second,
			BreakerMin: pick(r, 100*ms, 500*ms), BreakerMax: pick(r, 1000*ms, 3000*ms),
			OnDead: pick(r, relay.HoldKey, relay.PassKey), Grace: 500 * ms, PurgeEvery: time.Hour, Heartbeat: 3 * time.Second,
		},
		Full: !odds(3), Lax: odds(6), Sure: !odds(3),
		Ordered: odds(3), Routed: odds(2), WholeCall: odds(5), Wakes: r.IntN(3), Gap: pick(r, 100*ms, 400*ms, 5000*ms),
	}
	p.Serial, p.Keys, p.Churn = !p.Ordered && odds(2), 30, odds(6)
	switch r.IntN(14) {
	case 0: // only a few messages that hang, with calls to spare
		p.Poison, p.Poisons, p.Ordered, p.Relays = hangs, 1+r.IntN(10), false, 1
		p.Config.Workers, p.Config.Batch, p.Config.PublishConcurrency, p.Config.PublishSize = 4, 100, 32, 1
		p.Config.PublishTimeout, p.Gap = 5*time.Second, pick(r, 400*ms, 1500*ms, 7000*ms)
	case 1:
		p.OnlySickRelay, p.SickRelay, p.Relays, p.Lanes, p.Gap, p.Churn = true, pick(r, hangs, unavailable), 2, 8, 100*ms, false
		p.Lax, p.Config.MaxAttempts = false, 100 // a handler that times out there spends attempts
	case 2:
		p.LastingOutage, p.Burst = true, pick(r, 0, 200)
	case 3:
		p.Overload, p.Lanes, p.Latency, p.Gap = true, 8, pick(r, 100*ms, 400*ms), 400*ms
		p.Config.Workers, p.Config.PublishConcurrency, p.Config.PublishSize = pick(r, 1, 2), pick(r, 1, 2), 1
	case 4: // a slow call during a burst
		p.SickTopics, p.TopicAilment, p.Rush, p.Latency, p.Ordered, p.Serial = 1, slow, 200, 200*ms, false, true
		p.Config.Workers, p.Config.PublishConcurrency, p.Config.PublishTimeout = pick(r, 2, 4), 4, 40*time.Second
	case 5:
		p.Poison, p.Poisons, p.Rush = kills, pick(r, 1, 1, 3), pick(r, 0, 100)
	default:
		p.mix(r, odds)
	}
	p.Typed = p.Serial && odds(2)
	return p
}

// mix adds a random mix of faults.
func (p *plan) mix(r *rand.Rand, odds func(int) bool) {
	if odds(2) {
		p.SickTopics, p.TopicAilment = pick(r, 1, 1, 3, 40), pick(r, unavailable, unavailable, full, hangs, slow)
	}
	if odds(2) {
		p.Poison, p.Poisons = pick(r, unavailable, unavailable, hangs, stuck, refuses, rejects), pick(r, 1, 10, 60)
	}
	if p.SickTopics > 0 || p.Poison != sound {
		p.Inflow, p.Burst = odds(3), pick(r, 0, 0, 50, 300)
	}
	if p.Poison == hangs || p.Poison == stuck { // each such message costs a timeout
		p.Poisons, p.Inflow, p.Burst = min(p.Poisons, 3*p.calls(), 10), false, 0
	}
	if p.TopicAilment == slow {
		p.Inflow, p.Burst = false, min(p.Burst, 10*p.calls())
	}
	if p.Relays > 1 && odds(3) {
		p.SickRelay, p.PartlySick = pick(r, hangs, unavailable), odds(2)
	}
	p.HotKey, p.Keys = odds(5), pick(r, 30, 30, 30, 2)
	for range r.IntN(4) {
		p.Storm = append(p.Storm, pick(r, passing...))
	}
}

// calls returns how many concurrent publish calls one lane can count on.
func (p *plan) calls() int {
	if p.Ordered {
		return 1
	}
	return min(p.Config.PublishConcurrency, p.Config.Batch/4)
}

// slots returns the most calls of one relay.
func (p *plan) slots() int {
	if p.Ordered {
		return p.Config.Workers
	}
	return p.Config.Workers * min(p.Config.PublishConcurrency, p.Config.Batch)
}

func (p *plan) classes() int {
	if p.Operation != nil {
		return 6 + p.SickTopics
	}
	return 2 + p.SickTopics
}

// batch returns the messages in a batch. One takes up to six bytes.
func (p *plan) batch() int {
	if p.Config.BatchBytes > 0 {
		return min(p.Config.Batch, int(p.Config.BatchBytes/6))
	}
	return p.Config.Batch
}

// window returns the messages that a lane can count on reading at a time: a quarter of its share of the relay's batches.
func (p *plan) window() int { return max(1, min(p.batch(), p.batch()*p.Config.Workers/p.Lanes)/4) }

func (p *plan) String() string {
	type plain plan
	return fmt.Sprintf("%+v %+v", plain(*p), p.Operation)
}
