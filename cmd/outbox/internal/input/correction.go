package input

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
)

// A Correction is a listed message that an operator may have changed.
type Correction struct {
	ID uuid.UUID

	data    json.RawMessage
	exact   []byte // data_base64
	oldHash []byte // payload_sha256
	fields  map[string]json.RawMessage
}

// IsListed reports whether a listing repeats this payload as data. It must be JSON that can go into an
// indented document. Indentation grows with the square of the depth, and parsers refuse deep documents.
func IsListed(payload []byte) bool {
	return utf8.Valid(payload) && json.Valid(payload) && statusreport.Nesting(payload) <= listedDepth
}

// correctionOf checks the fields of a listed message. Null means that a field is absent, except in data.
func correctionOf(fields map[string]json.RawMessage) (Correction, error) {
	c := Correction{data: fields["data"], fields: fields}
	maps.DeleteFunc(fields, func(_ string, value json.RawMessage) bool { return isNull(value) })
	if !c.decode("id", &c.ID) || c.ID == uuid.Nil {
		return c, errors.New(noMessage + ": " + noMessageRemedy)
	}
	var err error
	if raw, ok := fields["data_base64"]; ok {
		if c.exact, err = binary(raw); err != nil {
			return c, err
		}
		if isNull(c.data) && !IsListed(c.exact) { // a tool has filled the gap in the listing
			c.data = nil
		}
	}
	var hash string
	isText := c.decode("payload_sha256", &hash)
	c.oldHash, err = hex.DecodeString(hash)
	if err != nil || !isText {
		return c, errors.New("payload_sha256 is not a hash: leave it as it was listed")
	}
	size, sized := fields["payload_bytes"]
	switch {
	case c.exact != nil, string(size) == "0":
	case sized && hash == "": // any data was then made from nothing
		return c, errors.New("was listed without its payload: list the messages with --payload")
	case c.data == nil:
		return c, errors.New("has neither data nor data_base64: give one of them")
	}
	return c, nil
}

// Size returns about how many bytes c holds.
func (c *Correction) Size() int {
	n := len(c.exact)
	for _, value := range c.fields {
		n += len(value)
	}
	return n
}

// decode decodes a field if it is there, and reports whether that worked.
func (c *Correction) decode(name string, into any) bool {
	raw, ok := c.fields[name]
	return !ok || json.Unmarshal(raw, into) == nil
}

// Edit returns the edit that c asks for, or false if c is as it was listed. The stored message is nil if it is not parked.
func (c *Correction) Edit(stored *outbox.Parked) (e outbox.Edit, changed bool, err error) {
	if name := c.otherChange(stored); name != "" {
		return e, false, fmt.Errorf("the field %s differs from the stored message, but an edit changes only the payload: leave it as it was listed", name)
	}
	e = outbox.Edit{ID: c.ID, Payload: c.exact, OldSHA256: c.oldHash}
	hash := sha256.Sum256(c.exact)
	asListed := bytes.Equal(c.oldHash, hash[:])
	switch {
	case c.data == nil:
		return e, c.exact != nil && !asListed, nil
	case c.exact == nil && stored == nil: // the outbox will refuse it, unless it is made
		e.Payload = compact(c.data)
		return e, true, nil
	case c.exact == nil:
		e.Payload, err = correctedJSON(stored.Payload, c.data)
		return e, true, err
	case asListed || len(c.oldHash) == 0:
		e.OldSHA256 = hash[:]
		e.Payload, err = correctedJSON(c.exact, c.data)
		return e, !bytes.Equal(e.Payload, c.exact), err
	case sameJSON(c.exact, c.data):
		return e, true, nil
	}
	return e, false, errors.New("data_base64 has changed, and data says something else: delete one of them, as with jq's del(.data)")
}

// otherChange returns the name of a field that differs from the stored message, although no edit can change it.
func (c *Correction) otherChange(m *outbox.Parked) string {
	if m == nil {
		return ""
	}
	for _, f := range []struct{ name, stored string }{{"topic", m.Topic}, {"key", m.Key.V}, {"type", m.Type}, {"content_type", m.ContentType}} {
		given := f.stored
		if !c.decode(f.name, &given) || given != f.stored {
			return f.name
		}
	}
	var stored map[string]string
	malformed := json.Unmarshal([]byte(m.Headers), &stored) != nil
	if malformed || c.fields["headers"] == nil {
		return ""
	}
	given, err := headers(c.fields["headers"])
	delete(given, outbox.HeaderEdited)
	delete(stored, outbox.HeaderEdited)
	if err != nil || !maps.Equal(given, stored) {
		return "headers"
	}
	return ""
}
