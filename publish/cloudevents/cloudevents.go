// Package cloudevents encodes messages as CloudEvents 1.0 in JSON, one event per line, and decodes them.
//
// # Attributes
//
//	id               the message's id
//	source           the producing system: the message's Source, or else the caller's
//	type             the message's type
//	subject          the key; absent without a key and for an empty key
//	time             when the message was enqueued, by the database's clock, UTC
//	datacontenttype  the message's content type
//	data             the payload, if the content type is JSON and the payload is
//	                 valid JSON; unchanged except for line breaks between its tokens
//	data_base64      any other payload; "" when it is empty, absent when it is nil
//
// Extension attributes:
//
//	topic      string: the message's topic
//	sequence   string: the place in the order of the key, padded to 19 digits
//	lane       integer: the lane it was read from
//	epoch      string: the decimal epoch of the lease it was published under
//	attempt    integer: counts from 1
//	emptykey   true when the key is the empty string, which a subject cannot be;
//	           absent otherwise
//	replay     integer: how often an operator replayed it; absent when never
//	revision   string: the decimal revision of the aggregate; absent when none
//	headers    string: a JSON object of the headers that are not attributes
//	           themselves; absent when there are none
//
// 64-bit numbers are strings, because a CloudEvents Integer has only 32 bits.
//
// A header becomes its own string attribute if its name has only a-z and 0-9 and is not used
// above or by the specification, and its value has no control characters. Tracing tools
// therefore find traceparent and tracestate. All other headers go unchanged into the headers
// attribute.
//
// Consumers remove duplicates by id, or by source and id if all relays of an outbox use the
// same source. A replay keeps both. [Parse] decodes an event.
//
// [Attributes] and [FromAttributes] support binary mode, where attributes travel as headers and
// the payload as the body.
//
// # Events of other producers
//
// Decoding requires specversion, id, source and type. An id that is a UUID becomes the message's
// id; the zero UUID is refused. Any other id is unique only within its source, so the message
// gets a version 5 UUID of both:
//
//	uuid.NewSHA1(uuid.NewSHA1(uuid.NameSpaceURL, source), id)
package cloudevents

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/internal/helpers/media"
	"github.com/outbox-suite/outbox/relay"
)

// ContentType is the media type of one event in the JSON format.
const ContentType = "application/cloudevents+json; charset=utf-8"

// DefaultSource is the default source attribute.
const DefaultSource = "/outbox"

// ours holds the reserved attribute names. A message header with such a name cannot become an attribute.
var ours = map[string]bool{
	"specversion": true, "id": true, "source": true, "type": true, "subject": true,
	"time": true, "datacontenttype": true, "dataschema": true, "data": true,
	"topic": true, "sequence": true, "lane": true, "epoch": true, "attempt": true,
	"emptykey": true, "replay": true, "revision": true, "headers": true, PartitionKey: true,
}

// PartitionKey is the attribute of the partitioning extension, in which some bindings repeat
// the key. A message header with this name travels in the headers attribute.
const PartitionKey = "partitionkey"

// CheckSource returns an error unless source is a non-empty URI reference.
func CheckSource(source string) error {
	if source == "" {
		return errors.New("source is empty: name the producing system with a URI reference, for example /shop/orders")
	}
	if _, err := url.Parse(source); err != nil || strings.ContainsFunc(source, notURI) {
		return errors.New("source is not a URI reference: name the producing system with one, for example /shop/orders")
	}
	return nil
}

func notURI(r rune) bool { return r <= ' ' || r >= 0x7f || strings.ContainsRune("\"<>\\^`{|}", r) }

// Append appends the message to dst as one event, and returns the result. The event is always valid
// JSON without a line break. Bytes that are not valid UTF-8 are replaced by U+FFFD, except in the
// payload: such a payload goes unchanged into data_base64.
func Append(dst []byte, source string, m *relay.Message) []byte {
	dst = append(dst, Start...)
	dst = appendText(dst, "id", m.ID.String())
	dst = appendText(dst, "source", cmp.Or(m.Source, source))
	dst = appendText(dst, "type", m.Type)
	if m.Key != "" {
		dst = appendText(dst, "subject", m.Key)
	}
	dst = append(dst, `,"time":"`...)
	dst = m.CreatedAt.UTC().Truncate(time.Microsecond).AppendFormat(dst, time.RFC3339Nano)
	dst = append(dst, '"')
	if m.ContentType != "" {
		dst = appendText(dst, "datacontenttype", m.ContentType)
	}
	dst = appendText(dst, "topic", m.Topic)
	dst = append(dst, `,"sequence":"`...)
	dst = appendSequence(dst, m.Seq)
	dst = append(dst, `","lane":`...)
	dst = strconv.AppendInt(dst, int64(m.Lane), 10)
	dst = append(dst, `,"epoch":"`...)
	dst = strconv.AppendInt(dst, m.Epoch, 10)
	dst = append(dst, `","attempt":`...)
	dst = strconv.AppendInt(dst, int64(m.Attempt), 10)
	if m.HasKey() && m.Key == "" {
		dst = append(dst, `,"emptykey":true`...)
	}
	if m.Replay != 0 {
		dst = append(dst, `,"replay":`...)
		dst = strconv.AppendInt(dst, int64(m.Replay), 10)
	}
	if m.Revision != 0 {
		dst = append(dst, `,"revision":"`...)
		dst = strconv.AppendInt(dst, m.Revision, 10)
		dst = append(dst, '"')
	}
	dst = appendHeaders(dst, m.Headers)
	dst = media.AppendData(dst, m.ContentType, m.Payload)
	return append(dst, '}')
}

// AppendAttribute adds a string attribute to the event that [Append] has written at the end of
// dst. The name must be a valid attribute name that the event does not have yet.
func AppendAttribute(dst []byte, name, value string) []byte {
	return append(appendText(dst[:len(dst)-1], name, value), '}')
}

// Start is the prefix of every event that [Append] writes.
const Start = `{"specversion":"1.0"`

// appendSequence pads seq to the width of the largest int64, because the sequence extension
// compares values as text.
func appendSequence(dst []byte, seq int64) []byte { return fmt.Appendf(dst, "%019d", seq) }

func appendHeaders(dst []byte, headers map[string]string) []byte {
	if len(headers) == 0 {
		return dst
	}
	var rest []string
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		if value := headers[name]; isAttribute(name) && isString(value) {
			dst = appendText(dst, name, value)
		} else {
			rest = append(rest, name)
		}
	}
	if len(rest) == 0 {
		return dst
	}
	object := []byte("{")
	for i, name := range rest {
		if i > 0 {
			object = append(object, ',')
		}
		object = appendQuoted(object, name)
		object = append(object, ':')
		object = appendQuoted(object, headers[name])
	}
	object = append(object, '}')
	return appendText(dst, "headers", string(object))
}

func isAttribute(name string) bool {
	for i := range len(name) {
		if c := name[i]; (c < 'a' || c > 'z') && (c < '0' || c > '9') {
			return false
		}
	}
	return name != "" && !ours[name]
}

// isString reports whether value is a valid CloudEvents String.
func isString(value string) bool {
	return utf8.ValidString(value) && !strings.ContainsFunc(value, func(r rune) bool {
		return unicode.IsControl(r) || r&0xfffe == 0xfffe || r >= 0xfdd0 && r <= 0xfdef // control characters, noncharacters
	})
}

// appendText appends a comma and a JSON object member with a string value.
func appendText(dst []byte, name, value string) []byte {
	dst = append(dst, ',', '"')
	dst = append(dst, name...)
	dst = append(dst, '"', ':')
	return appendQuoted(dst, value)
}

// appendQuoted appends a JSON string. Unlike json.Marshal it leaves <, > and &
// readable. U+2028 and U+2029 are escaped because some readers take them for
// the end of a line.
func appendQuoted(dst []byte, s string) []byte {
	const hex = "0123456789abcdef"
	dst = append(dst, '"')
	plain := 0 // start of the pending text that needs no escaping
	for i := 0; i < len(s); {
		if c := s[i]; c >= ' ' && c < 0x7f && c != '"' && c != '\\' {
			i++
			continue
		}
		r, size := utf8.DecodeRuneInString(s[i:])
		dst = append(dst, s[plain:i]...)
		i += size
		plain = i
		switch {
		case r == '"' || r == '\\':
			dst = append(dst, '\\', byte(r))
		case r < 0xa0: // a control character
			dst = append(dst, '\\', 'u', '0', '0', hex[r>>4], hex[r&0xf])
		case r == '\u2028' || r == '\u2029':
			dst = append(dst, '\\', 'u', '2', '0', '2', hex[r&0xf])
		default:
			dst = utf8.AppendRune(dst, r) // U+FFFD for a bad byte
		}
	}
	dst = append(dst, s[plain:]...)
	return append(dst, '"')
}
