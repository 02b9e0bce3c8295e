package amazon

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/internal/event"
	"github.com/outbox-suite/outbox/relay"
)

// These limits hold for SQS and SNS.
const (
	MaxBatch = 10      // messages in a request
	MaxBytes = 1 << 20 // in a message with its attributes; a queue or topic may allow less

	maxAttributes    = 10 // above this, SNS accepts a message and does not deliver it to raw subscriptions
	maxAttributeName = 256
	maxGroup         = 128
)

// AttributeType is the data type of every attribute.
const AttributeType = "String"

// An Entry is a message as it is sent.
type Entry struct {
	// ID names the entry in its request.
	ID         string
	Body       string
	Attributes []cloudevents.Attribute
	// Group and Duplicate are nil unless the destination is FIFO.
	Group, Duplicate *string

	bytes int
}

// encode returns the entry for m, without an ID. Retrying cannot mend its error.
func (p *Publisher) encode(m *relay.Message, destination string) (e Entry, err error) {
	for name, value := range m.Headers {
		if !utf8.ValidString(name) || !utf8.ValidString(value) {
			return e, fmt.Errorf("header %q is not UTF-8: encode it, for example as base64", name)
		}
	}
	headers := cloudevents.PlainHeaders(m, p.PlainHeaders)
	if event.Listed(p.PlainBody, m.Topic, destination) {
		e.Body, err = plainBody(m)
		if err != nil {
			return e, err
		}
		headers = append(headers, plainAttributes(m)...)
	} else {
		e.Body = escaper.Replace(string(event.Exact(p.Source, m, "\ufffe\uffff")))
	}
	e.Attributes, err = attributes(headers)
	if err != nil {
		return e, err
	}
	e.bytes = len(e.Body)
	for _, a := range e.Attributes {
		e.bytes += len(a.Name) + len(AttributeType) + len(a.Value)
	}
	if e.bytes > MaxBytes {
		return e, fmt.Errorf("the event has %d bytes, and AWS's limit is %d (1 MiB): send the payload by reference", e.bytes, MaxBytes)
	}
	if IsFIFO(destination) {
		e.Group, e.Duplicate = new(event.OrderingKey(m, isGroup)), new(event.BrokerID(p.Source, destination, m))
	}
	return e, nil
}

// escaper escapes the only characters that JSON allows and SQS does not.
var escaper = strings.NewReplacer("\ufffe", `\ufffe`, "\uffff", `\uffff`)

// optional lists the attributes that give way to those that the user has named.
var optional = []string{"traceparent", "tracestate", typeAttribute, contentTypeAttribute}

// attributes returns the headers that are sent as attributes.
func attributes(headers []cloudevents.Attribute) ([]cloudevents.Attribute, error) {
	all := slices.DeleteFunc(headers, func(a cloudevents.Attribute) bool {
		return a.Value == "" || !isText(a.Value) || !isAttributeName(a.Name)
	})
	if len(all) > maxAttributes {
		all = slices.DeleteFunc(all, func(a cloudevents.Attribute) bool {
			return slices.Contains(optional, strings.ToLower(a.Name))
		})
	}
	if len(all) > maxAttributes {
		return nil, fmt.Errorf("%d headers would be attributes, and AWS's limit is %d: name fewer in plain_headers (Config.PlainHeaders)", len(all), maxAttributes)
	}
	return all, nil
}

func isAttributeName(name string) bool {
	parts := strings.Split(name, ".")
	reserved := len(parts) > 1 && (strings.EqualFold(parts[0], "aws") || strings.EqualFold(parts[0], "amazon"))
	return !reserved && len(name) <= maxAttributeName && !slices.Contains(parts, "") &&
		!strings.ContainsFunc(name, func(r rune) bool { return r != '.' && !isWord(r) })
}

func isGroup(key string) bool {
	return len(key) <= maxGroup && !strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r > '~' })
}
