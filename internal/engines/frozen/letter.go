package frozen

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
)

// ReplacedHeader marks an undecodable message that a receiver has decoded again. It holds the id of the result.
const ReplacedHeader = "outbox-replaced-by"

// FinalAdvice says what helps with a [Letter] that is final.
const FinalAdvice = "fix the cause, discard it, and have its producer send it again"

// A Letter is what the headers of an undecodable message say about it.
type Letter struct {
	// Final reports whether neither a requeue nor an edit can help, as with an oversized or refused message.
	Final bool
	// Part counts from 0, and Parts is their number. Both are 0 for a message that was stored whole.
	Part, Parts int
	// ReplacedBy is the value of [ReplacedHeader].
	ReplacedBy string
}

// partSuffix matches the result of [PartSuffix].
var partSuffix = regexp.MustCompile(` \(part ([1-9]\d{0,6}) of ([1-9]\d{0,6})\)$`)

// ReadLetter decodes the headers of a message of the given type. The result is zero unless a receiver could not decode it.
func ReadLetter(kind string, headers map[string]string) (l Letter) {
	reason := headers[ReasonHeader]
	if kind != UndecodableType || reason == "" {
		return l
	}
	l.Final = !Redecodes(headers)
	l.ReplacedBy = headers[ReplacedHeader]
	if numbers := partSuffix.FindStringSubmatch(reason); numbers != nil {
		n, _ := strconv.Atoi(numbers[1]) // the pattern matched digits
		l.Part = n - 1
		l.Parts, _ = strconv.Atoi(numbers[2])
	}
	return l
}

// ParseLetter is like [ReadLetter] for headers as they are stored.
func ParseLetter(kind, stored string) Letter {
	var headers map[string]string
	if kind == UndecodableType {
		_ = json.Unmarshal([]byte(stored), &headers) // erased or malformed headers say nothing
	}
	return ReadLetter(kind, headers)
}

// PartSuffix returns the end of a part's [ReasonHeader].
func PartSuffix(part, parts int) string { return fmt.Sprintf(" (part %d of %d)", part+1, parts) }
