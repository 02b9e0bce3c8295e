package track

import (
	"time"

	"github.com/outbox-suite/outbox/receive"
)

// Since returns the beginning of a loss that follows a position. The time of the message at the position may be zero.
//
// Past.CaughtUp would be no safe choice. The counts behind it fall when a log drops messages, and it does not go back with the database.
func Since(message time.Time, past receive.Past) time.Time {
	switch {
	case !message.IsZero():
		return message
	case past.CaughtUp.IsZero(): // the log may have had older messages for the consumer
		return time.Time{}
	}
	return past.JoinedAt
}
