package cloudevents

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/outbox-suite/outbox/relay"
)

// Attribute is an event attribute in binary mode, where attributes travel as headers and the
// payload as the body. Neither name nor value is escaped.
type Attribute struct {
	Name, Value string
}

// noData is the attribute that marks a nil payload. In binary mode, nil and empty payloads both have an empty body.
const noData = "nodata"

// Attributes returns a message's attributes for binary mode, as strings. They are those in the
// package documentation except data and data_base64, plus nodata, which is true for a nil
// payload and absent otherwise. It fails if a header is not UTF-8; retrying cannot help.
func Attributes(source string, m *relay.Message) ([]Attribute, error) {
	return appendAttributes(make([]Attribute, 0, 16), source, m) // once this is inlined, the slice stays on the caller's stack
}

func appendAttributes(all []Attribute, source string, m *relay.Message) ([]Attribute, error) {
	add := func(name, value string) { all = append(all, Attribute{name, value}) }
	add("specversion", "1.0")
	add("id", m.ID.String())
	add("source", cmp.Or(m.Source, source))
	add("type", m.Type)
	if m.Key != "" {
		add("subject", m.Key)
	}
	add("time", m.CreatedAt.UTC().Truncate(time.Microsecond).Format(time.RFC3339Nano))
	if m.ContentType != "" {
		add("datacontenttype", m.ContentType)
	}
	add("topic", m.Topic)
	add("sequence", string(appendSequence(make([]byte, 0, 19), m.Seq)))
	add("lane", strconv.Itoa(m.Lane))
	add("epoch", strconv.FormatInt(m.Epoch, 10))
	add("attempt", strconv.Itoa(m.Attempt))
	if m.HasKey() && m.Key == "" {
		add("emptykey", "true")
	}
	if m.Replay != 0 {
		add("replay", strconv.Itoa(m.Replay))
	}
	if m.Revision != 0 {
		add("revision", strconv.FormatInt(m.Revision, 10))
	}
	if m.Payload == nil {
		add(noData, "true")
	}
	if len(m.Headers) == 0 {
		return all, nil
	}
	rest := make(map[string]string)
	for _, name := range slices.Sorted(maps.Keys(m.Headers)) {
		switch value := m.Headers[name]; {
		case !utf8.ValidString(name) || !utf8.ValidString(value):
			return nil, fmt.Errorf("header %q is not UTF-8: encode it, for example as base64", name)
		case isAttribute(name) && name != noData && isString(value):
			add(name, value)
		default:
			rest[name] = value
		}
	}
	if len(rest) > 0 {
		var text bytes.Buffer
		e := json.NewEncoder(&text)
		e.SetEscapeHTML(false)
		if err := e.Encode(rest); err != nil {
			return nil, fmt.Errorf("headers: %w", err)
		}
		add("headers", strings.TrimSuffix(text.String(), "\n"))
	}
	return all, nil
}

// FromAttributes is the inverse of [Attributes]. It restores every field except Age, Source and Prefix. The
// payload aliases body; the attributes decide between nil and empty. Unknown attributes become
// headers. It requires specversion, id, source and type, and refuses the zero id in another
// producer's event; see the package documentation.
func FromAttributes(attributes []Attribute, body []byte) (relay.Message, error) {
	id, err := identify(attributes)
	if err != nil {
		return relay.Message{}, err
	}
	var m relay.Message
	m.ID = id
	var errs []error
	number := func(a Attribute, bits int) int64 {
		n, err := strconv.ParseInt(a.Value, 10, bits)
		if err != nil {
			errs = append(errs, fmt.Errorf("attribute %s is %q, not a number", a.Name, a.Value))
		}
		return n
	}
	header := func(name, value string) {
		if m.Headers == nil {
			m.Headers = make(map[string]string)
		}
		m.Headers[name] = value
	}
	m.Payload = body
	if m.Payload == nil {
		m.Payload = []byte{}
	}
	for _, a := range attributes {
		var err error
		switch a.Name {
		case "specversion", "id", "source", PartitionKey:
		case "type":
			m.Type = a.Value
		case "subject":
			m.Key = a.Value
		case "time":
			m.CreatedAt, err = time.Parse(time.RFC3339Nano, a.Value)
		case "datacontenttype":
			m.ContentType = a.Value
		case "topic":
			m.Topic = a.Value
		case "sequence":
			m.Seq = number(a, 64)
		case "lane":
			m.Lane = int(number(a, 0))
		case "epoch":
			m.Epoch = number(a, 64)
		case "attempt":
			m.Attempt = int(number(a, 0))
		case "emptykey":
			m.EmptyKey = a.Value == "true"
		case "replay":
			m.Replay = int(number(a, 0))
		case "revision":
			m.Revision = number(a, 64)
		case noData:
			if a.Value == "true" && len(body) == 0 { // another producer may mean something else by it
				m.Payload = nil
			}
		case "headers":
			var rest map[string]string
			err = json.Unmarshal([]byte(a.Value), &rest)
			for name, value := range rest {
				header(name, value)
			}
		default:
			header(a.Name, a.Value)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("attribute %s: %w", a.Name, err))
		}
	}
	return m, errors.Join(errs...)
}

// Escape percent-encodes a header value as the HTTP and NATS bindings require.
func Escape(s string) string {
	const hex = "0123456789ABCDEF"
	n := 0
	for i := range len(s) {
		if mustEscape(s[i]) {
			n++
		}
	}
	if n == 0 {
		return s
	}
	b := make([]byte, 0, len(s)+2*n)
	for i := range len(s) {
		if c := s[i]; mustEscape(c) {
			b = append(b, '%', hex[c>>4], hex[c&15])
		} else {
			b = append(b, c)
		}
	}
	return string(b)
}

func mustEscape(c byte) bool { return c <= ' ' || c > '~' || c == '"' || c == '%' }

// Unescape is the inverse of [Escape]. It leaves invalid escapes unchanged.
func Unescape(s string) string {
	if !strings.Contains(s, "%") {
		return s
	}
	b := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		if s[i] == '%' && i+2 < len(s) {
			if c, err := strconv.ParseUint(s[i+1:i+3], 16, 8); err == nil {
				b = append(b, byte(c))
				i += 2
				continue
			}
		}
		b = append(b, s[i])
	}
	return string(b)
}
