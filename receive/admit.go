package receive

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/helpers/text"
	"github.com/outbox-suite/outbox/internal/operators/reception"
	"github.com/outbox-suite/outbox/internal/operators/selection"
	"github.com/outbox-suite/outbox/publish/cloudevents"
)

// maxName is the most bytes in a topic, a type or a content type.
const maxName = 255

// escapedHeader lists the headers whose values are percent-encoded.
const escapedHeader = "originescaped"

var errZeroID = errors.New("its id is the zero UUID, so different messages would count as duplicates")

// admit returns what to store for a decoded message. Enqueue accepts every result, so no message can
// fail the batch that it is in.
func (r *Receiver) admit(in event) []message {
	c := &r.cfg
	m := c.fitMessage(&in)
	mark := frozen.ViaMark(r.shortIdentity(), m.ID.String())
	looped := frozen.HasViaMark(m.Headers, mark)
	addViaMark(m.Headers, mark)
	delete(m.Headers, frozen.JobHeader)
	delete(m.Headers, frozen.ArrivalHeader)

	var err error
	switch {
	case m.ID == uuid.Nil:
		m.ID = uuid.NewSHA1(deriveID(m.Topic, fmt.Sprint(in.Seq, in.CreatedAt.UnixMicro())), m.Payload)
		return c.keepDead(m, errZeroID)
	case looped:
		m.ID = uuid.NewSHA1(m.ID, fmt.Append(nil, "loop ", in.Seq))
		return c.keepDead(m, errLoop)
	case in.refused != nil:
		err = in.refused
		delete(m.Headers, frozen.DeliveryHeader) // a requeue must not go around the middleware
	case len(m.Payload) > c.MaxPayload:
		err = fmt.Errorf("message %s has %d bytes, the limit is %d: raise the receiver's max payload, discard this, and catch up with --refused", m.ID, len(m.Payload), c.MaxPayload)
	case !headersFit(m.Headers):
		err = fmt.Errorf("message %s has more than %d bytes of headers", m.ID, maxHeaders)
	default:
		return []message{{m, in.former}}
	}
	own := m.ID
	m.ID = reception.DeadID(own) // keep the id free for a later, successful delivery
	dead := c.keepDead(m, err)
	for i := range dead {
		dead[i].former = own // a duplicate must not hold its key
	}
	return dead
}

// fitMessage returns an event's message with texts that an outbox can hold. Headers keep what had to change.
func (c *Config) fitMessage(in *event) outbox.Message {
	m := in.Message.Message
	m.Topic = fit(cmp.Or(m.Topic, c.Name), maxName)
	m.Type = fit(cmp.Or(m.Type, m.Topic), maxName)
	m.ContentType = fit(m.ContentType, maxName)
	m.EmptyKey = m.EmptyKey && m.Key == ""
	m.Key = fit(m.Key, inbox.MaxKey)
	m.Revision = max(m.Revision, 0)
	m.Delay = 0
	m.Deadline = time.Time{} // it stays in its header

	m.Headers = withHeader(maps.Clone(m.Headers), "origin", in.Source)
	if m.Key != in.Key {
		m.Headers = withOrigin(m.Headers, "key", in.Key)
	}
	if m.Type != in.Type {
		m.Headers = withOrigin(m.Headers, "type", in.Type)
	}
	if m.ContentType != in.ContentType {
		m.Headers = withOrigin(m.Headers, "contenttype", in.ContentType)
	}
	m.Headers = fitHeaders(m.Headers)
	delete(m.Headers, frozen.RouteHeader) // it may be left from an earlier receiver
	if in.place != "" {
		m.Headers[frozen.RouteHeader] = frozen.FormatRoute(m.Topic, in.place)
	}
	if !in.CreatedAt.IsZero() {
		m.Headers = withHeader(m.Headers, "origintime", in.CreatedAt.UTC().Format(time.RFC3339Nano))
	}
	return m
}

// keepDead returns messages that a relay makes dead, and that together hold all of m. All have m's key, so that Erase finds them.
func (c *Config) keepDead(m outbox.Message, why error) []message {
	reason := fitValue(text.Clip(why.Error(), 400))
	content := m.Payload
	headers := fitHeaders(m.Headers)
	for _, name := range ownHeaders {
		delete(headers, name)
	}
	headers[frozen.ReasonHeader] = reason + strings.Repeat(" ", 100) // the spaces leave room for a part's number
	if !headersFit(headers) {
		encoded, _ := json.Marshal(fitHeaders(m.Headers)) //nolint:errchkjson // strings always encode
		content = slices.Concat(encoded, []byte("\n"), content)
		headers = nil
		reason += "; the payload begins with a line of headers"
	}
	chunks := [][]byte{content}
	if len(content) > c.MaxPayload {
		chunks = slices.Collect(slices.Chunk(content, c.MaxPayload))
	}
	parts := make([]message, len(chunks))
	for i, chunk := range chunks {
		part := outbox.Message{
			ID: selection.PartID(m.ID, i), Topic: fit(cmp.Or(m.Topic, c.Name), maxName), Key: m.Key, EmptyKey: m.EmptyKey,
			Type: frozen.UndecodableType, ContentType: "application/octet-stream", Payload: chunk, Headers: fitHeaders(headers),
		}
		part.Headers[frozen.ReasonHeader] = reason
		if len(chunks) > 1 {
			part.Headers[frozen.ReasonHeader] += frozen.PartSuffix(i, len(chunks))
		}
		parts[i].Message = part
	}
	return parts
}

// fit returns s as text of at most n bytes. It percent-encodes what is not text, and replaces
// the end of a long string by a hash.
func fit(s string, n int) string {
	if !utf8.ValidString(s) || strings.ContainsRune(s, 0) {
		s = cloudevents.Escape(s)
	}
	return text.Fit(s, n)
}

// fitHeaders returns a copy of headers, with the names and values percent-encoded that Enqueue would refuse.
func fitHeaders(headers map[string]string) map[string]string {
	fitted := make(map[string]string, len(headers)+2)
	var escaped []string
	for name, value := range headers {
		if !frozen.ValidHeaderName(name) {
			name = cmp.Or(strings.ReplaceAll(cloudevents.Escape(name), ":", "%3A"), "%")
		}
		fitted[name] = fitValue(value)
		if fitted[name] != value {
			escaped = append(escaped, name)
		}
	}
	if escaped != nil {
		escaped = append(escaped, strings.Fields(fitted[escapedHeader])...)
		slices.Sort(escaped)
		fitted[escapedHeader] = strings.Join(escaped, " ")
	}
	return fitted
}

func fitValue(s string) string {
	if !frozen.ValidHeaderValue(s) {
		return cloudevents.Escape(s)
	}
	return s
}

// headersFit reports whether the headers, as JSON, are within the limit.
func headersFit(headers map[string]string) bool {
	const longestEscape = 6
	if longestEscape*headerBytes(headers) < maxHeaders {
		return true
	}
	encoded, _ := json.Marshal(headers) //nolint:errchkjson // strings always encode
	return len(encoded) <= maxHeaders
}

// headerBytes estimates the size of the headers.
func headerBytes(headers map[string]string) (n int) {
	for name, value := range headers {
		n += len(name) + len(value) + 2
	}
	return n
}
