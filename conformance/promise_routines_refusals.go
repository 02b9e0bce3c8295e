package conformance

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/optional"
)

var routineLimits = Scenario{
	Name:    "Routine/Limits",
	Promise: "the routine and Enqueue count the same bytes: both accept a value at its limit, and refuse one more byte",
	Needs:   []Need{Routines},
	run: func(t *trial) {
		payload := func(m *outbox.Message, n int) { m.Payload = []byte(ofBytes(n)) }
		accepted := 0
		for _, limit := range []struct {
			argument string
			most     int
			set      func(m *outbox.Message, n int)
			// maxPayload replaces the default limit of the payload.
			maxPayload int
		}{
			{"topic", 255, func(m *outbox.Message, n int) { m.Topic = ofBytes(n) }, 0},
			{"topic", 255, func(m *outbox.Message, n int) { m.Topic = fmt.Sprintf("%-*s", n, "spaces") }, 0},
			{"type", 255, func(m *outbox.Message, n int) { m.Type = ofBytes(n) }, 0},
			{"content_type", 255, func(m *outbox.Message, n int) { m.ContentType = ofBytes(n) }, 0},
			{"key", 512, func(m *outbox.Message, n int) { m.Key = ofBytes(n) }, 0},
			{"key", 512, func(m *outbox.Message, n int) { m.Key = fmt.Sprintf("%-*s", n, "spaces") }, 0},
			{"headers", 16 << 10, func(m *outbox.Message, n int) { m.Headers = headersOf(n, 0) }, 0},
			{"headers", 16 << 10, func(m *outbox.Message, n int) { m.Headers = headersOf(n, 100) }, 0},
			{"payload", 1 << 20, payload, 0},
			{"payload", 1 << 20, func(m *outbox.Message, n int) { m.Payload = make([]byte, n) }, 0},
			{"payload", 100, payload, 100},
			{"payload", 1<<20 + 1, payload, 1<<20 + 1},
		} {
			cfg := configOf(t.tables)
			cfg.Limits.Payload = limit.maxPayload
			box, err := outbox.New(t.producer.DB(), t.target.Dialect, cfg)
			t.must(err, "new outbox")
			sized := func(n int) (string, outbox.Message, optional.RoutineCall) {
				m := t.text("limits")
				limit.set(&m, n)
				call := callOf(&m)
				call.MaxPayload = limit.maxPayload
				return fmt.Sprintf("%s of %d bytes", limit.argument, n), m, call
			}

			w := t.beginOn(box)
			_, m, _ := sized(limit.most)
			w.enqueue(m)
			w.call(sized(limit.most))
			w.commit()
			accepted += 2

			what, m, call := sized(limit.most + 1)
			t.isInvalid(commitTo(t.ctx, box, m), 0, strings.ReplaceAll(limit.argument, "_", " "))
			t.refusesCall(what, limit.argument, call)
		}
		t.waiting("after the refusals", accepted)
		t.start()
		t.finishWithoutDuplicates()
	},
}

// headersOf returns headers that have n bytes as compact JSON. One is long, and the given number are short.
func headersOf(n, short int) map[string]string {
	headers := map[string]string{"long": ""}
	for i := range short {
		headers[fmt.Sprint("h", i)] = `": ", \`
	}
	encoded, _ := json.Marshal(headers) // strings always encode
	headers["long"] = ofBytes(n - len(encoded))
	return headers
}

var routineRefuses = Scenario{
	Name:    "Routine/RefusedIsNotWritten",
	Promise: "the routine refuses what Enqueue refuses, names the argument, quotes no value and writes nothing",
	Needs:   []Need{Routines},
	run: func(t *trial) {
		for _, bad := range badCalls() {
			for _, asBytes := range []bool{false, true} {
				m := t.text(private)
				m.Payload = []byte(private)
				call := callOf(&m)
				call.Bytes = asBytes
				bad.spoil(&call)
				t.refusesCall(bad.what, bad.argument, call)
			}
		}
		t.waiting("after the refusals", 0)
	},
}

// badCall is a change that spoils a call. The refusal must name the argument, unless that is empty.
type badCall struct {
	what, argument string
	spoil          func(c *optional.RoutineCall)
}

func badCalls() []badCall {
	all := []badCall{
		{"an empty topic", "topic", func(c *optional.RoutineCall) { c.Topic = given("") }},
		{"a NULL topic", "topic", func(c *optional.RoutineCall) { c.Topic = sql.Null[string]{} }},
		{"an empty type", "type", func(c *optional.RoutineCall) { c.Type = given("") }},
		{"a NULL type", "type", func(c *optional.RoutineCall) { c.Type = sql.Null[string]{} }},
		{"a key of 70,000 bytes", "key", func(c *optional.RoutineCall) { c.Key = given(ofBytes(70_000)) }},
		{"a negative revision", "revision", func(c *optional.RoutineCall) { c.Revision = -1 }},
		{"a negative delay", "delay", func(c *optional.RoutineCall) { c.Delay = -time.Millisecond }},
		{"a negative max_payload", "max_payload", func(c *optional.RoutineCall) { c.MaxPayload = -1 }},
		{"a malformed id", "", func(c *optional.RoutineCall) { c.ID = "order-1" }},
		{"a short id", "", func(c *optional.RoutineCall) { c.ID = c.ID[:34] }},
		{"a long id", "", func(c *optional.RoutineCall) { c.ID += "00" }},
	}
	for _, malformed := range [][2]string{{"NUL", "a\x00b"}, {"invalid UTF-8", "a\xc3\x28"}} {
		what, s := malformed[0], malformed[1]
		all = append(all,
			badCall{what + " in the topic", "", func(c *optional.RoutineCall) { c.Topic = given(s) }},
			badCall{what + " in the key", "", func(c *optional.RoutineCall) { c.Key = given(s) }},
			badCall{what + " in the type", "", func(c *optional.RoutineCall) { c.Type = given(s) }})
	}
	all = append(all,
		badCall{"NUL in the content type", "", func(c *optional.RoutineCall) { c.ContentType = "a\x00b" }},
		badCall{"invalid UTF-8 in a text payload", "", func(c *optional.RoutineCall) { c.Payload, c.Bytes = []byte("a\xc3\x28"), false }})
	headers := func(argument string, texts ...string) {
		for _, text := range texts {
			text = strings.ReplaceAll(text, "…", private)
			all = append(all, badCall{fmt.Sprintf("the headers %+q", text), argument, func(c *optional.RoutineCall) { c.Headers = text }})
		}
	}
	headers("headers", `{"":"…"}`, `{"a b":"…"}`, `{"a ":"…"}`, `{"a:":"…"}`, `{"a\u003a":"…"}`, `{"ä":"…"}`, `{"\u00e4":"…"}`, `{"a\n":"…"}`, `{"a\u007f":"…"}`)
	headers("headers", `{"a":"…\r"}`, `{"a":"…\n"}`, `{"a":"…\u000A"}`, `{"a":"…\\\n"}`, `{"a":"","b":"…\r\nc: d","c":""}`)
	headers("headers", `{"a":1}`, `{"a":true}`, `{"a":["…"]}`, `{"a":{"b":"…"}}`, `["…"]`, `[]`, `"…"`, `1`)
	headers("", `{"a":"\u0000"}`, `{"a\u0000":""}`, `{"a":"\ud83d"}`, "{\"a\":\"\xff\"}", `{"a":`)
	return all
}
