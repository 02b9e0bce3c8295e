package cloudevents

import (
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"
)

// required holds the attributes that every event has.
var required = []string{"specversion", "id", "source", "type"}

// identify checks an event's required attributes and returns its message's id.
func identify(attributes []Attribute) (uuid.UUID, error) {
	has := func(name string) bool {
		return slices.ContainsFunc(attributes, func(a Attribute) bool { return a.Name == name })
	}
	value := func(name string) string {
		for _, a := range slices.Backward(attributes) {
			if a.Name == name {
				return a.Value
			}
		}
		return ""
	}
	// A relay's own events may have an empty type or the zero id, because plain SQL can insert such rows.
	ours := has("type") && has("lane") && has("sequence")
	for _, name := range required {
		if value(name) == "" && (name != "type" || !ours) {
			return uuid.Nil, fmt.Errorf("attribute %s is missing or empty: CloudEvents requires it, so the producer must set it", name)
		}
	}
	if version := value("specversion"); version != "1.0" {
		return uuid.Nil, fmt.Errorf("attribute specversion is %q: the producer must send CloudEvents 1.0", version)
	}
	id := messageID(value("source"), value("id"))
	if id == uuid.Nil && !ours {
		return id, errors.New("attribute id is the zero UUID, so different events would count as duplicates: the producer must set it")
	}
	return id, nil
}

// messageID maps an event's id to a UUID. Inboxes store the result, so it must never change.
func messageID(source, id string) uuid.UUID {
	if uuid.Validate(id) == nil { // uuid.Parse alone does not check the braces around a UUID
		return uuid.MustParse(id)
	}
	return uuid.NewSHA1(uuid.NewSHA1(uuid.NameSpaceURL, []byte(source)), []byte(id))
}
