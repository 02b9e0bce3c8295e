package receive

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/publish/cloudevents"
)

// ownFields holds the attributes that package cloudevents reads into a message's fields. All others become headers.
var ownFields = []string{
	"id", "subject", cloudevents.PartitionKey, "topic", "sequence", "lane", "epoch", "attempt", "emptykey", "replay", "revision", "headers",
}

// adoptForeign gives another producer's event its id and key, and keeps the rest of it in headers.
func (c *Config) adoptForeign(e *event, d *Delivery, attributes []cloudevents.Attribute) {
	if id := find(attributes, "id"); uuid.Validate(id) == nil && !d.UniqueID {
		e.former = e.ID
		e.ID = deriveID(e.Source, id) // the id is unique only within its source, even if it is a UUID
	}
	e.Key = cmp.Or(find(d.Headers, c.KeyHeader), d.Key, find(attributes, cloudevents.PartitionKey), e.Key)
	others := slices.DeleteFunc(slices.Clone(d.Headers), func(h cloudevents.Attribute) bool { return isAttribute(h, d.Attributes) })
	for name, value := range asMap(others) {
		e.Headers = withHeader(e.Headers, name, value)
	}
	for _, a := range attributes {
		switch {
		case slices.Contains(ownFields, a.Name),
			a.Name == "source" && e.Headers["origin"] != "",
			a.Name == "time" && (e.Headers["origintime"] != "" || !isTime(a.Value)):
			e.Headers = withOrigin(e.Headers, a.Name, a.Value)
		}
	}
	if d.Key != e.Key {
		e.Headers = withOrigin(e.Headers, "key", d.Key)
	}
}

// isAttribute reports whether a header carries one of the attributes, under any binding's prefix.
func isAttribute(h cloudevents.Attribute, attributes []cloudevents.Attribute) bool {
	name := strings.ToLower(h.Name)
	if name == "content-type" {
		return true
	}
	return slices.ContainsFunc(attributes, func(a cloudevents.Attribute) bool {
		if !strings.HasSuffix(name, strings.ToLower(a.Name)) {
			return false
		}
		bare := len(name) == len(a.Name)
		prefixed := strings.HasPrefix(name, "ce") || strings.HasPrefix(name, "cloudevents")
		sameValue := h.Value == a.Value || cloudevents.Unescape(h.Value) == a.Value
		return (bare || prefixed) && sameValue
	})
}

func isTime(s string) bool {
	_, err := time.Parse(time.RFC3339Nano, s)
	return err == nil
}

// withOrigin adds a header whose name begins with "origin", unless it is empty. It repeats that word until the name is free.
func withOrigin(headers map[string]string, name, value string) map[string]string {
	for {
		name = "origin" + name
		if _, taken := headers[name]; !taken {
			return withHeader(headers, name, value)
		}
	}
}
