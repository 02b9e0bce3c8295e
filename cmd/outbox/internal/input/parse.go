package input

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	textpkg "github.com/outbox-suite/outbox/internal/helpers/text"
	"github.com/outbox-suite/outbox/internal/helpers/timestamp"
)

// parse turns a valid JSON object into a message. Names are compared exactly; a name that is unknown or
// given twice is refused. Exports write null for an empty column, so null means that a field is absent.
// Only in data is it a value, unless data_base64 has the payload.
func parse(object []byte) (m outbox.Message, err error) {
	given := make(map[string]json.RawMessage)
	for _, f := range parts(object) {
		name, _ := f.name.(string)
		switch {
		case !slices.Contains(fieldNames, name):
			return m, fmt.Errorf("field %s is unknown: use %s", quoted(name), strings.Join(fieldNames, ", "))
		case given[name] != nil:
			return m, fmt.Errorf("field %s is given twice", quoted(name))
		}
		given[name] = f.value
		if isNull(f.value) {
			continue
		}
		if err := set(&m, name, f.value); err != nil {
			return m, err
		}
	}
	for _, twins := range [][2]string{{"data", "data_base64"}, {"expires_in", "expires_at"}} {
		if !isNull(given[twins[0]]) && !isNull(given[twins[1]]) {
			return m, fmt.Errorf("has %s and %s: give one of them", twins[0], twins[1])
		}
	}
	if m.Payload == nil {
		m.Payload = given["data"]
	}
	return m, nil
}

// isNull reports whether a field is null or absent.
func isNull(value json.RawMessage) bool { return value == nil || string(value) == "null" }

var fieldNames = []string{"topic", "key", "type", "data", "data_base64", "id", "headers", "content_type", "available_in", "expires_in", "expires_at", "revision"}

// set sets a field of the message.
func set(m *outbox.Message, name string, raw json.RawMessage) error {
	var err error
	switch name {
	case "topic":
		m.Topic, err = text(name, raw)
	case "type":
		m.Type, err = text(name, raw)
	case "content_type":
		m.ContentType, err = text(name, raw)
	case "key":
		m.Key, err = text(name, raw)
		m.EmptyKey = m.Key == ""
	case "id":
		m.ID, err = id(raw)
	case "data":
		m.Payload = raw
	case "data_base64":
		m.Payload, err = binary(raw)
	case "headers":
		m.Headers, err = headers(raw)
	case "available_in":
		m.Delay, err = duration(name, raw)
	case "expires_in":
		m.Deadline, err = fromNow(raw)
	case "expires_at":
		m.Deadline, err = deadline(raw)
	case "revision":
		m.Revision, err = revision(raw)
	}
	return err
}

// text decodes a JSON string. It refuses unpaired surrogates, because the decoder would replace
// them and so merge different keys.
func text(name string, raw json.RawMessage) (string, error) {
	var s string
	if err := json.Unmarshal(raw, &s); err != nil {
		return "", fmt.Errorf("%s is not a string: put it in quotes, or cast its column to text", name)
	}
	if strings.Contains(s, replacement) {
		plain := strings.Count(string(raw), replacement) + strings.Count(strings.ToLower(string(raw)), `\ufffd`)
		if strings.Count(s, replacement) > plain {
			return "", fmt.Errorf("%s has half of a surrogate pair, which is not valid Unicode", name)
		}
	}
	return s, nil
}

func id(raw json.RawMessage) (uuid.UUID, error) {
	s, err := text("id", raw)
	if err != nil {
		return uuid.UUID{}, err
	}
	u, err := cli.ParseID(s)
	switch {
	case err != nil:
		return u, fmt.Errorf("id is not a UUID: %w", err)
	case u == uuid.UUID{}:
		return u, errors.New("id is all zeros: leave it out to get a new one")
	}
	return u, nil
}

func binary(raw json.RawMessage) ([]byte, error) {
	s, err := text("data_base64", raw)
	if err != nil {
		return nil, err
	}
	b, err := base64.StdEncoding.DecodeString(s) // it skips line breaks
	switch {
	case err != nil && strings.Contains(s, `\n`):
		return nil, errors.New("data_base64 is not base64: " + doubledBackslashes)
	case err != nil:
		return nil, errors.New("data_base64 is not base64: encode it with the standard alphabet and padding, as jq's @base64 does")
	}
	return b, nil // not nil for "", which is an empty payload
}

// headers decodes an object of strings. It leaves out those that are null.
func headers(raw json.RawMessage) (map[string]string, error) {
	switch raw[0] {
	case '{':
	case '"':
		return nil, errors.New("headers is a string, not an object: cast its column to JSON")
	default:
		return nil, errors.New("headers is not an object of strings")
	}
	all := make(map[string]string)
	for _, h := range parts(raw) {
		if isNull(h.value) {
			continue
		}
		name, _ := h.name.(string)
		s, err := text("header "+quoted(name), h.value)
		if err != nil {
			return nil, err
		}
		if _, twice := all[name]; twice {
			return nil, fmt.Errorf("header %s is given twice", quoted(name))
		}
		all[name] = s
	}
	return all, nil
}

// revision parses a whole number. Decimal columns, and data frames with gaps, write 3 as 3.0.
func revision(raw json.RawMessage) (int64, error) {
	whole, fraction, _ := strings.Cut(string(raw), ".")
	n, err := strconv.ParseInt(whole, 10, 64)
	if err != nil || strings.Trim(fraction, "0") != "" {
		return 0, errors.New("revision is not a whole number")
	}
	return n, nil
}

func fromNow(raw json.RawMessage) (time.Time, error) {
	d, err := duration("expires_in", raw)
	if err == nil && d == 0 {
		err = errors.New("expires_in is 0, so the message could never be published: give more, or leave it out")
	}
	return time.Now().Add(d), err
}

func deadline(raw json.RawMessage) (time.Time, error) {
	s, _ := text("expires_at", raw) // what is not a string is not a time either
	at, err := timestamp.Parse(s)
	if err != nil {
		return at, fmt.Errorf("expires_at %w", err)
	}
	if at.IsZero() {
		return at, errors.New("expires_at is the zero time: leave it out if there is no deadline")
	}
	return at, nil
}

// duration parses a Go duration in a string, or a number of seconds.
func duration(name string, raw json.RawMessage) (time.Duration, error) {
	errShape := errors.New(name + ` is not a duration: give a number of seconds or a string such as "90s", 0 or more`)
	var seconds float64
	if raw[0] == '"' {
		s, err := text(name, raw)
		if err != nil {
			return 0, err
		}
		d, err := time.ParseDuration(s)
		if err != nil || d < 0 {
			return 0, errShape
		}
		return d, nil
	}
	err := json.Unmarshal(raw, &seconds)
	if err != nil || seconds < 0 {
		return 0, errShape
	}
	if seconds > math.MaxInt64/float64(time.Second)-1 {
		return 0, errors.New(name + " is too far away")
	}
	return time.Duration(seconds * float64(time.Second)), nil
}

// quoted formats a name from the input for an error message.
func quoted(name string) string { return fmt.Sprintf("%q", textpkg.Clip(name, 40)) }
