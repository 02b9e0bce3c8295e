package chain_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/receive"
)

// holdsSoon reports whether a condition comes true. It asks seldom, since commands are dear.
func holdsSoon(condition func() bool) bool {
	for began := time.Now(); time.Since(began) < await.Patience; time.Sleep(time.Second + time.Since(began)/4) {
		if condition() {
			return true
		}
	}
	return false
}

func (w *world) await(what string, condition func() bool) {
	w.t.Helper()
	if !holdsSoon(condition) {
		w.t.Fatal("waited in vain for " + what)
	}
}

// rest ends all pauses and deploys, and checks the rules. The operator acts only where health fails.
func (w *world) rest() {
	w.log("all comes to rest")
	for _, p := range w.places() {
		for _, end := range w.pending[p] {
			w.try(p, end...) // it may have ended already
		}
		delete(w.pending, p)
	}
	for _, c := range w.consumers {
		if !slices.Contains(c.release.handles, refunded) && !c.release.drops(refunded) { // they wait for this deploy
			r := c.next()
			r.handles = append(r.handles, refunded)
		}
		c.rollOut()
	}
	var alarm string
	var lacking *message
	var lacks *service
	calm := holdsSoon(func() bool {
		w.observe()
		lacks, lacking = w.lacking()
		alarm = w.answerAlarms()
		return alarm == "" && lacking == nil
	})
	switch {
	case alarm != "" && !calm:
		w.broken(3, "health fails, and nothing is left to mend: %s", alarm)
	case !calm:
		w.broken(1, "%s lacks %v, and health passes", lacks.database, lacking)
	}
	for _, c := range w.consumers {
		c.checkEffects()
		c.checkCopies()
		for _, i := range c.instances {
			w.awaitReady("an instance of "+c.database, i.process, i.Ready)
		}
		for _, p := range w.producers {
			c.checkVerify(p)
		}
	}
}

// lacking returns the first message that a consumer is owed, and has not handled.
func (w *world) lacking() (*service, *message) {
	for _, c := range w.consumers {
		handled := c.handled()
		for _, m := range w.messages {
			if c.isOwed(m) && !slices.Contains(handled, m) {
				return c, m
			}
		}
	}
	return nil, nil
}

func (c *service) isOwed(m *message) bool {
	return (m.from != nil || m.owner == c) && m.gone == "" && !m.namesake && c.excused[m] == "" && (!m.erased || !c.removed)
}

// answerAlarms acts on each outbox whose health fails. It returns what the last of them has said.
func (w *world) answerAlarms() (alarm string) {
	for _, p := range w.producers {
		if code, output := w.try(&p.place, "health"); code != 0 {
			alarm = p.name + ": " + output
			w.mendDead(&p.place, func(m *message) { m.gone = "it was discarded" })
		}
	}
	for _, c := range w.consumers {
		if code, output := w.try(&c.place, "health", "--max-age", "20s"); code != 0 {
			alarm = c.database + ": " + output
			c.mendUndecodable()
			w.mendDead(&c.place, func(m *message) { c.excused[m] = givenUp })
			c.recoverLosses()
			c.skipGaps()
		}
	}
	return alarm
}

// mendDead requeues, corrects or discards an outbox's dead letters. Only the model's faults may cause any.
func (w *world) mendDead(p *place, discarded func(*message)) {
	dead, err := p.box().Parked(w.t.Context(), outbox.Filter{States: []string{outbox.Dead}}, 0, 100)
	check(w.t, err)
	for i := range dead {
		if dead[i].Type == frozen.UndecodableType {
			continue
		}
		id := uuid.UUID(dead[i].ID)
		m := w.messages[slices.IndexFunc(w.messages, func(m *message) bool { return m.ID == id })]
		erased := outbox.IsErased(dead[i].Headers)
		switch {
		case m.skipped && strings.Contains(dead[i].Reason, "is past revision"): // a replay has brought it back too late
			w.command(p, "discard", "--id", id.String())
			discarded(m)
		case !erased && !strings.Contains(dead[i].Reason, errFault.Error()) && !strings.Contains(dead[i].Reason, "Consumer.Skip"):
			w.broken(3, "%v has no fault, but is dead in %s: %s", m, p.database, dead[i].Reason)
		case erased, m.fault >= failsAlways && w.oneIn(3):
			w.command(p, "discard", "--id", id.String())
			discarded(m)
		case w.oneIn(3):
			file := filepath.Join(w.t.TempDir(), "payload")
			check(w.t, os.WriteFile(file, []byte(strconv.Itoa(10*m.number)), 0o600))
			w.command(p, "edit", "--id", id.String(), "--payload-file", file)
		default:
			w.mended.Store(m.number, true)
			w.command(p, "requeue", "--id", id.String())
		}
	}
}

// recoverLosses follows the advice of each notice. Before that, the operator may try something that must not end the alarm.
func (c *service) recoverLosses() {
	w := c.w
	notices, err := c.box().Parked(w.t.Context(), outbox.Filter{Type: frozen.LostType, States: []string{outbox.Scheduled}}, 0, 100)
	check(w.t, err)
	if len(notices) == 0 {
		return
	}
	if !c.mayLose {
		w.broken(3, "%s has lost nothing, but reports %s", c.database, notices[0].Headers)
	}
	w.log("%s reports %.150s", c.database, notices[0].Headers)
	switch w.rand.IntN(4) {
	case 0:
		w.log("%s requeues the notice", c.database)
		w.try(&c.place, "requeue", "--id", uuid.UUID(notices[0].ID).String())
	case 1:
		w.log("%s stops, and loses its receivers' rows", c.database)
		c.stop(func(*instance) bool { return true })
		c.exec("DELETE FROM " + c.prefix + "_receiver")
	}
	if _, output := w.try(&c.place, "health"); !strings.Contains(output, uuid.UUID(notices[0].ID).String()) {
		w.broken(1, "nobody has acknowledged the loss of %s, but health says: %s", c.database, output)
	}
	c.rollOut()
	for _, p := range w.producers {
		c.catchUp(p)
	}
	w.observe()
	c.excuse(givenUp, func(m *message) bool { return m.from != nil && (m.published || m.from.standing(m) == "") })
	for i := range notices {
		w.command(&c.place, "discard", "--id", uuid.UUID(notices[i].ID).String())
	}
}

// skipGaps passes the revisions that were given up on purpose. Those from before the consumer's start need no help.
func (c *service) skipGaps() {
	w := c.w
	if !w.revisions {
		return
	}
	records, err := inbox.New(w.site.dialect, inbox.Config{Prefix: c.prefix})
	check(w.t, err)
	revision, waits := make(map[string]int64), make(map[string]bool)
	for _, m := range w.messages {
		if m.Key == "" || waits[m.Key] {
			continue
		}
		revision[m.Key]++
		passed, err := records.Progress(w.t.Context(), c.box().DB(), c.prefix, m.Key)
		check(w.t, err)
		switch {
		case passed >= revision[m.Key], c.excused[m] == beforeStart:
		case (m.gone != "" || c.excused[m] == givenUp || m.erased && !c.isOwed(m)) && !c.waits(m):
			w.log("%s skips the revision of %v", c.database, m)
			m.skipped = true
			check(w.t, c.instances[0].Skip(w.t.Context(), m.Key, revision[m.Key]))
		default:
			waits[m.Key] = true
		}
	}
	w.try(&c.place, "requeue", "--state", "retry")
}

// waits reports whether a message waits in the consumer's outbox.
func (c *service) waits(m *message) bool {
	return !slices.Contains([]string{"", outbox.Published, outbox.Discarded, outbox.Expired}, c.standing(m))
}

// checkEffects checks that no message was handled twice or behind a newer one, or after verify had called it missing.
func (c *service) checkEffects() {
	handled, last := c.handled(), make(map[string]*message)
	for i, m := range handled {
		switch before := last[m.Key]; {
		case slices.Contains(handled[:i], m):
			c.w.broken(1, "%s has handled %v twice", c.database, m)
		case slices.Contains(c.calledMissing, m):
			c.w.broken(3, "verify has called %v missing while it was on its way to %s", m, c.database)
		case m.Key == "" || m.unordered != "":
		case before != nil && before.number > m.number:
			c.w.broken(2, "%s has handled %v after %v", c.database, m, before)
		default:
			last[m.Key] = m
		}
	}
}

// checkCopies checks that each key ends with its newest message, once the consumer has handled all copies. It looks at the
// type that every release handles.
func (c *service) checkCopies() {
	c.w.await("the copies at "+c.database, func() bool {
		if !c.hasCopies {
			return true
		}
		c.w.answerAlarms()
		s, err := c.box().Stats(c.w.t.Context())
		check(c.w.t, err)
		return s.Ready+s.Retry+s.Held+s.Shelved == 0
	})
	newest, last := make(map[string]int), make(map[string]int)
	for _, n := range c.effects() {
		if m := c.w.messages[max(n, ^n)]; m.Key != "" && m.Type == placed && m.unordered == "" {
			last[m.Key] = m.number
			if n >= 0 {
				newest[m.Key] = max(newest[m.Key], n)
			}
		}
	}
	for key, n := range newest {
		if last[key] < n {
			c.w.broken(2, "%s ends with a copy of %v, although it has handled %v", c.database, c.w.messages[last[key]], c.w.messages[n])
		}
	}
}

// verify returns the states of a producer's messages that the consumer has not handled.
func (c *service) verify(from *producer) map[*message]receive.State {
	_, output := c.w.try(&c.place, c.w.between(from, "verify", "--since", "24h", "--json")...)
	var answer struct {
		Messages []struct {
			ID    uuid.UUID
			State receive.State
		}
	}
	if err := json.Unmarshal([]byte(output), &answer); err != nil {
		c.w.t.Fatal(output)
	}
	states := make(map[*message]receive.State)
	for _, listed := range answer.Messages {
		at := slices.IndexFunc(c.w.messages, func(m *message) bool { return m.ID == listed.ID && m.from == from })
		states[c.w.messages[at]] = listed.State
	}
	return states
}

// verifyEarly verifies while messages may be on their way.
func (w *world) verifyEarly() {
	c, p := oneOf(w, w.consumers...), oneOf(w, w.producers...)
	if !c.joined[p] {
		return
	}
	w.log("%s is verified against %s", c.database, p.name)
	for m, state := range c.verify(p) {
		if state == receive.Missing {
			c.calledMissing = append(c.calledMissing, m)
		}
	}
}

// checkVerify compares verify's answer with the effects.
func (c *service) checkVerify(from *producer) {
	var kept []*message
	for _, m := range c.w.messages {
		if m.from == from && !m.erased && m.from.standing(m) == outbox.Published {
			kept = append(kept, m)
		}
	}
	before := c.handled()
	states := c.verify(from)
	after := c.handled()
	for _, m := range kept {
		switch state := states[m]; {
		case slices.Contains(before, m) && state != "":
			c.w.broken(3, "%s has handled %v, and verify calls it %s", c.database, m, state)
		case m.namesake && c.purged: // only the consumer's own row tells the two apart
		case c.w.revisions && m.Key != "" && m.Type != placed: // an ignored revision counts as handled
		case !slices.Contains(after, m) && state == "":
			c.w.broken(3, "%s has not handled %v, and verify calls it handled", c.database, m)
		}
	}
}
