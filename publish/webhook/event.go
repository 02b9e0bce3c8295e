package webhook

import (
	"bytes"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/relay"
)

// The headers of Standard Webhooks.
const (
	idHeader        = "Webhook-Id"
	timestampHeader = "Webhook-Timestamp"
	signatureHeader = "Webhook-Signature"
)

const (
	prefix = "ce-" // begins the header name of each attribute in binary mode
	// events is the content type prefix of structured and batched events.
	events = "application/cloudevents"
)

// encode returns the request header and body for m, without signatures. An error means that m can never be sent.
func (p *Publisher) encode(m *relay.Message, authorization string) (http.Header, []byte, error) {
	if p.minimal {
		m = minimalMessage(m)
	}
	for name, value := range m.Headers {
		if !utf8.ValidString(name) || !utf8.ValidString(value) {
			return nil, nil, fmt.Errorf("header %q is not UTF-8: encode it, for example as base64", name)
		}
	}
	h := p.header.Clone()
	if authorization != "" {
		h.Set("Authorization", authorization)
	}
	for _, a := range cloudevents.PlainHeaders(m, p.plain) {
		if h.Values(a.Name) == nil && !isReserved(a.Name) && fits(a.Value) {
			h.Set(a.Name, a.Value)
		}
	}
	var body []byte
	if p.mode == Binary && isPlain(m.ContentType) {
		attributes, err := p.attributes(m)
		if err != nil {
			return nil, nil, err
		}
		for _, a := range attributes {
			if a.Name == "datacontenttype" {
				h.Set("Content-Type", a.Value)
			} else {
				h.Set(prefix+a.Name, cloudevents.Escape(a.Value))
			}
		}
		body = bytes.Clone(m.Payload) // a request may outlast the call
	} else {
		body = p.structured(m)
		h.Set("Content-Type", cloudevents.ContentType)
	}
	h.Set(idHeader, event.DuplicateID(m))
	h.Set(timestampHeader, strconv.FormatInt(time.Now().Unix(), 10))
	return h, body, nil
}

// attributes returns the attributes of m for binary mode.
func (p *Publisher) attributes(m *relay.Message) ([]cloudevents.Attribute, error) {
	if p.minimal {
		return minimalAttributes(p.source, m), nil
	}
	attributes, err := cloudevents.Attributes(p.source, m)
	if err != nil {
		return nil, err
	}
	if m.Key != "" {
		attributes = append(attributes, cloudevents.Attribute{Name: cloudevents.PartitionKey, Value: m.Key})
	}
	return attributes, nil
}

// structured returns m as an event in JSON.
func (p *Publisher) structured(m *relay.Message) []byte {
	if p.minimal {
		return minimalEvent(p.source, m)
	}
	body := cloudevents.Append(nil, p.source, m)
	if m.Key != "" {
		body = cloudevents.AppendAttribute(body, cloudevents.PartitionKey, m.Key)
	}
	return body
}

// isPlain reports whether a content type fits in Content-Type and does not imply structured
// mode.
func isPlain(contentType string) bool {
	return fits(contentType) && !cloudevents.IsStructured(contentType)
}

// isReserved reports whether a header routes, frames or authenticates a request. A message
// must not set such a header.
func isReserved(name string) bool {
	name = strings.ReplaceAll(strings.ToLower(name), "_", "-") // CGI servers treat the two alike
	for _, prefix := range []string{"content-", "proxy-", "webhook-", "x-forwarded-"} {
		if strings.HasPrefix(name, prefix) {
			return true
		}
	}
	switch name {
	case "authorization", "connection", "cookie", "expect", "forwarded", "host", "keep-alive", "te",
		"trailer", "transfer-encoding", "upgrade", "x-http-method-override", "x-real-ip":
		return true
	}
	return false
}

// Decode restores a message from a [Publisher]'s request, except for its Age and what the minimal event
// leaves out. Use [Verify] to authenticate the sender.
func Decode(header http.Header, body []byte) (relay.Message, error) {
	m, err := decode(header, body)
	if err != nil {
		return m, fmt.Errorf("webhook: %w", err)
	}
	return m, nil
}

func decode(header http.Header, body []byte) (relay.Message, error) {
	contentType := strings.TrimSpace(header.Get("Content-Type"))
	if cloudevents.IsStructured(contentType) {
		if rest := contentType[len(events):]; !strings.HasPrefix(strings.ToLower(rest), "+json") {
			return relay.Message{}, fmt.Errorf("content type %q is not a JSON event", contentType)
		}
		return cloudevents.Parse(body)
	}
	return cloudevents.FromAttributes(attributesOf(header), body)
}

// attributesOf returns the attributes of a request in binary mode.
func attributesOf(header http.Header) []cloudevents.Attribute {
	attributes := make([]cloudevents.Attribute, 0, len(header))
	if contentType := strings.TrimSpace(header.Get("Content-Type")); contentType != "" {
		attributes = append(attributes, cloudevents.Attribute{Name: "datacontenttype", Value: contentType})
	}
	for full, values := range header {
		if name, is := strings.CutPrefix(strings.ToLower(full), prefix); is && len(values) > 0 {
			attributes = append(attributes, cloudevents.Attribute{Name: name, Value: cloudevents.Unescape(values[0])})
		}
	}
	return attributes
}
