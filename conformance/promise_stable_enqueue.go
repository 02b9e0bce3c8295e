package conformance

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/race"
	"github.com/outbox-suite/outbox/internal/helpers/text"
	"github.com/outbox-suite/outbox/relay"
)

var bytesAreExact = Scenario{
	Name:    "Enqueue/BytesAreExact",
	Promise: "id, key, topic, type, headers and payload are byte for byte what was enqueued, at every attempt, after a hold, a requeue and a replay, and for operators",
	run: func(t *trial) {
		// Enqueue each content three times under one key: one fails, one is held and one is
		// delayed. Together they take every path through the tables.
		names := make(map[uuid.UUID]string)
		sums := make(map[uuid.UUID][32]byte)
		keys := make(map[string]int)
		total := 0
		w := t.begin()
		some := t.rand.IntN(4)
		for i, c := range t.contents() {
			if race.Enabled && i%4 != some {
				continue // the race detector is slow, so test only a quarter of the contents
			}
			for n := range 3 {
				m := t.message(fmt.Sprintf("content-%d", i))
				c.fill(&m)
				if n == 2 {
					m.Delay = time.Microsecond
				}
				w.enqueue(m)
				names[m.ID], sums[m.ID] = c.name, sumOf(&m)
				if m.HasKey() {
					keys[m.Key]++
				}
				total++
			}
		}
		w.commit()

		// Accept every attempt, but acknowledge only the third.
		t.broker.when(anyMessage, func(c *call) error {
			c.accept()
			switch t.broker.tried(c.message.ID) {
			case 1:
				return errors.New("broker: the answer was lost")
			case 2:
				return relay.Permanent(errors.New("broker: accepted, but reported as rejected"))
			}
			return nil
		})
		t.start()
		t.await("every message to be dead or held", func() bool {
			s := t.stats()
			return s.Ready+s.Scheduled+s.Retry == 0 && s.Dead+s.Held == int64(total)
		})
		t.parkedAreExact(names, sums, keys)

		t.drainWithRequeues()
		t.expect("messages replayed", t.replay(everything), total)
		t.await("every message to be published again", func() bool { return t.broker.count() >= 4*total })
		t.awaitEmpty()
		t.stopRelays()
		took, _ := t.broker.history()
		wrong := make(map[string]bool)
		for i := range took {
			if took[i].sum != sums[took[i].id] {
				wrong[names[took[i].id]] = true
			}
		}
		for _, name := range slices.Sorted(maps.Keys(wrong)) {
			t.error("a message was published with altered content: %s", name)
		}
		t.verify()
	},
}

// content is a named change to a message's fields.
type content struct {
	name string
	fill func(m *outbox.Message)
}

// contents returns values that engines, drivers and encodings are known to alter.
func (t *trial) contents() []content {
	var all []content
	payload := func(name string, p []byte) {
		all = append(all, content{"payload: " + name, func(m *outbox.Message) { m.Payload = p }})
	}
	every := make([]byte, 256)
	for i := range every {
		every[i] = byte(i)
	}
	payload("every byte", every)
	payload("nil", nil)
	payload("empty", []byte{})
	payload("NUL", []byte{0})
	payload("1 MiB", t.bytes(t.size(1<<20, 1<<20)))
	payload("JSON with a NUL character", []byte(`{"a": "\u0000",  "a": 1.0e+0}`+"\x00\n "))
	payload("no UTF-8", []byte("\xff\xfe\xc3\x28"))
	payload("quotes", []byte(`'"\'';--\x41 0x41 {} $1 ? :a`))
	payload("spaces", []byte(" \r\n a \t "))

	key := func(keys ...string) {
		for _, k := range keys {
			all = append(all, content{fmt.Sprintf("key: %+q", text.Clip(k, shown)), func(m *outbox.Message) { m.Key = k }})
		}
	}
	key("Key", "key", "KEY", "key ", "key  ", " key", "key\t", "key\u00a0")
	key("\u00e9", "e\u0301", "e", "\u00df", "ss", "\ufb01", "fi", "i", "I", "\u0131", "\u0130") // composed and decomposed, case folds, ligatures
	key(" ", "0", "00", "null", "NULL", "'", `"`, `\`, "%", "_", "k%", "\U0001f600", "\u202e", strings.Repeat("ä", 256))
	all = append(all,
		content{"key: empty", func(m *outbox.Message) { m.Key, m.EmptyKey = "", true }},
		content{"key: none", func(m *outbox.Message) { m.Key, m.Revision = "", 0 }},
	)
	for _, s := range []string{"Text", "text", "text ", " ", "\u00e9", "e\u0301", "\U0001f600", `'"\`, strings.Repeat("ß", 127)} {
		all = append(all,
			content{fmt.Sprintf("topic: %+q", text.Clip(s, shown)), func(m *outbox.Message) { m.Topic = s }},
			content{fmt.Sprintf("type: %+q", text.Clip(s, shown)), func(m *outbox.Message) { m.Type, m.ContentType = s, s }})
	}
	for name, headers := range map[string]map[string]string{
		"empty value": {"a": ""}, "spaces": {"a": " \t a "}, "case": {"A": "1", "a": "2", "aa": "3"},
		"UTF-8":      {"a": "\u00e9 e\u0301 \U0001f600 \u2028 \ufeff", "b": "\u202e"},
		"JSON":       {"a": `{"a":"\u0000"}`, "b": `\u0000`, "c": `"`, "d": `\`, "e": "<>&'", "f": "null"},
		"controls":   {"a": "\x01\x1f\x7f\u0085"},
		"odd names":  {"!#$%&'*+-.^_`|~": "1", `"`: "2", `\`: "3", "(x)": "4"},
		"many bytes": {"a": strings.Repeat("ä", 7000)},
	} {
		all = append(all, content{"headers: " + name, func(m *outbox.Message) { m.Headers = headers }})
	}
	slices.SortFunc(all, func(a, b content) int { return strings.Compare(a.name, b.name) }) // undo the random map order
	return all
}

// bytes returns n random bytes. n must be a multiple of 8.
func (t *trial) bytes(n int) []byte {
	b := make([]byte, 0, n)
	for len(b) < n {
		b = binary.LittleEndian.AppendUint64(b, t.rand.Uint64())
	}
	return b
}

// shown is how many characters of a text a failure shows.
const shown = 24

// parkedAreExact checks that operators see parked messages unchanged, and that a key matches only itself.
func (t *trial) parkedAreExact(names map[uuid.UUID]string, sums map[uuid.UUID][32]byte, keys map[string]int) {
	list := t.parked(everything)
	if len(list) != len(names) {
		t.error("operators see %d of %d parked messages", len(list), len(names))
	}
	for i := range list {
		m, err := messageOf(&list[i].Row)
		if err != nil || sumOf(&m) != sums[m.ID] {
			t.error("Parked returned altered content (error: %v): %s", err, names[m.ID])
		}
	}
	for key, want := range keys {
		found := t.parked(outbox.Filter{Key: key, EmptyKey: key == ""})
		for i := range found {
			if found[i].Key.V != key {
				t.error("key %+q selects %+q", text.Clip(key, shown), text.Clip(found[i].Key.V, shown))
			}
		}
		if len(found) != want {
			t.error("key %+q selects %d of its %d messages", text.Clip(key, shown), len(found), want)
		}
	}
}

// messageOf converts a row back to its message.
func messageOf(row *dialect.Row) (outbox.Message, error) {
	m := outbox.Message{
		ID: row.ID, Topic: row.Topic, Key: row.Key.V, EmptyKey: row.Key.Valid && row.Key.V == "",
		Type: row.Type, ContentType: row.ContentType, Payload: row.Payload, Revision: row.Revision,
	}
	return m, json.Unmarshal([]byte(row.Headers), &m.Headers)
}

var largePayload = Scenario{
	Name: "Enqueue/LargePayload",
	Promise: "the default limit rejects a 5 MiB payload, and a higher limit delivers it unchanged; a read ends with " +
		"the message that reaches its byte limit",
	run: func(t *trial) {
		size := t.size(5<<20, 5<<20)
		messages := make([]outbox.Message, 4)
		for i := range messages {
			messages[i] = t.message([]string{"a", "b"}[i%2])
			messages[i].Payload = t.bytes(size)
		}
		w := t.begin()
		_, err := t.box.Enqueue(t.ctx, w.tx, messages[0])
		t.isInvalid(err, 0, "payload")
		w.rollBack()

		box, err := outbox.New(t.db, t.target.Dialect, outbox.Config{
			Schema: t.tables.Schema, Prefix: t.tables.Prefix, Lanes: t.tables.Lanes,
			Limits: outbox.Limits{Payload: size},
		})
		t.must(err, "new outbox with a higher limit")
		t.enqueueOn(box, messages...)

		// Each key's first message fails once, so that the relay reads both ready and parked rows.
		t.broker.first(2, anyMessage, refuse(errors.New("broker: not now")))
		most := size * 3 / 2 // a byte limit that lets a read return two messages
		t.startWith(relayWith{
			dialect: reading(t.target.Dialect, func(op string, rows []dialect.Row) {
				sum := 0
				for i := range rows {
					if sum >= most {
						t.error("a read of %s rows went on after %d bytes, the limit was %d", op, sum, most)
					}
					sum += len(rows[i].Payload) + len(rows[i].Headers)
				}
			}),
			config: func(c *relay.Config) { c.BatchBytes = int64(most) },
		})
		t.finish()
	},
}
