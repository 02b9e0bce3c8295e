package conformance

import (
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/race"
)

// oddLanes is no power of two, so a key's lane depends on all bits of its hash, also on the sign.
const oddLanes = 7

var routineBytesAreExact = Scenario{
	Name:    "Routine/BytesAreExact",
	Promise: "messages that the routines and Enqueue write in turns for the same keys arrive in order and byte for byte",
	Needs:   []Need{Routines},
	lanes:   oddLanes,
	run: func(t *trial) {
		names := make(map[uuid.UUID]string)
		sums := make(map[uuid.UUID][32]byte)
		w, some := t.begin(), t.rand.IntN(4)
		for i, c := range append(t.contents(), texts()...) {
			if race.Enabled && i%4 != some {
				continue // the race detector is slow, so test only a quarter of the contents
			}
			for turn := range 4 {
				m := t.text(fmt.Sprint("content-", i))
				c.fill(&m)
				if call := callOf(&m); turn%2 == 0 {
					w.enqueue(m)
				} else {
					call.Bytes = call.Bytes || turn == 3
					w.call(c.name, m, call)
				}
				names[m.ID], sums[m.ID] = c.name, sumOf(&m)
			}
		}
		w.commit()

		// Other languages write JSON in other ways than Go does.
		w = t.begin()
		m := t.text("headers")
		m.Headers = map[string]string{"a/b": "ä😀/<\t", "c": `": "x", "`}
		call := callOf(&m)
		call.Headers = "{\n  " + `"a\/b" : "\u00e4\ud83d\ude00\/<\t",  "\u0063": "\": \"x\", \"", "absent": null` + "\n}"
		w.call("headers with spaces and escapes", m, call)
		w.commit()

		rows := t.readyRows()
		for i := range rows {
			m, err := messageOf(&rows[i])
			if name, ok := names[m.ID]; ok && (err != nil || sumOf(&m) != sums[m.ID]) {
				t.breach("a message was stored with altered content (error: %v): %s", err, name)
			}
		}
		t.startMany(2)
		t.finishWithoutDuplicates()
	},
}

// text is like message, but its payload is JSON and it has no content type.
func (t *trial) text(key string) outbox.Message {
	m := t.message(key)
	m.Payload, m.ContentType = fmt.Appendf(nil, `{"n": %d}`, t.rand.Uint32()), ""
	return m
}

// texts returns values that a routine may alter when it converts text or JSON.
func texts() (all []content) {
	for _, p := range []string{
		`{"path":"C:\\new"}`, `{"say":"\"it's\""}`, `\x41`, `\101`, `\`, `{"b": 1.0e+0,  "a":1, "a":2} `, `"\u0000"`,
		"null", " ", "\ufeff\u00e9 e\u0301 \U0001f600",
	} {
		all = append(all, content{fmt.Sprintf("payload: %+q", p), func(m *outbox.Message) { m.Payload = []byte(p) }})
	}
	return append(all,
		content{"headers: empty", func(m *outbox.Message) { m.Headers = map[string]string{} }},
		content{"content type: null", func(m *outbox.Message) { m.ContentType = "null" }},
		content{"revision: above 2^53", func(m *outbox.Message) { m.Revision += 1 << 62 }},
	)
}

var routineIDs = Scenario{
	Name:    "Routine/IDs",
	Promise: "the routine returns a given id or a new one of version 7, and refuses an id that is ready or scheduled",
	Needs:   []Need{Routines},
	lanes:   oddLanes,
	run: func(t *trial) {
		const n = 60
		ids := make(map[uuid.UUID]bool)
		w := t.begin()
		for i := range n {
			m := t.text([]string{"", "", "key"}[i%3])
			m.ID = uuid.Nil
			call := callOf(&m)
			if i%2 == 0 {
				call.ID = ""
			}
			ids[w.call("no id", m, call)] = true
		}
		w.commit()
		t.expect("distinct ids", len(ids), n)
		rows := t.readyRows()
		for i := range rows {
			id := uuid.UUID(rows[i].ID)
			at := time.Unix(id.Time().UnixTime())
			if id.Version() != 7 || id.Variant() != uuid.RFC4122 || at.Sub(rows[i].CreatedAt).Abs() > belowSkew {
				t.fail("the routine made the id %v at %v, want version 7 with that time", id, rows[i].CreatedAt)
			}
		}

		for _, delay := range []time.Duration{0, time.Hour} {
			byGo, byRoutine := t.delayed("", delay), t.delayed("", delay)
			w := t.begin()
			w.enqueue(byGo)
			w.callWith("an id", byRoutine)
			w.commit()
			for writer, err := range map[string]error{
				"the routine after Enqueue":     t.tryCall(callOf(&byGo)),
				"the routine after the routine": t.tryCall(callOf(&byRoutine)),
				"Enqueue after the routine":     commitTo(t.ctx, t.producer, byRoutine),
			} {
				if err == nil || classOf(t.target.Dialect, err) != dialect.Duplicate {
					t.error("the same id (delay %v) by %s: got %v, want a duplicate's error", delay, writer, err)
				}
			}
		}
		t.waiting("after the duplicates", n+4)
		t.start()
		t.requeue(outbox.Filter{States: []string{dialect.Scheduled}})
		t.finishWithoutDuplicates()
	},
}

var routineDelayed = Scenario{
	Name:    "Routine/Delayed",
	Promise: "the routine schedules a message for its exact delay, and the message holds up no other of its key",
	Needs:   []Need{Routines},
	lanes:   oddLanes,
	run: func(t *trial) {
		began := time.Now()
		w := t.begin()
		delays := make(map[uuid.UUID]time.Duration)
		for i, delay := range []time.Duration{time.Hour + 499*time.Millisecond, 1000*time.Hour + 501*time.Millisecond} {
			key := fmt.Sprint("key-", i)
			first, second := t.text(key), t.text(key)
			second.Delay, second.Headers = delay, map[string]string{"a": `\ä`}
			w.callWith("a delay", second, first)
			delays[second.ID] = delay
		}
		w.commit()
		parked := t.parked(everything)
		t.expect("scheduled messages", len(parked), len(delays))
		for i := range parked {
			p := &parked[i]
			if delay := delays[p.ID]; p.DueIn.V > delay+t.resolution() || p.DueIn.V < delay-t.since(began) {
				t.error("a message with a delay of %v is due in %v", delay, p.DueIn.V)
			}
		}

		w = t.begin()
		w.callWith("a short delay", t.delayed("soon", time.Microsecond), t.delayed("", time.Millisecond))
		w.commit()
		t.start()
		t.await("the messages that are due", func() bool { return t.broker.distinct() >= 4 })
		t.expect("delayed messages requeued", t.requeue(outbox.Filter{States: []string{dialect.Scheduled}}), len(delays))
		t.finishWithoutDuplicates()
	},
}

var routineRollback = Scenario{
	Name:    "Routine/RollbackLeavesNothing",
	Promise: "the routine writes in the caller's transaction, and neither commits it nor rolls it back",
	Needs:   []Need{Routines},
	run: func(t *trial) {
		for _, commits := range []bool{false, true} {
			w := t.begin()
			w.enqueue(t.text("key"))
			w.callWith("a message", t.text("key"), t.message("key"), t.text(""), t.delayed("soon", time.Microsecond))
			w.enqueue(t.text("key"))
			if commits {
				w.commit()
			} else {
				w.rollBack()
				t.waiting("after a rollback", 0)
			}
		}
		t.start()
		t.finishWithoutDuplicates()
	},
}
