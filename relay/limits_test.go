package relay_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/relay"
)

var errOver = fmt.Errorf("statement timeout: %w", classError(dialect.Transient))

// limited is an in-memory engine that refuses statements with more rows than its fields read,
// settle, archive and other allow.
type limited struct {
	*memory
	read, settle, archive, other int
	huge                         uuid.UUID // every settle with this message is over the limit
	expired                      int
	settling                     atomic.Int64
	timeout                      time.Duration
}

func newLimited() *limited {
	return &limited{memory: newMemory(2), read: 1000, settle: 1000, archive: 1000, other: 1000, timeout: 100 * time.Millisecond}
}

func (l *limited) open(t *testing.T) *outbox.Outbox { return l.openAs(t, l) }

func (l *limited) Bind(dialect.Tables) (dialect.Store, error) { return l, nil }

func (*limited) OverLimit(err error) bool { return errors.Is(err, errOver) }

func (l *limited) fit(rows []dialect.Row, err error) ([]dialect.Row, error) {
	if len(rows) > l.read {
		return nil, errOver
	}
	return rows, err
}

func (l *limited) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) ([]dialect.Row, error) {
	return l.fit(l.memory.Ready(ctx, db, lane, after, limit))
}

func (l *limited) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) ([]dialect.Row, error) {
	return l.fit(l.memory.Due(ctx, db, lane, limit))
}

func (l *limited) Surface(ctx context.Context, db dialect.DB, lease dialect.Lease, limit int) (int, bool, error) {
	if limit > l.other {
		return 0, false, errOver
	}
	return l.memory.Surface(ctx, db, lease, limit)
}

func (l *limited) Settle(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration, s dialect.Settlement) (bool, error) {
	refs := slices.Concat(s.Published, s.PublishedParked, s.Hold)
	for _, f := range slices.Concat(s.Failed, s.FailedParked) {
		refs = append(refs, f.Ref)
	}
	if len(refs) > l.settle || s.Archive && len(refs) > l.archive || slices.ContainsFunc(refs, func(r dialect.Ref) bool { return r.ID == l.huge }) {
		l.settling.Add(1)
		defer l.settling.Add(-1)
		time.Sleep(l.timeout)
		return false, errOver
	}
	return l.memory.Settle(ctx, db, lease, ttl, s)
}

// Extend times out behind a settle.
func (l *limited) Extend(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration) (bool, error) {
	if l.settling.Load() > 0 {
		return false, errOver
	}
	return l.memory.Extend(ctx, db, lease, ttl)
}

func (l *limited) Purgeable(_ context.Context, _ dialect.DB, _ time.Duration, limit int) (int, error) {
	return min(limit, l.expired), nil
}

func (l *limited) Purge(_ context.Context, _ dialect.DB, _ time.Duration, limit int) (int, error) {
	if limit > l.other {
		return 0, errOver
	}
	n := min(limit, l.expired)
	l.expired -= n
	return n, nil
}

// ofKey returns n messages of one key.
func ofKey(key string, n int) []outbox.Message {
	return slices.Repeat([]outbox.Message{{Key: key}}, n)
}

// refusingOnce refuses the first try of a message, so that the rest of its key is held.
func refusingOnce(id uuid.UUID) *broker {
	return &broker{answer: failingIf(errors.New("not now"), func(m relay.Message) bool { return m.ID == id && m.Attempt == 1 })}
}

func TestStepsFitTheServersLimit(t *testing.T) {
	for name, limit := range map[string]func(*limited){
		"reads":               func(l *limited) { l.read = 7 },
		"settles":             func(l *limited) { l.settle = 7 },
		"single rows":         func(l *limited) { l.read, l.settle, l.other = 1, 1, 1 },
		"purges and schedule": func(l *limited) { l.other = 7 },
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				l, e := newLimited(), &events{}
				limit(l)
				o := l.open(t)
				l.expired = 2500
				plain, held := l.enqueue(t, o, ofKey("plain", 200)...), l.enqueue(t, o, ofKey("held", 200)...)
				l.enqueue(t, o, slices.Repeat([]outbox.Message{{Delay: time.Second}}, 50)...)
				b := refusingOnce(held[0])
				stop := run(t, o, b, relay.Config{Observer: e})
				time.Sleep(2 * time.Minute)
				stop()
				b.published(t, "plain", plain)
				b.published(t, "held", held)
				if len(b.got()) != 450 || len(l.DoneRows) != 450 || l.expired != 0 {
					t.Errorf("%d messages were published, %d are in done and %d expired ones are left, want 450, 450 and 0", len(b.got()), len(l.DoneRows), l.expired)
				}
				if n := count[relay.Erred](e) + count[relay.SettleRetried](e); n > 0 {
					t.Errorf("%d failures were reported, want none", n)
				}
			})
		})
	}
}

func TestRenewalBehindASettleOverTheServersLimit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l, e := newLimited(), &events{}
		l.settle, l.timeout = 1, 3*time.Second
		o := l.open(t)
		l.enqueue(t, o, ofKey("k", 4)...)
		stop := run(t, o, &broker{ordered: true}, relay.Config{Observer: e})
		time.Sleep(time.Minute)
		stop()
		if n := count[relay.Erred](e); n > 0 || len(l.DoneRows) != 4 {
			t.Errorf("%d failures were reported and %d messages are in done, want 0 and 4", n, len(l.DoneRows))
		}
	})
}

func TestNoArchiveFitsTheServersLimit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l, e, b := newLimited(), &events{}, &broker{}
		l.archive = 0
		o := l.open(t)
		ids := l.enqueue(t, o, ofKey("k", 100)...)
		stop := run(t, o, b, relay.Config{Observer: e, Batch: 10})
		time.Sleep(time.Minute) // enough to wait one lease in total, but not one per batch
		stop()
		b.published(t, "k", ids)
		unkept := 0
		for _, failed := range list[relay.ArchiveFailed](e) {
			unkept += failed.Messages
		}
		if len(l.ReadyRows) > 0 || unkept != 100 {
			t.Errorf("%d messages are left, and %d were reported as not kept, want 0 and 100", len(l.ReadyRows), unkept)
		}
	})
}

// A lock on the done table makes a settle of any size time out.
func TestLockedArchiveUnderTheServersLimit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		l, b := newLimited(), &broker{ordered: true}
		l.archive, l.timeout = 0, 3*time.Second
		o := l.open(t)
		ids := l.enqueue(t, o, ofKey("k", 3000)...)
		stop := run(t, o, b, relay.Config{})
		time.Sleep(75 * time.Second)
		stop()
		if len(l.ReadyRows) > 0 {
			t.Fatalf("%d messages are left, want none", len(l.ReadyRows))
		}
		b.published(t, "k", ids)
	})
}

func TestMessageOverTheServersLimit(t *testing.T) {
	for _, refused := range []bool{false, true} {
		t.Run(fmt.Sprintf("refused=%v", refused), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				l, b := newLimited(), &broker{}
				l.memory = newMemory(1)
				o := l.open(t)
				own := l.enqueue(t, o, ofKey("huge", 5)...)
				if l.huge = own[0]; refused {
					b.answer = failingIf(errors.New("no"), func(m relay.Message) bool { return m.ID == l.huge })
					own = nil
				}
				others := l.enqueue(t, o, ofKey("other", 100)...)
				var text strings.Builder
				stop := run(t, o, b, relay.Config{Batch: 20, Observer: relay.NewLog(o, relay.LogConfig{Logger: slog.New(slog.NewTextHandler(&text, nil))})})
				time.Sleep(5 * time.Minute)
				stop()
				b.published(t, "huge", own)
				b.published(t, "other", others)
				if want := map[bool]int{false: 1, true: 5}[refused]; len(l.ReadyRows) != want || len(l.ParkedRows) > 0 {
					t.Errorf("%d messages are ready and %d parked, want %d and 0", len(l.ReadyRows), len(l.ParkedRows), want)
				}
				if log := text.String(); !strings.Contains(log, "limit keeps the message") || strings.Contains(log, "database is back") {
					t.Errorf("the log is\n%s\nwant a pinned message and no outage", log)
				}
			})
		})
	}
}
