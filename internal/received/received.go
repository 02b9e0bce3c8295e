// Package received names what a receiver stores besides ordinary messages. The names never change.
package received

// Receipts is the consumer name of a receiver's records in the inbox. It is the same for all
// receivers, so that a message is stored once even if it comes by two ways.
const Receipts = "outbox.received"

const (
	// Undecodable is the type of what a receiver could not decode. A relay makes such a message dead.
	Undecodable = "outbox.undecodable"
	// Reason is the header that says why the message could not be decoded.
	Reason = "outbox-reason"
)

// ReplayOf is the header of a message that an operator has replayed under a new id. It holds the original id.
const ReplayOf = "replayof"
