package rig

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/relay"
)

// Message returns a new message. An empty key means no key.
func (t *Trial) Message(topic, key string) relay.Message {
	n := t.seq.Add(1)
	return relay.Message{
		Message: outbox.Message{
			ID: uuid.Must(uuid.NewV7()), Topic: topic, Key: key, Type: "tried", ContentType: "application/json",
			Payload: fmt.Appendf(nil, `{"n":%d}`, n),
		},
		Seq: n, Lane: 1, Epoch: 1, Attempt: 1,
		CreatedAt: time.Date(2026, 1, 31, 15, 4, 5, 123_456_000, time.UTC),
	}
}

// OddKeys returns messages with keys and types that are easily damaged or confused.
func (t *Trial) OddKeys(topic string) []relay.Message {
	var ms []relay.Message
	for _, key := range []string{
		"a", "A", "a ", " a", "\ta", "é", "e\u0301", "a/b.c*>#", "%41", `"'\`, "a\r\nb: c", "\x01\x7f", "日本語", "🦆", "a=b;c,d",
		strings.Repeat("ü", 256),
	} {
		m := t.Message(topic, key)
		m.Type = "type " + key
		if len(m.Type) > 255 {
			m.Type = m.Type[:251]
		}
		ms = append(ms, m)
	}
	empty := t.Message(topic, "")
	empty.EmptyKey = true
	return append(ms, empty, t.Message(topic, ""))
}

// OddPayloads returns messages with payloads that are easily damaged, under each content type.
func (t *Trial) OddPayloads(topic string, contentTypes ...string) []relay.Message {
	every := make([]byte, 256)
	for i := range every {
		every[i] = byte(i)
	}
	noise := make([]byte, 64<<10)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(noise)
	var ms []relay.Message
	for _, contentType := range contentTypes {
		for _, payload := range [][]byte{
			every, noise, []byte(`{"a" : 1.0, "a":2e3}`), []byte("{\r\n \"a\": 1\n}\n"), []byte("null"), []byte(`""`), {0}, []byte("\n"), []byte("\xff\xfe"), []byte("it's"),
		} {
			m := t.Message(topic, fmt.Sprintf("key-%d", len(ms)))
			m.ContentType, m.Payload = contentType, payload
			ms = append(ms, m)
		}
	}
	return ms
}

// OddHeaders returns a message with headers that Enqueue takes and that are easily damaged.
func (t *Trial) OddHeaders(topic string) relay.Message {
	m := t.Message(topic, "key")
	m.Headers = map[string]string{
		"umlaut": "Grüße", "combining": "e\u0301", "emoji": "🦆", "cjk": "日本語", "empty": "", "space": " a  b ", "tab": "\ta\t",
		"quote": `"a\"b`, "percent": "100%41%zz", "separators": "a,b;c=d:e", "encoded-word": "=?utf-8?q?=C3=BC?=", "base64": "aGVsbG8=",
		"line-separator": "a\u2028b\u0085c", "bell": "a\x07\x1b\x7f", "json": `{"a":["\n"]}`,
		"X-Case": "upper", "x-case": "lower", "X_Under": "under",
		// These names have a special meaning in CloudEvents, HTTP or a broker.
		"id": "1", "source": "2", "type": "3", "key": "4", "topic": "5", "subject": "6", "headers": "7", "data": "8", "replay": "9",
		"content-type": "text/x-evil", "Content-Type": "text/x-evil", "ce-id": "evil", "ce_id": "evil", "Status": "503", "message-id": "evil",
		"Nats-Msg-Id": "same", "Nats-Rollup": "all", "Nats-Expected-Stream": "evil", "Host": "evil", "Content-Length": "1", "x-delay": "1000000", "CC": "evil",
		"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "tracestate": "a=b,c=d",
	}
	// Every character that a name may have.
	for c := byte('!'); c < 0x7f; c++ {
		if c != ':' {
			m.Headers["name"+string(rune(c))] = string(rune(c))
		}
	}
	return m
}
