package sqlrepair

import (
	"encoding/json"
	"strings"

	"github.com/outbox-suite/outbox/internal/engines/frozen"
)

// Checking returns tables whose lists set [Row.HasHeaders] and [Row.NearHeaders]. Unless headers is empty, those lists also
// read each row's headers. No server compares them, so its collation and its JSON functions have no say.
func (t *Tables) Checking(headers map[string]string) *Tables {
	checking := *t
	checking.headers, checking.readsHeaders = headers, len(headers) > 0
	return &checking
}

// WithLetters returns tables whose lists read each row's headers, and set [Row.Letter] and [Row.Copy].
func (t *Tables) WithLetters() *Tables {
	reading := *t
	reading.readsHeaders = true
	return &reading
}

// judgeHeaders sets the fields of r that depend on its stored headers.
func (t *Tables) judgeHeaders(r *Row, stored []byte) {
	var headers map[string]string
	// Erased headers give none. If a value is not a string, the others still count.
	_ = json.Unmarshal(stored, &headers)
	r.Letter, r.ReplayOf = frozen.ReadLetter(r.Type, headers), headers[frozen.ReplayOfHeader]
	r.Arrival = frozen.ReadArrival(headers)
	r.Original, r.Copy = frozen.OriginalOf(r.ID, headers)
	r.HasHeaders = len(t.headers) > 0 && hasHeaders(headers, t.headers)
	if !r.HasHeaders {
		r.NearHeaders = nearHeaders(headers, t.headers)
	}
}

// hasHeaders reports whether headers include the wanted ones. A wanted value must not be empty.
func hasHeaders(headers, wanted map[string]string) bool {
	for name, value := range wanted {
		if headers[name] != value {
			return false
		}
	}
	return true
}

// nearHeaders returns the headers that equal the wanted ones, but for case and surrounding spaces. It returns nil if one is missing.
func nearHeaders(headers, wanted map[string]string) (near map[string]string) {
	alike := func(a, b string) bool { return strings.EqualFold(strings.TrimSpace(a), strings.TrimSpace(b)) }
	for wantedName, wantedValue := range wanted {
		found := false
		for name, value := range headers {
			if alike(name, wantedName) && alike(value, wantedValue) {
				if near == nil {
					near = make(map[string]string)
				}
				near[name], found = value, true
			}
		}
		if !found {
			return nil
		}
	}
	return near
}
