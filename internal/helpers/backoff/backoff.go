// Package backoff computes growing, randomized delays, and waits for them.
package backoff

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"
)

// Sleep waits and reports whether the context is still alive.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// Ceiling returns least doubled n-1 times, but no more than most.
func Ceiling(n int, least, most time.Duration) time.Duration {
	d := least
	for ; n > 1 && d < most; n-- {
		d *= 2
	}
	return min(d, most)
}

// Dice returns a random duration from 0 up to, but not including, n.
type Dice func(n time.Duration) time.Duration

// Shared is a [Dice] that is safe for concurrent use. Tests in virtual time seed it.
var Shared Dice = rand.N[time.Duration]

// Seeded returns repeatable dice for one goroutine.
func Seeded(seed uint64) Dice {
	source := rand.New(rand.NewPCG(seed, 0))
	return func(n time.Duration) time.Duration { return time.Duration(source.Int64N(int64(n))) }
}

// Suffix returns eight random hexadecimal digits, for an instance's name.
func (roll Dice) Suffix() string { return fmt.Sprintf("%08x", int64(roll(1<<32))) }

// Jitter returns d, give or take a quarter.
func (roll Dice) Jitter(d time.Duration) time.Duration { return d - d/4 + roll(d/2+1) }

// Delay returns the nth of a series of delays that double from least to most.
func (roll Dice) Delay(n int, least, most time.Duration) time.Duration {
	return min(roll.Jitter(Ceiling(n, least, most)), most)
}

// Retry returns the delay after the nth failed attempt. It may be anywhere below the
// ceiling, so that a fleet's retries spread out.
func (roll Dice) Retry(n int, least, most time.Duration) time.Duration {
	return roll(Ceiling(n, least, most)) + time.Millisecond
}
