package nats

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/nats-io/nats.go"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/relay"
)

const prefix = "ce-"

// encode converts m for sending, with a copy of its payload.
func (p *Publisher) encode(m *relay.Message) (*nats.Msg, error) {
	subject := p.cfg.Subject(m.Prefix + m.Topic)
	if err := checkSubject(subject); err != nil {
		return nil, relay.Permanent(fmt.Errorf("nats publisher: topic %q: %w", m.Topic, err))
	}
	attributes, err := cloudevents.Attributes(p.cfg.Source, m)
	if err != nil {
		return nil, relay.Permanent(fmt.Errorf("nats publisher: topic %q: %w", m.Topic, err))
	}
	h := make(nats.Header, len(attributes)+2)
	for _, a := range attributes {
		h[prefix+a.Name] = []string{cloudevents.Escape(a.Value)}
	}
	for _, a := range cloudevents.PlainHeaders(m, p.cfg.PlainHeaders) {
		if !reserved(a) {
			h[a.Name] = []string{a.Value}
		}
	}
	h[nats.MsgIdHdr] = []string{event.BrokerID(p.cfg.Source, subject, m)}
	if p.cfg.Stream != "" {
		h[nats.ExpectedStreamHdr] = []string{p.cfg.Stream}
	}
	return &nats.Msg{Subject: subject, Header: h, Data: bytes.Clone(m.Payload)}, nil
}

// encodeWithoutID is encode for a message that the stream must not take for a duplicate.
func (p *Publisher) encodeWithoutID(m *relay.Message) (*nats.Msg, error) {
	msg, err := p.encode(m)
	if err != nil {
		return nil, err
	}
	msg.Header.Del(nats.MsgIdHdr)
	return msg, nil
}

// reserved reports whether a NATS server or client could mistake h for one of its own headers. The
// value counts too, because older servers search the whole header block for the names of their headers.
func reserved(h cloudevents.Attribute) bool {
	name := strings.ToLower(h.Name)
	return strings.Contains(name, "nats-") || strings.Contains(h.Value, "Nats-") || name == "status" || name == "description"
}

// isReserved reports whether a subject belongs to the server.
func isReserved(subject string) bool {
	return strings.HasPrefix(subject, "$") || strings.HasPrefix(subject, "_INBOX.")
}

// checkSubject refuses invalid and reserved subjects.
func checkSubject(subject string) error {
	switch {
	case subject == "":
		return errors.New("its subject is empty")
	case isReserved(subject):
		return fmt.Errorf("subject %q belongs to the server: choose another topic", subject)
	case strings.ContainsFunc(subject, func(r rune) bool { return r <= ' ' || r == 0x7f || r == '*' || r == '>' }), !utf8.ValidString(subject):
		return fmt.Errorf("subject %q has a space, a control character or a wildcard: choose another topic, or map it", subject)
	case strings.HasPrefix(subject, "."), strings.HasSuffix(subject, "."), strings.Contains(subject, ".."):
		return fmt.Errorf("subject %q has an empty part: choose another topic, or map it", subject)
	}
	return nil
}

// Decode restores a message that a [Publisher] sent, except for its Age. The payload aliases
// data.
func Decode(header nats.Header, data []byte) (relay.Message, error) {
	attributes := make([]cloudevents.Attribute, 0, len(header))
	for full, values := range header {
		if name, is := strings.CutPrefix(full, prefix); is && len(values) > 0 {
			attributes = append(attributes, cloudevents.Attribute{Name: name, Value: cloudevents.Unescape(values[0])})
		}
	}
	return event.Decode("nats", attributes, data)
}
