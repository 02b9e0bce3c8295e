package frozen

import (
	"slices"
	"time"
)

// Receipts is the consumer name of a receiver's records in the inbox. It is the same for all
// receivers, so that a message is stored once even if it comes by two ways.
const Receipts = "outbox.received"

// FlagPrefix begins the id of the inbox's record which shows that a handler has not finished; see consumer/early.go. It sorts after all ids.
const FlagPrefix = "unfinished "

// ConsumerNames returns the consumer names under which the inbox may have a received message: [Receipts], and then those of
// a handler's record, which may replace the receipt. A search in this order misses no replacement.
//
// Only a consumer that is named as the prefix drops receipts. But a move may have changed the prefix since.
func ConsumerNames(prefix, consumer string) []string {
	return slices.Compact([]string{Receipts, prefix, consumer})
}

const (
	// UndecodableType is the type of what a receiver could not decode. A relay makes such a message dead.
	UndecodableType = "outbox.undecodable"
	// LostType is the type of a notice about lost messages. A notice stays scheduled until an operator discards it.
	LostType = "outbox.lost"
	// ReasonHeader is the header that says why a message could not be decoded, or what was lost.
	ReasonHeader = "outbox-reason"
	// JobHeader marks a message that a service has enqueued for its own consumer. A receiver removes it.
	JobHeader = "outbox-job"
	// DeliveryHeader is the header that holds an undecodable message as the broker had it, except for its body.
	DeliveryHeader = "outbox-delivery"
)

// LossDelay is the delay of a notice. No relay of any release delivers a scheduled message, and every move and backup keeps it.
const LossDelay = 50 * 365 * 24 * time.Hour

// Redecodes reports whether a receiver can decode an undecodable message again. A stored one may lack
// [DeliveryHeader], but a plain message needs none.
func Redecodes(headers map[string]string) bool {
	return headers[DeliveryHeader] != "" || headers[ReasonHeader] == "it is not a CloudEvent: to accept plain messages, give --plain or set Plain"
}
