package chain_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
)

// This file has the repairs that give a message a new place.

// replay publishes messages again. The inbox drops them.
func (w *world) replay() {
	p := oneOf(w, w.producers...)
	// The manual says to catch up first: a replay gives a consumer what it lacks, behind newer messages.
	for _, m := range w.messages {
		if m.from == p && slices.ContainsFunc(w.consumers, func(c *service) bool { return c.excused[m] != "" || c.mayLose }) {
			return
		}
	}
	w.log("%s replays", p.name)
	w.try(&p.place, "replay", "--topic", oneOf(w, topics...), "--since", "20s")
}

// replayDropped replays what a producer has discarded or let expire.
func (w *world) replayDropped() {
	p := oneOf(w, w.producers...)
	if !w.revisions && w.oneIn(2) { // an outage has let a message expire, and its key goes on
		late, next := &message{from: p, mayExpire: true}, &message{from: p}
		late.Topic, late.Type, late.Key, late.Deadline = topics[0], placed, p.name+"1", time.Now().Add(-time.Hour)
		next.Topic, next.Type, next.Key = topics[0], placed, fmt.Sprint(p.name, oneOf(w, 1, 2))
		w.send(late)
		w.send(next)
		w.log("enqueue %v, which is overdue, and %v", late, next)
		time.Sleep(2 * time.Second)
	}
	p.relay.stop() // in place of a pause
	w.observe()
	w.command(&p.place, "replay", "--state", oneOf(w, outbox.Expired, outbox.Discarded))
	for _, m := range w.messages {
		if m.from != p || m.gone == "" || m.namesake {
			continue
		}
		if state := p.standing(m); state == "" || state == outbox.Published || hasExpired(state) {
			continue
		}
		w.log("%v is back", m)
		m.gone, m.mayExpire = "", m.mayExpire && p.backup != nil
		for _, c := range w.consumers {
			if w.revisions && m.Key != "" {
				c.excused[m] = givenUp // its revision may have been skipped
			}
		}
	}
	w.startRelay(p)
}

// replayReceived replays in a consumer's outbox what it has ignored or given up.
func (w *world) replayReceived() {
	c := oneOf(w, w.consumers...)
	c.stop(func(*instance) bool { return true }) // in place of a pause
	w.command(&c.place, slices.Concat([]string{"replay"}, oneOf(w,
		[]string{"--all"}, []string{"--type", refunded}, []string{"--state", outbox.Discarded}, []string{"--state", outbox.Discarded, "--state", outbox.Published}))...)
}

// handleAgain replays with new ids in a consumer's outbox, while the consumer runs. The replay may refuse its filter.
func (w *world) handleAgain() {
	c := oneOf(w, w.consumers...)
	filter := oneOf(w, []string{"--all"}, []string{"--since", "20s"}, []string{"--topic", topics[0]})
	code, output := w.try(&c.place, append([]string{"replay", "--new-ids"}, filter...)...)
	w.log("%s replays %v with new ids: exit %d: %.100s", c.database, filter, code, output)
	c.hasCopies = true
}

// mendUndecodable corrects the damaged messages. If a key has gone on, only a consumer with revisions may reorder it.
func (c *service) mendUndecodable() {
	w := c.w
	dead, err := c.box().Parked(w.t.Context(), outbox.Filter{Type: frozen.UndecodableType, States: []string{outbox.Dead}}, 0, 100)
	check(w.t, err)
	for i := range dead {
		id, body := uuid.UUID(dead[i].ID).String(), string(dead[i].Payload)
		m := w.messages[slices.IndexFunc(w.messages, func(m *message) bool { return m.fault == damaged && strings.Contains(body, m.ID.String()) })]
		c.calledMissing = slices.DeleteFunc(c.calledMissing, func(other *message) bool { return other == m })
		switch passed := strings.Contains(dead[i].Reason, frozen.PassedAdvice); {
		case passed && w.revisions:
			w.command(&c.place, "requeue", "--id", id, "--reorder")
		case passed:
			w.command(&c.place, "discard", "--id", id)
			c.excused[m], m.unordered = givenUp, "another source may still bring what was discarded undecoded"
		case strings.HasSuffix(body, "} "): // it was corrected, and no receiver has come
			w.command(&c.place, "requeue", "--id", id)
		default:
			file := filepath.Join(w.t.TempDir(), "payload")
			check(w.t, os.WriteFile(file, []byte(body+"} "), 0o600))
			w.try(&c.place, "edit", "--id", id, "--payload-file", file) // a receiver may just have replaced it
		}
	}
}
