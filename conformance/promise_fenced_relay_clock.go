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
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/relay"
)

// clockSkew simulates a program whose clock is an hour off, by shifting every instant it
// reads from the database. It also checks that no statement's arguments carry the
// program's time. A relay's confirmation and a purge's mark may carry what the database's clock has
// given them. Replays are left out, because they pass the database's own instants back.
var clockSkew = Scenario{
	Name:    "Relay/ClockSkew",
	Promise: "leases, delays, retries and ages follow the database's clock, whatever the clock of the program says",
	lanes:   1,
	run: func(t *trial) {
		for _, skew := range []time.Duration{time.Hour, -time.Hour} {
			t.do("had a program's clock wrong by %v", skew)
			leaks := &instantFinder{}
			own := sqlhook.Open(t.open(), sqlhook.Hooks{Before: leaks.look})
			d := shifted(t.target.Dialect, skew, leaks)
			box := t.newBox(own, d)

			// Another owner's lease must be respected until it expires, and no longer.
			began := time.Now()
			other := t.awaitClaim(t.box, "other", belowSkew)
			first, delayed := t.message("first"), t.message("delayed")
			t.enqueueOn(box, first)
			var tt timetable
			rule := t.broker.when(anyMessage, tt.of(func(c *call) error {
				if c.message.Age > t.since(began) || c.message.Age < 0 {
					t.error("with the clock wrong by %v a message is published as %v old, and it is new", skew, c.message.Age)
				}
				return acceptIt(c)
			}))
			polled, polls := counted(d, "poll")
			renewed, renewals := counted(polled, "extend")
			r := t.startWith(relayWith{db: own, dialect: renewed, config: func(c *relay.Config) {
				shortLease(c) // a short lease forces renewals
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
			t.enqueueOn(box, delayed)
			// A relay that uses its own clock publishes too early, or so late that this wait fails.
			t.await("both messages to be published", func() bool { _, n := tt.counts(); return n == 2 })
			for _, m := range []*outbox.Message{&first, &delayed} {
				if after, least := tt.first(m.ID).Sub(shortened), max(rest, m.Delay); after < least-t.resolution() {
					t.error("with the clock wrong by %v a message that may go after %v went after %v", skew, least, after)
				}
			}

			// Cover the other writes that store a time: a retry, a hold, a renewal during a long
			// publish, and a dead message.
			rule.remove()
			renewals.Store(0)
			slow := t.gate()
			t.broker.first(1, ofKey("retried"), refuse(errors.New("not now")))
			t.broker.when(ofKey("slow"), after(slow, acceptIt))
			// Refuse every try, since the relay publishes again if its short lease ends before the settle.
			never := t.broker.when(ofKey("dead"), refuse(relay.Permanent(errors.New("never"))))
			t.enqueueOn(box, slices.Concat(t.messages("retried", 2), t.messages("slow", 2), t.messages("dead", 2))...)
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
			if n, err := box.Requeue(t.ctx, everything, 0); err != nil || n != 1 {
				t.error("Requeue of one dead message returned %d, %v; want 1", n, err)
			}
			consume, err := inbox.New(d, inbox.Config{Schema: t.tables.Schema, Prefix: t.tables.Prefix, MinRetention: time.Nanosecond, ResumeGrace: inbox.NoGrace})
			t.must(err, "new inbox")
			w := t.beginOn(box)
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
			t.awaitDelivered()
			t.await("the relay to purge", func() bool { return len(eventsOf[relay.Purged](r)) > 0 })
			r.stop()
			for _, leak := range leaks.found() {
				t.error("%s", leak)
			}
			if leaks.looked() < 50 {
				t.fail("the suite saw %d arguments, want at least 50: the statements bypass the pool that it supplied", leaks.looked())
			}
		}
		t.verify()
	},
}

// shifted returns a dialect that shifts every instant it reads from the database. It tells leaks what the clock has said.
func shifted(d dialect.Dialect, by time.Duration, leaks *instantFinder) dialect.Dialect {
	return wrapped(d, func(s dialect.Store) dialect.Store { return shiftedStore{s, by, leaks} })
}

type shiftedStore struct {
	dialect.Store
	by    time.Duration
	leaks *instantFinder
}

// Unwrap keeps the optional interfaces; see [dialect.As].
func (s shiftedStore) Unwrap() dialect.Store { return s.Store }

// purgeKey is the context key of a *bool that reports whether a purge has run a query. After
// that, its writes may pass back the instants that it read.
type purgeKey struct{}

func (s shiftedStore) shift(rows []dialect.Row, err error) ([]dialect.Row, error) {
	for i := range rows {
		rows[i].CreatedAt = rows[i].CreatedAt.Add(s.by)
	}
	return rows, err
}

// Clock implements [dialect.Controller].
func (s shiftedStore) Clock(ctx context.Context, db dialect.DB) (time.Time, error) {
	now, err := s.Store.Clock(ctx, db)
	now = now.Add(s.by)
	s.leaks.allow(now)
	return now, err
}

// markKey is the context key of a write whose instants are known to come from the database's clock.
type markKey struct{}

// Swap implements [dialect.Controller]. A purge's mark is an instant, which must be nearer to the shifted clock than to the program's.
func (s shiftedStore) Swap(ctx context.Context, db dialect.DB, old int64, e dialect.Entry) (bool, error) {
	if e.Name == "purged" {
		now, err := s.Store.Clock(ctx, db)
		if err != nil {
			return false, err
		}
		if now.Add(s.by).Sub(time.UnixMicro(e.Number)).Abs() < s.by.Abs()/2 {
			ctx = context.WithValue(ctx, markKey{}, true)
		}
	}
	return s.Store.Swap(ctx, db, old, e)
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

// Purge implements [dialect.Operator].
func (s shiftedStore) Purge(ctx context.Context, db dialect.DB, olderThan time.Duration, limit int) (int, error) {
	return s.Store.Purge(context.WithValue(ctx, purgeKey{}, new(bool)), db, olderThan, limit)
}

// instantFinder looks for instants among the arguments of statements.
type instantFinder struct {
	mu   sync.Mutex
	args int
	list []string
	// allowed holds the readings of the database's clock, as JSON spells them.
	allowed []string
}

// allow lets arguments contain an instant that came from the database.
func (l *instantFinder) allow(instant time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.allowed = append(l.allowed, instant.Format(time.RFC3339Nano))
}

// withoutAllowed removes the allowed instants from an argument. The caller holds the lock.
func (l *instantFinder) withoutAllowed(v any) any {
	if b, ok := v.([]byte); ok {
		v = string(b)
	}
	text, ok := v.(string)
	if !ok {
		return v
	}
	for _, instant := range l.allowed {
		text = strings.ReplaceAll(text, instant, "")
	}
	return text
}

// look is a hook that runs before each statement.
func (l *instantFinder) look(s sqlhook.Statement) error {
	if s.Ctx.Value(markKey{}) != nil {
		return nil
	}
	if read, ok := s.Ctx.Value(purgeKey{}).(*bool); ok {
		if *read && s.Kind == "exec" {
			return nil
		}
		*read = *read || s.Kind == "query"
	}
	for _, arg := range s.Args {
		l.mu.Lock()
		l.args++
		if isInstant(l.withoutAllowed(arg.Value), time.Now()) {
			leak := fmt.Sprintf("argument %d of a statement is a time from the program's clock: pass a duration instead", arg.Ordinal)
			if !slices.Contains(l.list, leak) {
				l.list = append(l.list, leak)
			}
		}
		l.mu.Unlock()
	}
	return nil
}

func (l *instantFinder) looked() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.args
}

func (l *instantFinder) found() []string {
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
	text := strings.ToValidUTF8(fmt.Sprint(v), "?") // this also covers lists
	if date.MatchString(text) {
		return true
	}
	for _, digits := range numbers.FindAllString(text, -1) {
		n, err := strconv.ParseInt(digits, 10, 64)
		if err != nil {
			continue
		}
		for _, unit := range []int64{1e9, 1e6, 1e3, 1} { // seconds to nanoseconds
			const near = 3 * time.Hour // wide enough for skews, leases and delays
			if n > now.Add(-near).UnixNano()/unit && n < now.Add(near).UnixNano()/unit {
				return true
			}
		}
	}
	return false
}
