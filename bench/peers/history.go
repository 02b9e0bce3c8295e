package main

import (
	"cmp"
	"time"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// A history holds when each message was committed and when it first arrived, as far as is known by now.
type history struct {
	sent, arrived []time.Duration // an arrival of 0 is still to come
	now           time.Duration
}

// normalAt returns the first time, no earlier than from, after which no message is overdue for the length of calm.
// A message is overdue from limit after its commit until it arrives. If ok is false, the history
// does not show such a stretch yet, and at is the earliest time at which it can begin.
func (h history) normalAt(from, limit, calm time.Duration) (at time.Duration, ok bool) {
	at = from
	for {
		until := h.overdueUntil(at+calm, limit)
		if until <= at {
			return at, at+calm <= h.now
		}
		at = until
	}
}

// overdueUntil returns the last arrival among the messages that became overdue before end.
// A message that has not arrived counts as arriving now.
func (h history) overdueUntil(end, limit time.Duration) (last time.Duration) {
	for i, sent := range h.sent {
		due := sent + limit
		arrived := cmp.Or(h.arrived[i], h.now)
		if due < end && due < arrived {
			last = max(last, arrived)
		}
	}
	return last
}

// p99 returns the 99th percentile of the latency of the messages committed between two times.
// A message that has not arrived counts as arriving now.
func (h history) p99(from, to time.Duration) time.Duration {
	var latencies []float64
	for i, sent := range h.sent {
		if from <= sent && sent < to {
			arrived := cmp.Or(h.arrived[i], h.now)
			latencies = append(latencies, float64(max(0, arrived-sent)))
		}
	}
	return time.Duration(trial.Percentile(latencies, 99))
}

// rate returns the messages per second that were committed between two times.
func (h history) rate(from, to time.Duration) float64 {
	n := 0
	for _, sent := range h.sent {
		if from <= sent && sent < to {
			n++
		}
	}
	return trial.PerSecond(n, to-from)
}
