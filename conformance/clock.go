package conformance

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/relay"
)

// clockScenarios check that only the database's clock counts.
var clockScenarios = []Scenario{
	{
		Name:    "Relay/ClockSkew",
		Promise: "leases, delays, retries and ages follow the database's clock, whatever the clock of the program says",
		lanes:   1,
		run:     clockSkew,
	},
	{
		Name:    "Zone/SessionsAnywhere",
		Promise: "producers, relays and operators whose sessions are in different time zones agree on every instant and every delay, also where the clocks are set back",
		Needs:   []Need{Zoned},
		lanes:   1,
		run:     sessionsAnywhere,
	},
}

// belowSkew is a time that outlasts any stall, and that a wrong clock or time zone exceeds.
const belowSkew = 10 * time.Minute

// clockSkew simulates a program whose clock is an hour off, by shifting every instant it
// reads from the database. It also checks that no statement's arguments carry the
// program's time. Replays are left out, because they pass the database's own instants
// back.
func clockSkew(t *trial) {
	for _, skew := range []time.Duration{time.Hour, -time.Hour} {
		t.do("had a program's clock wrong by %v", skew)
		leaks := &leaks{}
		own := tap(t.open(), wire{before: leaks.look})
		d := shifted{t.target.Dialect, skew}
		box := t.newBox(own, d)

		// Another owner's lease is respected to its end, and not beyond.
		began := time.Now()
		other := dialect.Lease{Lane: 0, Owner: "other"}
		t.await("the lane to be free", func() (ok bool) {
			var err error
			other.Epoch, ok, err = t.store().Claim(t.ctx, t.db, 0, other.Owner, belowSkew)
			t.must(err, "claim")
			return ok
		})
		first, delayed := t.message("first"), t.message("delayed")
		w := t.beginOn(box)
		w.enqueue(first)
		w.commit()
		var tt timetable
		rule := t.broker.when(anyMessage, tt.of(func(c *call) error {
			if c.message.Age > t.since(began) || c.message.Age < 0 {
				t.error("with the clock wrong by %v a message is published as %v old, and it is new", skew, c.message.Age)
			}
			return acceptIt(c)
		}))
		var polls, renewals atomic.Int64
		counted := hooked(d, hooks{after: func(_ context.Context, o op, _ bool, err error) error {
			switch o.name {
			case "poll":
				polls.Add(1)
			case "extend":
				renewals.Add(1)
			}
			return err
		}})
		r := t.startWith(relayWith{db: own, dialect: counted, config: func(c *relay.Config) {
			shortLease(c) // so that it is renewed
			c.Workers, c.PurgeEvery, c.Retention = 1, time.Second, time.Millisecond
		}})
		t.await("the relay to poll a few times", func() bool { return polls.Load() >= 3 })
		const rest = 200 * time.Millisecond
		shortened := time.Now()
		ok, err := t.store().Extend(t.ctx, t.db, other, rest)
		t.must(err, "shorten the lease")
		if !ok {
			t.fail("with the clock wrong by %v a relay took a lane that is leased", skew)
		}
		delayed.Delay = 2 * rest
		w = t.beginOn(box)
		w.enqueue(delayed)
		w.commit()
		// A relay that goes by its own clock is early, or so late that this wait fails.
		t.await("both messages to be published", func() bool { _, n := tt.failures(); return n == 2 })
		for _, m := range []*outbox.Message{&first, &delayed} {
			if after, least := tt.first(m.ID).Sub(shortened), max(rest, m.Delay); after < least-t.step() {
				t.error("with the clock wrong by %v a message that may go after %v went after %v", skew, least, after)
			}
		}

		// Everything else that is written with a time: a retry, a hold, a long
		// publish whose lease is extended, a death.
		rule.remove()
		renewals.Store(0)
		slow := t.gate()
		t.broker.first(1, ofKey("retried"), refuse(errors.New("not now")))
		t.broker.when(ofKey("slow"), after(slow, acceptIt))
		// A relay that loses its lease before the settle asks again.
		never := t.broker.when(ofKey("dead"), refuse(relay.Permanent(errors.New("never"))))
		w = t.beginOn(box)
		for _, key := range []string{"retried", "slow", "dead"} {
			w.enqueue(t.message(key), t.message(key))
		}
		w.commit()
		t.await("the long publish to begin", func() bool { return slow.waiting() > 0 })
		t.await("the lease to be renewed", func() bool { return renewals.Load() > 0 })
		slow.open()
		t.await("the dead message", func() bool { return t.stats().Dead == 1 })
		never.remove()
		if _, err := box.Stats(t.ctx); err != nil {
			t.error("stats: %v", err)
		}
		for _, p := range t.parkedOf(box) {
			if p.State == dialect.Retry && (p.DueIn.V > time.Minute || p.DueIn.V < -t.since(began)) {
				t.error("with the clock wrong by %v a retry is due in %v", skew, p.DueIn.V)
			}
		}
		if n, err := box.Requeue(t.ctx, outbox.Filter{All: true}, 0); err != nil || n != 1 {
			t.error("requeue: %d, %v", n, err)
		}
		consume, err := inbox.New(d, inbox.Config{Schema: t.tables.Schema, Prefix: t.tables.Prefix, MinRetention: time.Nanosecond, ResumeGrace: inbox.NoGrace})
		t.must(err, "new inbox")
		w = t.beginOn(box)
		if _, err := consume.Record(t.ctx, w.tx, "consumer", "id"); err != nil {
			t.error("record: %v", err)
		}
		w.commit()
		if n, err := consume.Purge(t.ctx, own, 30*time.Minute, 0); err != nil || n != 0 {
			t.error("with the clock wrong by %v the inbox forgot %d ids that are new: %v", skew, n, err)
		}
		if n, err := box.Purge(t.ctx, 30*time.Minute, 0); err != nil || n != 0 {
			t.error("with the clock wrong by %v a purge of what is half an hour old took %d messages that are new: %v", skew, n, err)
		}
		t.awaitPublished()
		t.awaitEmpty()
		t.await("the relay to purge", func() bool { return len(eventsOf[relay.Purged](r)) > 0 })
		r.stop()
		for _, leak := range leaks.found() {
			t.error("%s", leak)
		}
		if leaks.looked() < 50 {
			t.fail("only %d arguments were looked at: the statements do not pass through the suite", leaks.looked())
		}
	}
	t.verify()
}

// step is the coarsest step of a stored time.
func (t *trial) step() time.Duration { return t.target.Dialect.Capabilities().TimeStep }

// since returns the most that the database's clock can have advanced since began.
func (t *trial) since(began time.Time) time.Duration {
	took := time.Since(began)
	return took + took/100 + t.step() + 10*time.Millisecond // the clocks may run or tick apart
}

// pass lets at least d pass on both clocks.
func (t *trial) pass(d time.Duration) {
	began := time.Now()
	t.await(fmt.Sprint(d, " to pass"), func() bool { return time.Since(began) > d+t.step() })
}

// parkedOf lists what is parked.
func (t *trial) parkedOf(box *outbox.Outbox) []outbox.Parked {
	list, err := box.Parked(t.ctx, outbox.Filter{All: true}, 0, 10_000)
	t.must(err, "list parked")
	return list
}

// shifted is a dialect that shifts every instant it reads from the database.
type shifted struct {
	dialect.Dialect
	by time.Duration
}

// Bind implements [dialect.Dialect].
func (d shifted) Bind(tables dialect.Tables) (dialect.Store, error) {
	s, err := d.Dialect.Bind(tables)
	return shiftedStore{s, d.by}, err
}

type shiftedStore struct {
	dialect.Store
	by time.Duration
}

func (s shiftedStore) shift(rows []dialect.Row, err error) ([]dialect.Row, error) {
	for i := range rows {
		rows[i].CreatedAt = rows[i].CreatedAt.Add(s.by)
	}
	return rows, err
}

// Ready implements [dialect.Turn].
func (s shiftedStore) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) ([]dialect.Row, error) {
	return s.shift(s.Store.Ready(ctx, db, lane, after, limit))
}

// Due implements [dialect.Turn].
func (s shiftedStore) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) ([]dialect.Row, error) {
	return s.shift(s.Store.Due(ctx, db, lane, limit))
}

// Parked implements [dialect.Operator].
func (s shiftedStore) Parked(ctx context.Context, db dialect.DB, filter dialect.Filter, after int64, limit int) ([]dialect.Parked, error) {
	list, err := s.Store.Parked(ctx, db, filter, after, limit)
	for i := range list {
		list[i].CreatedAt, list[i].ParkedAt = list[i].CreatedAt.Add(s.by), list[i].ParkedAt.Add(s.by)
	}
	return list, err
}

// purgeKey is the context key of a *bool that reports whether a purge has read anything.
// From then on it may name rows by the instants it read.
type purgeKey struct{}

// Purge implements [dialect.Operator].
func (s shiftedStore) Purge(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (int, error) {
	return s.Store.Purge(context.WithValue(ctx, purgeKey{}, new(bool)), db, olderThan, limit)
}

// leaks collects instants among the arguments of statements.
type leaks struct {
	mu   sync.Mutex
	args int
	list []string
}

// look is a wire.before.
func (l *leaks) look(s statement) error {
	if read, ok := s.ctx.Value(purgeKey{}).(*bool); ok {
		if *read && s.kind == "exec" {
			return nil
		}
		*read = *read || s.kind == "query"
	}
	for _, arg := range s.args {
		l.mu.Lock()
		l.args++
		if isInstant(arg.Value, time.Now()) {
			leak := fmt.Sprintf("argument %d of a statement is an instant by the program's clock: durations may cross, instants may not", arg.Ordinal)
			if !slices.Contains(l.list, leak) {
				l.list = append(l.list, leak)
			}
		}
		l.mu.Unlock()
	}
	return nil
}

func (l *leaks) looked() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.args
}

func (l *leaks) found() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.list)
}

var (
	date    = regexp.MustCompile(`\d{4}-\d{2}-\d{2}[T ]\d{2}:\d{2}`)
	numbers = regexp.MustCompile(`\d{10,19}`)
)

// isInstant reports whether v holds a time: as a time.Time, as text, or as a Unix time
// near now.
func isInstant(v any, now time.Time) bool {
	if _, ok := v.(time.Time); ok {
		return true
	}
	if b, ok := v.([]byte); ok {
		v = string(b)
	}
	text := strings.ToValidUTF8(fmt.Sprint(v), "?") // lists too
	if date.MatchString(text) {
		return true
	}
	for _, digits := range numbers.FindAllString(text, -1) {
		n, err := strconv.ParseInt(digits, 10, 64)
		if err != nil {
			continue
		}
		for _, unit := range []int64{1e9, 1e6, 1e3, 1} { // seconds to nanoseconds
			const near = 3 * time.Hour // skews, leases and delays included
			if n > now.Add(-near).UnixNano()/unit && n < now.Add(near).UnixNano()/unit {
				return true
			}
		}
	}
	return false
}

func sessionsAnywhere(t *trial) {
	var boxes []*outbox.Outbox
	for _, open := range t.target.Zones {
		db, err := open(t.ctx)
		t.must(err, "open a pool in a time zone")
		boxes = append(boxes, t.newBox(t.adopt(db), t.target.Dialect))
	}
	if len(boxes) < 3 {
		t.fail("the target has sessions in %d time zones: three are needed (Target.Zones)", len(boxes))
	}
	const long = 90 * time.Minute // more than any fold
	began := time.Now()
	for _, box := range boxes {
		w := t.beginOn(box)
		delayed := t.message("delayed")
		delayed.Delay = long
		w.enqueue(delayed, t.message("ready"))
		w.commit()
	}
	var firstReady []dialect.Row
	var firstParked []outbox.Parked
	for i, box := range boxes {
		ready, err := box.Store().Ready(t.ctx, box.DB(), 0, 0, dialect.Limit{Rows: 100})
		t.must(err, "read ready")
		parked := t.parkedOf(box)
		if i == 0 {
			firstReady, firstParked = ready, parked
		}
		if len(ready) != len(boxes) || len(parked) != len(boxes) {
			t.fail("%d ready and %d parked messages are seen, %d of each are there", len(ready), len(parked), len(boxes))
		}
		for n := range ready {
			if !ready[n].CreatedAt.Equal(firstReady[n].CreatedAt) {
				t.error("sessions %d and 1 read %v and %v for the same instant", i+1, ready[n].CreatedAt, firstReady[n].CreatedAt)
			}
			if ready[n].Age < 0 || ready[n].Age > t.since(began) {
				t.error("session %d reads an age of %v from session %d's message, which is at most %v old", i+1, ready[n].Age, n+1, time.Since(began))
			}
		}
		for n := range parked {
			p, same := &parked[n], &firstParked[n]
			if !p.CreatedAt.Equal(same.CreatedAt) || !p.ParkedAt.Equal(same.ParkedAt) {
				t.error("sessions %d and 1 read %v and %v for the same instant", i+1, p.ParkedAt, same.ParkedAt)
			}
			if due := p.DueIn.V; due > long+t.step() || due < long-t.since(began) {
				t.error("session %d reads that session %d's message, delayed by %v, is due in %v", i+1, n+1, long, due)
			}
		}
	}

	// A lease that one session takes is respected, and ended, by all others.
	for i, box := range boxes {
		epoch, ok, err := box.Store().Claim(t.ctx, box.DB(), 0, "mine", belowSkew)
		t.must(err, "claim")
		if !ok {
			t.fail("session %d finds a lane held that was released", i+1)
		}
		for n, other := range boxes {
			lanes, err := other.Store().Poll(t.ctx, other.DB(), "other", 10)
			t.must(err, "poll")
			_, ok, err := other.Store().Claim(t.ctx, other.DB(), 0, "other", time.Second)
			t.must(err, "claim")
			if ok || len(lanes) > 0 {
				t.error("session %d finds the lane free that session %d has claimed", n+1, i+1)
			}
			if s, err := other.Stats(t.ctx); err != nil || s.LanesHeld != 1 || s.LanesExpired != 0 || s.OldestReady > t.since(began) {
				t.error("session %d counts %d lanes held and %d expired, the oldest message %v old: %v", n+1, s.LanesHeld, s.LanesExpired, s.OldestReady, err)
			}
		}
		t.must(box.Store().Release(t.ctx, box.DB(), dialect.Lease{Lane: 0, Owner: "mine", Epoch: epoch}), "release")
		// The lease also expires for all of them.
		_, _, err = box.Store().Claim(t.ctx, box.DB(), 0, "mine", 200*time.Millisecond)
		t.must(err, "claim")
		next := boxes[(i+1)%len(boxes)]
		t.await("a short lease to end for another session", func() bool {
			epoch, ok, err = next.Store().Claim(t.ctx, next.DB(), 0, "other", time.Minute)
			t.must(err, "claim")
			return ok
		})
		t.must(next.Store().Release(t.ctx, next.DB(), dialect.Lease{Lane: 0, Owner: "other", Epoch: epoch}), "release")
	}

	// A short delay holds between any two zones. A wrong zone makes it early, or so late that
	// the wait fails.
	const little = 300 * time.Millisecond
	for _, box := range boxes {
		t.startWith(relayWith{db: box.DB()})
	}
	for i, box := range boxes {
		soon := t.message("soon")
		soon.Delay = little
		began := time.Now()
		w := t.beginOn(box)
		w.enqueue(soon)
		w.commit()
		t.await("the delayed message", func() bool { return t.broker.count(soon.ID) == 1 })
		if took := time.Since(began); took < little-t.step() {
			t.error("a message that session %d delayed by %v came after %v", i+1, little, took)
		}
	}
	n, err := boxes[0].Requeue(t.ctx, outbox.Filter{All: true, States: []string{outbox.Scheduled}}, 0)
	if err != nil || n != len(boxes) {
		t.fail("requeue made %d of %d scheduled messages due: %v", n, len(boxes), err)
	}
	t.awaitPublished()
	t.awaitEmpty()
	done := 3 * len(boxes)
	for i, box := range boxes {
		if n, err := box.Purge(t.ctx, t.since(began)+belowSkew, 0); err != nil || n != 0 {
			t.error("session %d purges %d messages older than the scenario, and none is: %v", i+1, n, err)
		}
	}
	t.verify()
	for i, box := range boxes {
		// No relay runs, so later sessions find nothing left to replay.
		n, err := box.Replay(t.ctx, outbox.Filter{Since: t.since(began) + belowSkew}, 0)
		if want := done; err != nil || (i == 0 && n != want) || (i > 0 && n != 0) {
			t.error("session %d replays %d recent messages, %d are there: %v", i+1, n, want, err)
		}
	}
}
