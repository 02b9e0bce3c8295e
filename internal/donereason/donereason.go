// Package donereason reads and writes the reason of a done message. Besides the last error, that column holds what
// an undo must know. So an undo works on every version of the schema, and after a move. The marks never change.
package donereason

import (
	"strconv"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
)

// DueMark begins the reason of a message that was discarded while scheduled. Its due time follows, in Unix microseconds.
const DueMark = "[outbox due] "

// recoveredMark precedes the reason of a discarded message once a replay has recovered it.
const recoveredMark = "[outbox recovered] "

// A Reason is a parsed reason.
type Reason struct {
	Text      string // without the marks
	Due       int64  // in Unix microseconds; 0 if there is none
	Recovered bool
}

// Parse parses the stored reason of a discarded message.
func Parse(stored string) Reason {
	text, recovered := strings.CutPrefix(stored, recoveredMark)
	digits, scheduled := strings.CutPrefix(text, DueMark)
	due, err := strconv.ParseInt(digits, 10, 64)
	if !scheduled || err != nil {
		return Reason{Text: text, Recovered: recovered}
	}
	return Reason{Due: due, Recovered: recovered}
}

// Recovered returns the reason to store for a recovered message with the given last error.
func Recovered(text string) string {
	stored := recoveredMark + text
	return strings.ToValidUTF8(stored[:min(len(stored), dialect.MaxReason)], "")
}
