package frozen

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
)

// ReplacedHeader marks an undecodable message that a receiver has decoded again. It holds the id of the result.
const ReplacedHeader = "outbox-replaced-by"

// OrderHeader says how an undecodable message stands to the newer ones of its key.
const OrderHeader = "outbox-order"

// The values of [OrderHeader].
const (
	// Passed means that a receiver can decode the message, but has left it because its key has gone on. A relay makes it dead.
	Passed = "passed"
	// AnyOrder means that an operator lets the message go behind newer ones.
	AnyOrder = "any"
)

// PassedAdvice is the reason of a dead letter that is [Passed].
const PassedAdvice = "it can be decoded now, but its key has gone on, or may have: discard it, or requeue it with --reorder to handle it after the newer messages"

// FinalAdvice says what helps with a [Letter] that is final.
const FinalAdvice = "fix the cause, discard it, and get it again with outbox catch-up --refused"

// ArrivalHeader holds the [Arrival] of a message that was decoded again.
const ArrivalHeader = "outbox-arrival"

// An Arrival is the seq and the time, in Unix microseconds, with which a receiver first stored a delivery. That is the
// message's true place in its key.
type Arrival struct{ Seq, At int64 }

// String returns the value of [ArrivalHeader].
func (a Arrival) String() string { return fmt.Sprint(a.Seq, " ", a.At) }

// ReadArrival decodes [ArrivalHeader]. The result is zero without that header.
func ReadArrival(headers map[string]string) (a Arrival) {
	if value := headers[ArrivalHeader]; value != "" {
		_, _ = fmt.Sscan(value, &a.Seq, &a.At) // a damaged value says nothing
	}
	return a
}

// Or returns a, or the row's own place if a is zero.
func (a Arrival) Or(seq, created int64) Arrival { return cmp.Or(a, Arrival{seq, created}) }

// A Letter is what the headers of an undecodable message say about it.
type Letter struct {
	// Final reports whether neither a requeue nor an edit can help, as with an oversized or refused message.
	Final bool
	// Passed reports whether [OrderHeader] is [Passed].
	Passed bool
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
	l.Final, l.Passed = !Redecodes(headers), headers[OrderHeader] == Passed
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
