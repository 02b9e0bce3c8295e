package conformance

import (
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/relay"
)

// point is a place where a child process stops and waits for its parent.
type point string

const (
	nowhere point = ""
	// atClaimed is after a successful claim.
	atClaimed point = "claimed"
	// atReadPast is after a read that left out keys in flight.
	atReadPast point = "read past"
	// atPublished is after the broker accepted and before the settle.
	atPublished point = "published"
	// inSettle is after the settle's statements and before its commit. For a single
	// statement, it is before the relay sees the result.
	inSettle point = "in settle"
	// atSettled is after a settle.
	atSettled point = "settled"
	// inCatchUp is in a catch-up's transaction, before its commit.
	inCatchUp point = "in catch-up"
)

// childSpec is the first line sent to a child process.
type childSpec struct {
	Source string
	Tables dialect.Tables
	Config relay.Config
	StopAt point
	// SlowSettles delays some settles, by up to that long.
	SlowSettles time.Duration `json:",omitempty"`
	// Produce makes the child a producer instead of a relay.
	Produce *production `json:",omitempty"`
	// Move makes it a mover.
	Move *moveAttempt `json:",omitempty"`
	// CatchUp makes it run a catch-up.
	CatchUp *catchUpAttempt `json:",omitempty"`
	// Member makes it a subscriber.
	Member *membership `json:",omitempty"`
}

// production is a transaction that a child writes before it kills itself, just before
// or after the commit.
type production struct {
	Messages []outbox.Message
	Commit   bool
}

// These types are the lines that a child sends to its parent, and the parent's replies.
type (
	fromChild struct {
		Call     int                 `json:",omitempty"` // numbers the publishes, from 1
		Messages []relay.Message     `json:",omitempty"`
		GaveUp   bool                `json:",omitempty"` // the relay stopped waiting for this publish
		Stopped  point               `json:",omitempty"`
		Event    string              `json:",omitempty"`
		Trouble  string              `json:",omitempty"` // the event's error, if the server caused it
		Lane     int                 `json:",omitempty"`
		Settled  *dialect.Settlement `json:",omitempty"`
		Accepted int                 `json:",omitempty"` // the broker's count before that settle
		Up       bool                `json:",omitempty"`
	}
	toChild struct {
		Call     int
		Errors   []childError `json:",omitempty"`
		Accepted int          `json:",omitempty"` // how many messages the broker has accepted, with those of the call
		Resume   bool         `json:",omitempty"`
	}
	childError struct {
		Text                   string `json:",omitempty"`
		Permanent, Unavailable bool   `json:",omitempty"`
	}
)
