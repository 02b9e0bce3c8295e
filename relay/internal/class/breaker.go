package class

import "time"

// firstSweep is the length of an outage, in longest delays, after which all its retries get another try.
const firstSweep = 20

// A breaker is the circuit breaker of a class. It delays the class's retries during an outage.
//
//	         trip          trip
//	closed ───────► open ───────► down ──┐
//	  ▲              │            │  ▲   │ trip
//	  └─── answer ───┴────────────┘  └───┘
//
// Each trip begins a longer delay. After it, one retry is tried: the probe. A sweep lets all due retries
// pass once, in case the probes meet only bad messages. Neither changes the state, but their results do.
//
// [Flow.RecordOutage] decides which failures trip the breaker.
type breaker struct {
	state     breakerState
	delays    int       // the trips since it closed, or since the broker was last unreachable
	since     time.Time // when the outage began
	probeAt   time.Time // when the last delay ends
	swept     time.Time // the time of the last sweep: the breaker holds only retries that came due since
	recovered time.Time // when it last went from down to closed
}

type breakerState uint8

const (
	// breakerClosed lets all retries pass.
	breakerClosed breakerState = iota
	// breakerOpen delays retries. One bad message may be the cause.
	breakerOpen
	// breakerDown is like breakerOpen, but the outage is confirmed: a probe has failed, or the broker has asked for a longer delay.
	breakerDown
)

func (b *breaker) closed() bool { return b.state == breakerClosed }

func (b *breaker) down() bool { return b.state == breakerDown }

// holds reports whether a retry that came due at the given time can pass only as a probe.
func (b *breaker) holds(due time.Time) bool { return !b.closed() && !due.Before(b.swept) }

// beginOutage records the start of an outage, which begins with a sweep.
func (b *breaker) beginOutage(now time.Time) {
	b.since = now
	b.swept = now
}

// trip begins the next delay, and returns its length.
func (b *breaker) trip(now time.Time, cfg *Config) time.Duration {
	if b.closed() {
		b.state = breakerOpen
	} else {
		b.state = breakerDown
	}
	b.delays++
	wait := cfg.Dice.Delay(b.delays, cfg.Least, cfg.Most)
	b.probeAt = now.Add(wait)
	return wait
}

// answer closes the breaker, because the broker works.
func (b *breaker) answer(now time.Time) {
	if b.down() {
		b.recovered = now
	}
	b.close()
}

func (b *breaker) close() {
	b.state = breakerClosed
	b.delays = 0
}

// reconnect allows a probe at once, and begins the delays anew. The state stays.
func (b *breaker) reconnect(now time.Time) {
	b.probeAt = now
	b.delays = 0
}

// sweep lets each retry pass that is due by now.
func (b *breaker) sweep(now time.Time) { b.swept = now.Add(1) }

// sweepIfDue sweeps whenever the outage has lasted four times as long as at the last sweep.
func (b *breaker) sweepIfDue(now time.Time, cfg *Config) {
	if now.Sub(b.swept) >= max(firstSweep*cfg.Most, 3*b.swept.Sub(b.since)) {
		b.swept = now
	}
}

// failedAlone returns for how much of a message's age the breaker was not down. If the
// rest counted, the message would stay parked long after an outage.
func (b *breaker) failedAlone(now time.Time, age time.Duration) time.Duration {
	if b.down() {
		return 0
	}
	return min(age, now.Sub(b.recovered))
}
