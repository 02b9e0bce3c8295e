package frozen

import (
	"maps"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/internal/helpers/timestamp"
)

// ValidHeaderName reports whether a message may have a header of this name: visible ASCII without a colon.
func ValidHeaderName(name string) bool {
	for i := range len(name) {
		if c := name[i]; c <= ' ' || c >= 0x7f || c == ':' {
			return false
		}
	}
	return name != ""
}

// ValidHeaderValue reports whether a header may have this value: UTF-8 without CR, LF and NUL.
func ValidHeaderValue(value string) bool {
	return utf8.ValidString(value) && !strings.ContainsAny(value, "\r\n\x00")
}

// ReplayOfHeader is the header of a message that an operator has replayed under a new id. It holds the original id.
const ReplayOfHeader = "replayof"

// EditedHeader is the header that counts how often operators have replaced a message's payload.
const EditedHeader = "outboxedited"

// ExpiryHeader holds a message's deadline. It has the name of the CloudEvents attribute, so it travels as that attribute.
const ExpiryHeader = "expirytime"

// FormatExpiry returns the header's value for a deadline.
func FormatExpiry(deadline time.Time) string { return deadline.UTC().Format(time.RFC3339Nano) }

// WithExpiry returns a copy of headers that has the deadline.
func WithExpiry(headers map[string]string, deadline time.Time) map[string]string {
	all := make(map[string]string, len(headers)+1)
	maps.Copy(all, headers)
	all[ExpiryHeader] = FormatExpiry(deadline)
	return all
}

// MayExpire reports whether a deadline or a TTL applies to a message. None applies to a replay, which an operator
// has asked for, or to a revision of a key, which would leave a gap.
func MayExpire(replay int, revision int64, hasKey bool) bool {
	return replay == 0 && (revision == 0 || !hasKey)
}

// ParseExpiry returns the deadline in the header's value, or the zero time if [timestamp.Parse] refuses it.
func ParseExpiry(value string) time.Time {
	if value == "" { // most messages have none
		return time.Time{}
	}
	deadline, _ := timestamp.Parse(value)
	return deadline
}

// DropReplayedExpiry deletes the deadline from the headers of a message that was replayed so many times. A replay never
// expires, but its row keeps the header, so whatever passes the row on must call this.
func DropReplayedExpiry(replay int, headers map[string]string) {
	if replay > 0 && !ParseExpiry(headers[ExpiryHeader]).IsZero() {
		delete(headers, ExpiryHeader)
	}
}
