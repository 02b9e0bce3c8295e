package input

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
	textpkg "github.com/outbox-suite/outbox/internal/helpers/text"
	"github.com/outbox-suite/outbox/internal/helpers/timestamp"
)

// Parse turns a JSON object into a message. given reports whether it has an id.
// Names are compared exactly; a name that is unknown or given twice is refused.
func Parse(line []byte) (m outbox.Message, given bool, err error) {
	if !utf8.Valid(line) {
		return m, false, errors.New("is not valid UTF-8: save the input as UTF-8, and give bytes as data_base64")
	}
	d := json.NewDecoder(bytes.NewReader(line))
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return m, false, errors.New("is not a JSON object")
	}
	var seen []string
	for d.More() {
		t, err := d.Token()
		if err != nil {
			return m, false, syntax(err)
		}
		name := t.(string) // the decoder only allows strings as names
		if slices.Contains(seen, name) {
			return m, false, fmt.Errorf("field %s is given twice", quoted(name))
		}
		seen = append(seen, name)
		var raw json.RawMessage
		if err := d.Decode(&raw); err != nil {
			return m, false, syntax(err)
		}
		if name == "id" {
			given = true
		}
		if err := set(&m, name, raw); err != nil {
			return m, false, err
		}
	}
	if _, err := d.Token(); err != nil {
		return m, false, syntax(err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return m, false, errors.New("has text after the JSON object: one object per line")
	}
	if slices.Contains(seen, "data") && slices.Contains(seen, "data_base64") {
		return m, false, errors.New("has data and data_base64: give one of them")
	}
	if slices.Contains(seen, "expires_in") && slices.Contains(seen, "expires_at") {
		return m, false, errors.New("has expires_in and expires_at: give one of them")
	}
	return m, given, nil
}

// syntax returns an error that describes invalid JSON.
func syntax(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		return errors.New("is not valid JSON: it ends too early")
	}
	return fmt.Errorf("is not valid JSON: %w", err)
}

// fieldNames lists the valid fields, for error messages.
const fieldNames = "topic, key, type, data, data_base64, id, headers, content_type, available_in, expires_in, expires_at, revision"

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
		if string(raw) == "null" {
			return nil // no key
		}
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
		err = json.Unmarshal(raw, &m.Revision)
		if err != nil || string(raw) == "null" {
			err = errors.New("revision is not a whole number")
		}
	default:
		err = fmt.Errorf("field %s is unknown: use %s", quoted(name), fieldNames)
	}
	return err
}

// text decodes a JSON string. It refuses unpaired surrogates, because the decoder would replace
// them and so merge different keys.
func text(name string, raw json.RawMessage) (string, error) {
	var s string
	err := json.Unmarshal(raw, &s)
	if err != nil || raw[0] != '"' { // Unmarshal accepts null
		return "", fmt.Errorf("%s is not a string", name)
	}
	const replaced = "\ufffd"
	if strings.Contains(s, replaced) {
		plain := strings.Count(string(raw), replaced) + strings.Count(strings.ToLower(string(raw)), `\ufffd`)
		if strings.Count(s, replaced) > plain {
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
	b, err := base64.StdEncoding.DecodeString(s)
	if err != nil {
		return nil, errors.New("data_base64 is not base64 (standard alphabet, padded)")
	}
	return b, nil // not nil for "", which is an empty payload
}

func headers(raw json.RawMessage) (map[string]string, error) {
	errShape := errors.New("headers is not an object of strings")
	d := json.NewDecoder(bytes.NewReader(raw))
	if t, err := d.Token(); err != nil || t != json.Delim('{') {
		return nil, errShape
	}
	all := make(map[string]string)
	for d.More() {
		t, err := d.Token()
		if err != nil {
			return nil, errShape
		}
		name := t.(string) // the decoder only allows strings as names
		var value json.RawMessage
		if err := d.Decode(&value); err != nil {
			return nil, errShape
		}
		s, err := text("header "+quoted(name), value)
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
	if err != nil || string(raw) == "null" || seconds < 0 {
		return 0, errShape
	}
	if seconds > math.MaxInt64/float64(time.Second)-1 {
		return 0, errors.New(name + " is too far away")
	}
	return time.Duration(seconds * float64(time.Second)), nil
}

// quoted formats a name from the input for an error message.
func quoted(name string) string { return fmt.Sprintf("%q", textpkg.Clip(name, 40)) }
