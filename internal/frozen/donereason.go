package frozen

import (
	"strconv"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
)

// DueMark begins the reason of a message that was discarded while scheduled. Its due time follows, in Unix microseconds.
const DueMark = "[outbox due] "

// recoveredMark precedes the reason of a discarded message once a replay has recovered it.
const recoveredMark = "[outbox recovered] "

// A DoneReason is a parsed reason.
type DoneReason struct {
	Text      string // without the marks
	Due       int64  // in Unix microseconds; 0 if there is none
	Recovered bool
}

// ParseDoneReason parses the stored reason of a discarded message.
func ParseDoneReason(stored string) DoneReason {
	text, recovered := strings.CutPrefix(stored, recoveredMark)
	digits, scheduled := strings.CutPrefix(text, DueMark)
	due, err := strconv.ParseInt(digits, 10, 64)
	if !scheduled || err != nil {
		return DoneReason{Text: text, Recovered: recovered}
	}
	return DoneReason{Due: due, Recovered: recovered}
}

// RecoveredReason returns the reason to store for a recovered message with the given last error.
func RecoveredReason(text string) string {
	stored := recoveredMark + text
	return strings.ToValidUTF8(stored[:min(len(stored), dialect.MaxReason)], "")
}
