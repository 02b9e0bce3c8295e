package chain_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/cmd/outbox/internal/cli"
)

// between returns a command for a consumer and one of its producers.
func (*world) between(from *producer, name string, flags ...string) []string {
	return append([]string{name, "--from", from.dsn(), "--topic", topics[0], "--topic", topics[1]}, flags...)
}

// control sets a control on either side, until the next rest.
func (w *world) control(p *place, set, end []string) {
	w.command(p, set...)
	w.pending[p] = append(w.pending[p], end)
}

func (w *world) pause() {
	topic := oneOf(w, topics...)
	w.control(oneOf(w, w.places()...), []string{"pause", "--topic", topic}, []string{"resume", "--topic", topic})
}

func (w *world) pace() {
	topic := oneOf(w, topics...)
	w.control(oneOf(w, w.places()...), []string{"pace", "--topic", topic, "--rate", "1"}, []string{"pace", "--topic", topic, "--off"})
}

func (w *world) expire() {
	p := oneOf(w, w.producers...)
	p.hasTTL = true
	for _, m := range w.messages {
		m.mayExpire = m.mayExpire || m.from == p && m.Topic == "news" && (!m.published || p.backup != nil)
	}
	w.control(&p.place, []string{"expire", "--topic", "news", "--after", "5s"}, []string{"expire", "--topic", "news", "--off"})
}

// discard gives up a message that waits at its producer, and may undo that.
func (w *world) discard() {
	w.observe()
	at := slices.IndexFunc(w.messages, func(m *message) bool { return m.from != nil && !m.published && m.gone == "" && !m.namesake })
	if at < 0 {
		return
	}
	m := w.messages[at]
	m.from.relay.stop() // otherwise an undo needs a pause
	w.try(&m.from.place, "discard", "--id", m.ID.String())
	if w.oneIn(2) {
		w.try(&m.from.place, "undo", "--id", m.ID.String())
	}
	state := m.from.standing(m)
	w.log("after a discard, %v is %s", m, state)
	if state == outbox.Discarded {
		m.gone = "it was discarded"
	}
	w.startRelay(m.from)
}

// discardReceived is like discard for a message that waits at a consumer.
func (w *world) discardReceived() {
	c := oneOf(w, w.consumers...)
	at := slices.IndexFunc(w.messages, func(m *message) bool { return !m.namesake && c.waits(m) })
	if at < 0 {
		return
	}
	m := w.messages[at]
	c.stop(func(*instance) bool { return true })
	w.try(&c.place, "discard", "--id", m.ID.String())
	if w.oneIn(2) {
		w.try(&c.place, "undo", "--id", m.ID.String())
	}
	state := c.standing(m)
	w.log("after a discard at %s, %v is %s", c.database, m, state)
	if state == outbox.Discarded {
		c.excused[m] = givenUp
	}
}

func (w *world) erase() {
	p := oneOf(w, w.producers...)
	key := fmt.Sprint(p.name, 1+w.rand.IntN(4))
	if w.oneIn(4) {
		c := oneOf(w, w.consumers...)
		w.command(&c.place, "erase", "--key", key)
		c.purged = true
		c.excuse("it may have been erased as a dead letter", func(m *message) bool { return m.Key == key && m.fault == failsAlways })
		return
	}
	w.command(&p.place, "erase", "--key", key)
	for _, m := range w.messages {
		if m.Key != key {
			continue
		}
		content, _, err := p.box().Content(w.t.Context(), m.ID, false)
		check(w.t, err)
		if m.erased = m.erased || outbox.IsErased(content.Headers); m.erased && m.from.standing(m) == outbox.Dead {
			m.gone = "it was erased as a dead letter"
		}
	}
}

func (w *world) catchUp() {
	if c, p := oneOf(w, w.consumers...), oneOf(w, w.producers...); c.joined[p] {
		c.catchUp(p)
	}
}

func (c *service) catchUp(from *producer) {
	c.calledMissing = nil
	code, output := c.w.try(&c.place, c.w.between(from, "catch-up", "--since", "24h", "--before-first-run")...)
	c.w.log("%s catches up with %s: exit %d", c.database, from.name, code)
	if code == cli.ExitFailed || code == cli.ExitUsage {
		c.w.t.Fatal(output)
	}
}

// purge stands for the end of the retention, on either side.
func (w *world) purge() {
	w.observe()
	if w.oneIn(4) {
		c := oneOf(w, w.consumers...)
		c.purged = true
		w.command(&c.place, "purge", "--older-than", "0")
		return
	}
	w.command(&oneOf(w, w.producers...).place, "purge", "--older-than", "0")
}

// overrun stands for the end of the time that the purge waits for subscribers. Health must warn first.
func (w *world) overrun() {
	p := oneOf(w, w.producers...)
	w.observe()
	w.command(&p.place, "subscribers", "--enable", "--max-lag", "1ms")
	time.Sleep(time.Second)
	unread := !p.heard && slices.ContainsFunc(w.messages, func(m *message) bool { return m.from == p && m.published })
	if code, _ := w.try(&p.place, "health"); code == 0 && unread {
		w.broken(1, "the purge of %s is about to delete messages that nobody has got, and health passes", p.name)
	}
	w.command(&p.place, "purge", "--older-than", "0")
	w.command(&p.place, "subscribers", "--enable", "--max-lag", "168h")
	for _, c := range w.consumers {
		c.mayLose = c.mayLose || c.joined[p] || !slices.ContainsFunc(w.consumers, func(other *service) bool { return other.joined[p] })
	}
}

func (w *world) partition() {
	if p := oneOf(w, w.producers...); !strings.HasPrefix(p.dsn(), "sqlite:") {
		w.command(&p.place, "migrate", "--partition-done", "day")
	}
}

// removeSubscriber gives up on a subscriber, which returns after all.
func (w *world) removeSubscriber() {
	c, p := oneOf(w, w.consumers...), oneOf(w, w.producers...)
	c.stop(func(i *instance) bool { return i.from == p })
	if code, _ := w.try(&p.place, "subscribers", "--remove", c.prefix); code == 0 {
		w.log("%s removes %s", p.name, c.prefix)
		c.mayLose, c.removed = true, true
	}
}

func (w *world) backUp() {
	p := oneOf(w, w.places()...)
	w.log("%s is backed up", p.database)
	w.offline(func() { w.site.copy(p.database, p.database+"_backup") })
	p.backup = new(len(w.messages))
}

// restore brings a backup back. With revisions, a producer's restore has a recipe of its own.
func (w *world) restore() {
	p := oneOf(w, w.places()...)
	if p.backup == nil || w.revisions && p.prefix == outbox.DefaultPrefix {
		return
	}
	w.log("%s is restored", p.database)
	w.observe()
	w.offline(func() {
		w.site.copy(p.database+"_backup", p.database)
		for _, c := range w.consumers {
			if p == &c.place {
				c.goBack(*p.backup)
			}
			c.mayLose = c.mayLose || p == &c.place || p.prefix == outbox.DefaultPrefix
			c.calledMissing = nil
		}
		for _, m := range w.messages {
			if m.from == nil || p != &m.from.place {
				continue
			}
			if m.gone != "" || m.erased {
				m.unordered = "a restore has undone its end"
			}
			if m.number >= *p.backup {
				m.gone, m.published = "a restore has undone its commit", false
			}
		}
	})
	for _, topic := range topics { // the backup may have controls
		w.pending[p] = append(w.pending[p], []string{"resume", "--topic", topic}, []string{"pace", "--topic", topic, "--off"}, []string{"expire", "--topic", topic, "--off"})
	}
}

// goBack notes that the service's database is as it was when there were n messages.
func (c *service) goBack(n int) {
	c.excuse("a restore has undone its commit", func(m *message) bool { return m.owner == c && m.number >= n })
	c.excuse("it was erased before the restore", func(m *message) bool { return m.erased })
}

// copyRows upgrades a producer's server by logical replication, which copies no counter. The manual says to migrate then.
func (w *world) copyRows() {
	p := oneOf(w, w.producers...)
	if w.oneIn(2) { // after a quiet day, no published message is left
		w.rest()
		time.Sleep(6 * time.Second) // for the subscribers' reports
		w.command(&p.place, "purge", "--older-than", "0")
	}
	w.log("the rows of %s are copied", p.name)
	w.offline(func() {
		p.exec(w.site.forgetCounter)
		w.command(&p.place, "migrate")
	})
}

func (w *world) move() {
	p := oneOf(w, w.places()...)
	if !w.oneIn(2) {
		return
	}
	w.offline(func() {
		target := fmt.Sprint(strings.TrimRight(p.database, "0123456789"), len(w.history))
		var effects []*message
		at := slices.IndexFunc(w.consumers, func(c *service) bool { return p == &c.place })
		if at >= 0 {
			effects = w.consumers[at].handled()
			p.close()
		}
		w.site.copy("", target)
		w.command(p, "move", "--to", w.site.dsn(target))
		p.database, p.backup = target, nil
		if at >= 0 {
			w.consumers[at].createEffects(effects)
		}
	})
}
