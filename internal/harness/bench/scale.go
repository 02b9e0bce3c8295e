package bench

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// Scale sets the size of the loads.
type Scale struct {
	// Name is quick, full or tiny.
	Name string

	drain    int           // messages of a drain in large batches
	single   int           // messages of a drain in batches of 1
	round    time.Duration // the minimum length of a round, for all sides together
	turns    int           // minimum turns per round
	slice    int           // transactions per writer and turn, with several writers
	sizes    []int
	done     []int
	polls    time.Duration
	rates    []int
	paced    time.Duration
	stall    time.Duration // how long a stalled publish takes
	slow     int           // messages that take a millisecond each to publish
	slower   int           // messages that take more than a millisecond each
	serial   int           // messages published sequentially
	held     int
	snapshot int
	memory   int
	idle     time.Duration
	least    int // with at least this many messages, a measure has at most fewRounds rounds

	steady       []int // the message rates for the measure "steady"
	steadyRounds int   // the most rounds for the measure "steady"
}

const fewRounds = 3

// Scales returns all scales. Tiny is a smoke test; its figures mean nothing.
func Scales() []Scale {
	return []Scale{
		{
			Name: "quick", drain: 100_000, single: 500, round: 6 * time.Second, turns: 10, slice: 20,
			sizes: []int{10_000, 100_000, 1_000_000}, done: []int{500_000}, polls: time.Second,
			rates: []int{100, 500, 2000}, paced: 2 * time.Second, stall: 5 * time.Second,
			slow: 20_000, slower: 20_000, serial: 500, held: 10_000, snapshot: 50_000, memory: 100_000, idle: 5 * time.Second, least: 500_000,
			steady: []int{500, 2000}, steadyRounds: fewRounds,
		},
		{
			Name: "full", drain: 200_000, single: 3000, round: 15 * time.Second, turns: 20, slice: 20,
			sizes: []int{10_000, 100_000, 1_000_000, 5_000_000}, done: []int{500_000, 5_000_000}, polls: 3 * time.Second,
			rates: []int{100, 500, 2000}, paced: 5 * time.Second, stall: 5 * time.Second,
			slow: 60_000, slower: 40_000, serial: 1000, held: 100_000, snapshot: 200_000, memory: 1_000_000, idle: time.Minute, least: 500_000,
			steady: []int{500, 2000}, steadyRounds: math.MaxInt,
		},
		{
			Name: "tiny", drain: 60, single: 20, round: 10 * time.Millisecond, turns: 2, slice: 2,
			sizes: []int{40, 80}, done: []int{60}, polls: 50 * time.Millisecond,
			rates: []int{100}, paced: 200 * time.Millisecond, stall: 100 * time.Millisecond,
			slow: 60, slower: 60, serial: 10, held: 30, snapshot: 40, memory: 100, idle: 100 * time.Millisecond, least: 1000,
			steady: []int{500}, steadyRounds: fewRounds,
		},
	}
}

// ScaleNamed returns the scale of that name.
func ScaleNamed(name string) (Scale, error) {
	all := Scales()
	if i := slices.IndexFunc(all, func(s Scale) bool { return s.Name == name }); i >= 0 {
		return all[i], nil
	}
	return Scale{}, fmt.Errorf("scale %q is unknown: use quick, full or tiny", name)
}

// batch returns the number of messages to drain. It is lower for small batches and
// large payloads, so all drains take about as long.
func (s Scale) batch(size, payload int) int {
	n := s.drain
	switch {
	case size < 10:
		n = s.single
	case size < 100:
		n = s.drain / 10
	case size < 1000:
		n = s.drain / 2
	}
	if payload > 1024 && size >= 10 {
		n /= 5
	}
	return max(n, 1)
}
