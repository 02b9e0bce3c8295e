package gate

import (
	"sync"
	"sync/atomic"
	"time"
)

// Pace is a relay's share of a rate. Each try takes a token. The relay books tokens in lots of a tenth of a
// second, and holds at most two lots, which bounds how far it can run ahead.
//
// Calls that wait inside a publisher could pile up with their tokens, and then go at once. So each
// lot also fills a second bucket of the same size, which such a publisher draws on when it sends.
//
// If waiting calls kept their tokens instead, one stalled host would stop all topics of its pace. If tokens
// expired, a host that is slow to connect would get nothing.
type Pace struct {
	Shelf int
	// Wanted reports whether a message waits for a token, and Promised counts the tokens that parked messages are about to take.
	Wanted   bool
	Promised int
	// BookAt is the earliest time for the next booking.
	BookAt time.Time
	// Expired is when one of its parked messages last expired.
	Expired time.Time

	rate    float64
	tokens  int
	lots    []time.Time // when each booked lot begins
	booking bool
	queued  atomic.Int64 // the tokens of calls that wait to begin
	sends   bucket
}

// A bucket holds tokens for any goroutine.
type bucket struct {
	mu     sync.Mutex
	tokens int
}

func (b *bucket) add(n, most int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tokens = min(b.tokens+n, most)
}

func (b *bucket) empty() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.tokens == 0
}

// take takes a token, and reports whether there was one.
func (b *bucket) take() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.tokens == 0 {
		return false
	}
	b.tokens--
	return true
}

func (p *Pace) most() int { return max(1, int(p.rate/5)) }
func (p *Pace) lot() int  { return max(1, p.most()/2) }

// Spare returns the tokens that are not promised.
func (p *Pace) Spare() int { return max(0, p.tokens-p.Promised) }

func (p *Pace) allows(parked bool) int {
	if parked {
		return p.tokens
	}
	return p.Spare()
}

// Step makes the tokens of each lot that has begun available. reached reports whether a time has come.
// It also resets Wanted and Promised, for the caller to set again.
func (p *Pace) Step(reached func(time.Time) bool) {
	p.Wanted = false
	p.Promised = 0
	for len(p.lots) > 0 && reached(p.lots[0]) {
		p.lots = p.lots[1:]
		p.tokens += p.lot()
		p.sends.add(p.lot(), p.most())
	}
}

// Short reports whether the relay should book a lot.
func (p *Pace) Short() bool {
	return p.Wanted && !p.booking && p.tokens+int(p.queued.Load())+(len(p.lots)+1)*p.lot() <= p.most()
}

// Book begins a booking, and returns the length of a lot. Pass the result to Booked.
func (p *Pace) Book() time.Duration {
	p.booking = true
	return time.Duration(float64(p.lot()) / p.rate * float64(time.Second))
}

// Booked ends a booking. If it has succeeded, at is when the lot begins. Otherwise it is when to try again.
func (p *Pace) Booked(at time.Time, ok bool) {
	p.booking = false
	if ok {
		p.lots = append(p.lots, at)
	} else {
		p.BookAt = at
	}
}
