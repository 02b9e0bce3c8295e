// Package expiry reads and writes the header that holds a message's deadline.
package expiry

import (
	"maps"
	"time"

	"github.com/outbox-suite/outbox/internal/timestamp"
)

// Header has the name of the CloudEvents attribute, so it travels as that attribute.
const Header = "expirytime"

// Format returns the header's value for a deadline.
func Format(deadline time.Time) string { return deadline.UTC().Format(time.RFC3339Nano) }

// With returns a copy of headers that has the deadline.
func With(headers map[string]string, deadline time.Time) map[string]string {
	all := make(map[string]string, len(headers)+1)
	maps.Copy(all, headers)
	all[Header] = Format(deadline)
	return all
}

// Parse returns the deadline in the header's value, or the zero time if [timestamp.Parse] refuses it.
func Parse(value string) time.Time {
	if value == "" { // most messages have none
		return time.Time{}
	}
	deadline, _ := timestamp.Parse(value)
	return deadline
}
