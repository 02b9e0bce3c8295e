// Package undecodable names the mark on what a receiver could not decode. A relay makes a marked
// message dead, and never publishes it.
package undecodable

const (
	// Type is the type of a marked message.
	Type = "outbox.undecodable"
	// Reason is the header that says why the message could not be decoded.
	Reason = "outbox-reason"
)
