package control

import (
	"context"
	"strconv"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// paceKind is the kind of the entries that say up to when a rule's pace is booked, in Unix microseconds.
const paceKind = "pace"

// ValidRate reports whether a pace may have this many messages per second: from one a day to a million a second.
func ValidRate(rate float64) bool { return rate >= 1.0/(24*60*60) && rate <= 1e6 }

// horizon is how far ahead a relay may book. A relay that ends takes its bookings with it.
const horizon = time.Second

// Book reserves the next length of time in a rule's pace, and returns when that begins. Bookings never overlap, so
// all relays together keep the rate. If ok is false, nothing is booked, and at says when to try again.
func Book(ctx context.Context, c dialect.Controller, db dialect.DB, shelf int, length time.Duration, now func() time.Time) (at time.Time, ok bool, err error) {
	entries, err := c.Entries(ctx, db, paceKind)
	if err != nil {
		return at, false, err
	}
	e := dialect.Entry{Kind: paceKind, Name: strconv.Itoa(shelf), Value: "{}"}
	old := number(entries, e.Name)
	at = now()
	switch booked := time.UnixMicro(old); {
	case booked.After(at.Add(2*horizon + length)): // the rate was raised, or the clock set back
	case booked.After(at.Add(horizon)):
		return booked.Add(-horizon), false, nil
	case booked.After(at):
		at = booked
	}
	e.Number = at.Add(length).UnixMicro()
	ok, err = c.Swap(ctx, db, old, e)
	if !ok {
		at = now()
	}
	return at, ok, err
}

// number returns the number of the named entry, or 0 if there is none.
func number(entries []dialect.Entry, name string) int64 {
	for _, e := range entries {
		if e.Name == name {
			return e.Number
		}
	}
	return 0
}
