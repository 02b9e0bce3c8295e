// Package readiness holds the parts of the readiness check that relays and the command share.
// Its errors are safe to show: they quote no driver or broker, whose texts may name servers and users.
//
// Where to change what:
//
//	database.go     what is wrong with the database
//	login.go        whether the publisher has logged in
//	progress.go     whether statements succeed and messages move
//	holder.go       who owns that progress
//	backlog.go      whether the lanes' first messages change
//	relay/ready.go  how these decide /readyz
package readiness

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

const (
	// failsFor is how long a step may fail before the relay is not ready.
	failsFor = 30 * time.Second
	// failsEvery is the longest gap between failures of one streak.
	failsEvery = 2 * time.Minute
	// standsFor is how long a backlog may stand still.
	standsFor = time.Minute
)

// Progress tracks whether a relay's statements succeed and its messages move. It is safe for concurrent use.
type Progress struct {
	classify func(error) dialect.Class
	between  time.Duration // the longest gap between failures of one streak
	still    time.Duration // the longest time without progress on ready messages that counts as healthy

	mu      sync.Mutex
	failing map[string]streak // the steps that have failed since their last success
	away    bool              // the broker is unavailable, or does not answer
	paused  bool              // the whole outbox is paused, so its backlog should stand
	since   time.Time         // when the backlog was first seen without progress; zero while it drains
}

// streak is a period of repeated failures.
type streak struct{ first, last time.Time }

// NewProgress returns the progress of a relay with these settings, which extend its limits. A default is 0.
func NewProgress(classify func(error) dialect.Class, lease, pollMax, publishTimeout time.Duration) *Progress {
	return &Progress{
		classify: classify,
		between:  failsEvery + lease + 2*pollMax,
		still:    standsFor + lease + publishTimeout + pollMax,
		failing:  make(map[string]streak),
	}
}

// Failed records a failure of step.
func (p *Progress) Failed(step string, err error) {
	if step == "surface" && p.classify(err) == dialect.Conflict {
		return // waiting for an open transaction is not a fault
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s, now := p.failing[step], time.Now()
	if now.Sub(s.last) > p.between {
		s.first = now
	}
	s.last = now
	p.failing[step] = s
}

// Succeeded records that steps work.
func (p *Progress) Succeeded(steps ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, step := range steps {
		delete(p.failing, step)
	}
}

// Published records that the broker has accepted messages.
func (p *Progress) Published() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.away = false
	p.since = time.Time{}
}

// SetAway records whether the broker is unavailable.
func (p *Progress) SetAway(away bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.away = away
}

// SetControls records the controls in force.
func (p *Progress) SetControls(controls []outbox.Control) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.paused = false
	for _, c := range controls {
		if !c.Paused {
			continue
		}
		// A paused destination gets no call that could show it back. If others fail, their breaker opens again.
		p.away = false
		if c.Scope == (outbox.Scope{}) {
			p.paused = true
			p.since = time.Time{}
		}
	}
}

// Saw records the result of a backlog check. Parking messages for an unavailable broker does not count as progress.
func (p *Progress) Saw(b Backlog) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.paused || !b.Stands && (!p.away || !b.Waits) {
		p.since = time.Time{}
	} else if p.since.IsZero() {
		p.since = time.Now()
	}
}

// Err reports a step that has failed for too long, or a backlog that has not moved for too long.
func (p *Progress) Err() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, step := range slices.Sorted(maps.Keys(p.failing)) {
		s := p.failing[step]
		if s.last.Sub(s.first) >= failsFor && time.Since(s.last) < p.between {
			return fmt.Errorf("the relay has failed to %s for %v: see its log", step, time.Since(s.first).Round(time.Second))
		}
	}
	switch stood := time.Since(p.since).Round(time.Second); {
	case p.since.IsZero() || stood < p.still:
		return nil
	case p.away:
		return fmt.Errorf("messages have waited %v for an unavailable destination or handler: restore it, or the route to it; the log has its error", stood)
	default:
		return fmt.Errorf("ready messages have not moved for %v: see the log, and in `outbox status` who holds the lanes; restart that relay", stood)
	}
}
