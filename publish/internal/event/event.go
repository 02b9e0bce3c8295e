// Package event holds the CloudEvents helpers that all publishers share.
package event

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/relay"
)

// Source returns a publisher's configured source, or the default. It fails if the source is invalid.
func Source(configured string) (string, error) {
	source := cmp.Or(configured, cloudevents.DefaultSource)
	if err := cloudevents.CheckSource(source); err != nil {
		return source, fmt.Errorf("Config.Source: %w", err)
	}
	return source, nil
}

// DuplicateID returns the id that a receiver uses to drop duplicates. It is the message's id, with a
// suffix for a replay.
func DuplicateID(m *relay.Message) string {
	if m.Replay == 0 {
		return m.ID.String()
	}
	return m.ID.String() + "-replay-" + strconv.Itoa(m.Replay)
}

// BrokerID returns the id by which a broker drops duplicates. It adds a hash of the source, topic and destination to
// the [DuplicateID], because tenants may share an id and a stream. The argument source applies if m has none.
func BrokerID(source, destination string, m *relay.Message) string {
	scope := sha256.Sum256([]byte(strings.Join([]string{cmp.Or(m.Source, source), m.Prefix, m.Topic, destination}, "\x00")))
	return DuplicateID(m) + "-" + hex.EncodeToString(scope[:8])
}

// OrderingKey returns the key under which a broker keeps the message in order. That is the message's key if
// legal accepts it, or else "sha256-" and the key's hash in hex. A message without a key has its id.
// The mapping must never change, or an upgrade would split a key's messages.
func OrderingKey(m *relay.Message, legal func(key string) bool) string {
	switch {
	case !m.HasKey():
		return m.ID.String()
	case m.Key != "" && legal(m.Key):
		return m.Key
	}
	return fmt.Sprintf("sha256-%x", sha256.Sum256([]byte(m.Key)))
}

// Listed reports whether a setting's list of topics has one of the names, or "*".
func Listed(list []string, names ...string) bool {
	return slices.ContainsFunc(list, func(entry string) bool { return entry == "*" || slices.Contains(names, entry) })
}

// Exact returns the event in JSON form. A payload whose white space would change as data goes into data_base64.
// So does one with any of the characters in forbidden.
func Exact(source string, m *relay.Message, forbidden string) []byte {
	p := m.Payload
	text := make([]byte, 0, 512+len(p)*4/3)
	changes := func(r rune) bool { return bytes.ContainsRune(p, r) }
	if !strings.ContainsFunc("\r\n"+forbidden, changes) && len(bytes.Trim(p, " \t")) == len(p) {
		return cloudevents.Append(text, source, m)
	}
	bare := *m
	bare.Payload = nil
	return cloudevents.AppendAttribute(cloudevents.Append(text, source, &bare), "data_base64", base64.StdEncoding.EncodeToString(p))
}

// Decode calls [cloudevents.FromAttributes] and prefixes any error with the broker's name.
func Decode(broker string, attributes []cloudevents.Attribute, body []byte) (relay.Message, error) {
	m, err := cloudevents.FromAttributes(attributes, body)
	if err != nil {
		return m, fmt.Errorf("%s: %w", broker, err)
	}
	return m, nil
}
