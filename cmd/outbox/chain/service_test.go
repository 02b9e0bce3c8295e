package chain_test

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/publish/subscription"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// A service is a consumer of all producers. Each instance reads one of them.
type service struct {
	place
	release   *release
	instances []*instance
	joined    map[*producer]bool
	// excused says why the service need not handle a message.
	excused map[*message]string
	// mayLose is set if something has happened that may be reported as a loss.
	mayLose bool
	// calledMissing has the messages that only a catch-up can bring, according to verify.
	calledMissing []*message
	// purged is set once it may lack rows of handled messages, and removed once a producer has stopped waiting for it.
	purged, removed bool
	hasSwitched     bool
	hasCopies       bool
	failed          sync.Map
}

// A release is a version of a service's code.
type release struct {
	skipsUnknown     bool
	handles, ignores []string
	fromBroker       []*producer
}

// drops reports whether the release gives a type's messages up on purpose.
func (r *release) drops(messageType string) bool {
	return !slices.Contains(r.handles, messageType) && (r.skipsUnknown || slices.Contains(r.ignores, messageType))
}

type instance struct {
	*process
	*consumer.Consumer
	release *release
	from    *producer
}

func (w *world) newService(name, database string) *service {
	w.site.copy("", database)
	c := &service{
		place: place{w: w, database: database, prefix: name}, release: &release{skipsUnknown: w.oneIn(2), handles: []string{placed}},
		joined: make(map[*producer]bool), excused: make(map[*message]string),
	}
	if w.oneIn(2) {
		c.release.handles = append(c.release.handles, oneOf(w, job, refunded))
	}
	w.command(&c.place, "migrate")
	c.createEffects(nil)
	return c
}

// createEffects creates the handlers' table, with the effects of some messages.
func (c *service) createEffects(handled []*message) {
	c.exec("CREATE TABLE effects (message INTEGER NOT NULL, place INTEGER NOT NULL)")
	for _, m := range handled {
		c.exec(c.w.effect(m.number))
	}
}

// effect returns the statement that records a message's effect. A copy's number is the complement of its original's.
func (w *world) effect(number int) string {
	return fmt.Sprintf("INSERT INTO effects VALUES (%d, %d)", number, w.effects.Add(1))
}

// open returns an instance of the newest release.
func (c *service) open(from *producer) *instance {
	w := c.w
	var source receive.Source = stream{&w.broker, from}
	var err error
	if !slices.Contains(c.release.fromBroker, from) {
		source, err = subscription.NewSource(from.box(), subscription.SourceConfig{Topics: topics})
		check(w.t, err)
	}
	i := &instance{release: c.release, from: from}
	i.Consumer, err = consumer.Open(w.t.Context(), c.box().DB(), w.site.dialect, consumer.Config{
		Name: c.prefix, Source: source, Revisions: w.revisions, SkipUnknown: c.release.skipsUnknown, Logger: quiet,
		Relay: relay.Config{Observer: relay.ObserverFunc(func(relay.Event) {})},
	})
	check(w.t, err)
	for _, name := range c.release.handles {
		consumer.Handle(i.Consumer, outbox.Event[int]{Type: name}, c.handle)
	}
	i.Ignore(c.release.ignores...)
	return i
}

func (c *service) handle(ctx context.Context, tx *sql.Tx, payload int) error {
	number := payload / 10
	if consumer.Message(ctx).Headers["replayof"] != "" {
		_, err := tx.ExecContext(ctx, c.w.effect(^number))
		return err
	}
	_, failed := c.failed.LoadOrStore(number, true)
	switch _, mended := c.w.mended.Load(number); {
	case fault(payload%10) == failsOnce && !failed:
		return errFault
	case fault(payload%10) == failsAlways && !mended:
		return consumer.Permanent(errFault)
	}
	_, err := tx.ExecContext(ctx, c.w.effect(number))
	return err
}

// effects returns the numbers of the effects that the database has, in their order.
func (c *service) effects() []int {
	tx, err := c.box().DB().BeginTx(c.w.t.Context(), &sql.TxOptions{ReadOnly: true})
	check(c.w.t, err)
	numbers, err := sqlstore.Query(c.w.t.Context(), tx, sqlstore.One[int], "SELECT message FROM effects ORDER BY place")
	check(c.w.t, err)
	check(c.w.t, tx.Rollback())
	return numbers
}

// handled returns the messages of those effects, without copies.
func (c *service) handled() (list []*message) {
	for _, n := range c.effects() {
		if n >= 0 {
			list = append(list, c.w.messages[n])
		}
	}
	return list
}

// start starts an instance of the newest release.
func (c *service) start(from *producer) {
	w, i := c.w, c.open(from)
	if len(c.joined) == 0 && slices.Contains(c.release.handles, job) {
		c.enqueueJob(i, 10*time.Second)
	}
	w.log("%s starts an instance for %s", c.database, from.name)
	i.process = start(i.Run)
	c.instances = append(c.instances, i)
	w.awaitReady("an instance of "+c.database, i.process, i.Ready)
	if c.joined[from] {
		return
	}
	// The first subscriber is owed all messages. A later one begins with what the producer keeps.
	w.observe()
	for _, m := range w.messages {
		if m.from == from && from.heard && (m.erased || m.from.standing(m) == "") {
			c.excused[m] = beforeStart
		}
	}
	c.joined[from], from.heard = true, true
}

// These excuses leave a gap in a key's revisions.
const (
	beforeStart = "it was gone before the consumer's start"
	givenUp     = "it has expired, or an operator has discarded it or acknowledged its loss"
)

func (w *world) awaitReady(name string, p *process, ready func(context.Context) error) {
	ctx, cancel := context.WithTimeout(w.t.Context(), await.Patience)
	defer cancel()
	var last error
	_ = await.Poll(ctx, func(ctx context.Context) error {
		select {
		case <-p.done:
			last = fmt.Errorf("it has ended: %w", p.err)
			return nil
		default:
			last = ready(ctx)
			return last
		}
	})
	if last != nil {
		w.broken(3, "%s has no fault, but is not ready: %v", name, last)
	}
}

// stop stops the instances that match.
func (c *service) stop(match func(*instance) bool) {
	c.instances = slices.DeleteFunc(c.instances, func(i *instance) bool {
		if !match(i) {
			return false
		}
		i.stop()
		return true
	})
}

// startMissing starts the newest release for each producer that has none of its instances.
func (c *service) startMissing() {
	for _, p := range c.w.producers {
		if !slices.ContainsFunc(c.instances, func(i *instance) bool { return i.from == p && i.release == c.release }) {
			c.start(p)
		}
	}
}

// rollOut ends a rolling deploy.
func (c *service) rollOut() {
	c.startMissing()
	c.stop(func(i *instance) bool { return i.release != c.release })
}

// next begins a new release. The instances of the one before keep running.
func (c *service) next() *release {
	c.stop(func(i *instance) bool { return i.release != c.release })
	old := c.release
	c.release = &release{old.skipsUnknown, slices.Clone(old.handles), slices.Clone(old.ignores), slices.Clone(old.fromBroker)}
	return c.release
}

func (w *world) startInstance() {
	if c := oneOf(w, w.consumers...); len(c.instances) < 3 {
		c.start(oneOf(w, w.producers...))
	}
}

func (w *world) stopInstance() {
	if c := oneOf(w, w.consumers...); len(c.instances) > 0 {
		chosen := oneOf(w, c.instances...)
		w.log("%s stops an instance for %s", c.database, chosen.from.name)
		c.stop(func(i *instance) bool { return i == chosen })
	}
}

func (w *world) stopConsumer() {
	c := oneOf(w, w.consumers...)
	w.log("%s stops", c.database)
	c.stop(func(*instance) bool { return true })
}

// deploy begins a rolling deploy that adds or removes a type.
func (w *world) deploy() {
	c, name := oneOf(w, w.consumers...), oneOf(w, refunded, job)
	if slices.Contains(c.release.ignores, name) { // the old instances would ignore it on purpose
		return
	}
	if r := c.next(); slices.Contains(r.handles, name) {
		r.handles, r.ignores = slices.DeleteFunc(r.handles, func(s string) bool { return s == name }), append(r.ignores, name)
		c.excuse("a release ignores its type", func(m *message) bool { return m.Type == name })
	} else {
		r.handles = append(r.handles, name)
	}
	w.log("%s deploys %+v", c.database, *c.release)
	if len(c.instances) > 0 {
		c.startMissing()
	}
}

func (c *service) excuse(why string, match func(*message) bool) {
	for _, m := range c.w.messages {
		if match(m) && c.excused[m] != givenUp {
			c.excused[m] = why
		}
	}
}

func (w *world) enqueueJob() {
	c := oneOf(w, w.consumers...)
	if at := slices.IndexFunc(c.instances, func(i *instance) bool { return i.release == c.release }); at >= 0 && slices.Contains(c.release.handles, job) {
		for range 3 {
			c.enqueueJob(c.instances[at], oneOf(w, 0, 5*time.Second))
		}
	}
}

func (c *service) enqueueJob(i *instance, delay time.Duration) {
	m := &message{owner: c}
	m.Topic, m.Type, m.Delay = "jobs", job, delay
	c.w.log("%s enqueues the job %d", c.database, c.w.add(m).number)
	enqueue(c.w, i.Outbox(), m.Message)
}

// runTwin runs a second database under a subscriber's name, as in a blue/green deploy.
func (w *world) runTwin() {
	c := oneOf(w, w.consumers...)
	if len(c.instances) == 0 || slices.Contains(c.instances[0].release.fromBroker, c.instances[0].from) || !w.oneIn(3) {
		return
	}
	live, twin := c.instances[0], w.newService(c.prefix, fmt.Sprint("twin", len(w.history)))
	defer twin.close()
	w.log("%s subscribes as %s", twin.database, c.prefix)
	defer start(twin.open(live.from).Run).stop()
	w.await("the producer to show the shared name", func() bool {
		w.awaitReady("the live instance of "+c.database, live.process, live.Ready)
		_, output := w.try(&live.from.place, "health")
		return strings.Contains(output, "several databases")
	})
	c.mayLose = true // the twin may leave its position at the producer
}

// switchToBroker moves a producer to the broker, and a subscriber after it. The operator may forget to close the position.
func (w *world) switchToBroker() {
	c, p := oneOf(w, w.consumers...), oneOf(w, w.producers...)
	if !c.joined[p] || slices.Contains(c.release.fromBroker, p) {
		return
	}
	if !p.hasBroker {
		w.log("%s publishes to the broker", p.name)
		p.relay.stop()
		p.hasBroker = true
		w.startRelay(p)
	}
	if c.hasSwitched || w.oneIn(2) { // after the first switch, the report may take an hour
		c.rollOut()
		w.command(&c.place, w.between(p, "close-position")...)
	} else {
		c.mayLose = true
	}
	w.log("%s switches to the broker of %s", c.database, p.name)
	c.hasSwitched = true
	r := c.next()
	r.fromBroker = append(r.fromBroker, p)
	c.stop(func(*instance) bool { return true })
	time.Sleep(time.Second)
	c.rollOut()
	w.try(&p.place, "subscribers", "--remove", c.prefix)
}

// switchBack returns a consumer that has caught up to its subscriptions.
func (w *world) switchBack() {
	if c := oneOf(w, w.consumers...); len(c.release.fromBroker) > 0 {
		w.rest()
		w.log("%s subscribes again", c.database)
		c.next().fromBroker = nil
		c.rollOut()
	}
}
