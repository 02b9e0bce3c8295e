package receive

import "time"

const (
	// slowestFailure is how long a step of a source may take to fail. A later failure has another cause.
	slowestFailure = 2 * time.Minute
	// maxRedelivery is how long a receiver waits for a batch to come back. By then, another instance has it.
	maxRedelivery = 15 * time.Minute
)

// progress decides when a source that has failed works again. Connecting does not show that, since a source may connect
// and then fail to read or to acknowledge. It must get past the step at which it failed.
type progress struct {
	attempt attempt // the current call of Receive
	// failures counts the calls in a row that have connected and failed soon after their last step.
	failures int
	failedAt time.Time
	took     time.Duration // from that step to the failure
	// unacked reports whether that step was a Store, and nothing has shown since that the batch has left the broker.
	unacked bool
}

// An attempt is what one call of Receive has done.
type attempt struct {
	connected             time.Time
	firstStore, lastStore time.Time
	waiting               int64
	shrank                bool // the broker's backlog has shrunk, or is empty
}

// noteCount notes a call of [Sink.Waiting].
func (p *progress) noteCount(waiting int64) {
	a := &p.attempt
	if a.connected.IsZero() {
		a.connected = time.Now()
	}
	a.shrank = waiting == 0 || waiting > 0 && waiting < a.waiting
	// Without a count, only a second failure shows that the batch has come back.
	unknown := waiting < 0 && p.failures == 1
	if a.shrank || unknown {
		p.unacked = false
	}
	a.waiting = waiting
}

// noteStored notes a batch that the source will now acknowledge.
func (p *progress) noteStored() {
	a := &p.attempt
	a.lastStore = time.Now()
	if a.firstStore.IsZero() {
		a.firstStore = a.lastStore
	}
}

// noteEnd notes the end of a call, and whether the source itself has failed.
func (p *progress) noteEnd(failed bool) {
	a := p.attempt
	p.attempt = attempt{}
	if !failed {
		return
	}
	step := a.connected
	if a.lastStore.After(step) {
		step = a.lastStore
	}
	took := time.Since(step)
	if a.connected.IsZero() || took > slowestFailure { // after an outage, connecting is the step to get past
		*p = progress{}
		return
	}
	workedInBetween := a.lastStore.Sub(a.firstStore) > p.probation() || time.Since(p.failedAt) > maxRedelivery
	if workedInBetween {
		p.failures = 0
	}
	p.failures++
	p.failedAt = time.Now()
	p.took = took
	p.unacked = !a.lastStore.IsZero()
}

// probation returns how long a source must outlast the step at which it failed. One slow failure may have any cause.
func (p *progress) probation() time.Duration {
	if p.failures == 1 && p.took > maxBackoff {
		return 0
	}
	if p.attempt.shrank {
		return maxBackoff
	}
	return p.took + maxBackoff
}

// recovered reports whether the source has got past its last failure.
func (p *progress) recovered() bool {
	if p.failures == 0 || time.Since(p.failedAt) > maxRedelivery {
		return true
	}
	step := p.attempt.connected
	switch {
	case p.unacked:
		step = p.attempt.firstStore
	case step.IsZero(): // the source stores before it counts
		step = p.failedAt
	}
	return !step.IsZero() && time.Since(step) >= p.probation()
}
