package storetest

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
)

// Whole returns the time since which the done table has every published message, or 0.
func (f *Fixture) Whole() int64 {
	f.Helper()
	h, err := donelog.ReadHorizon(f.Context(), f.Resolved(), f.DB)
	f.OK(err)
	return h.Whole
}

// RefusesLog checks that the done table cannot be read as a log, and that the error has the given parts.
func (f *Fixture) RefusesLog(parts ...string) {
	f.Helper()
	_, err := donelog.Open(f.Context(), engine.Of(f.bound()), f.DB)
	f.Says(err, parts...)
	f.Is("the log is unsupported", errors.Is(err, errors.ErrUnsupported), true)
}

// between returns a time that is after all rows so far, and before all later ones.
func (f *Fixture) between() time.Time {
	f.Helper()
	f.tick()
	now, err := f.Store.Clock(f.Context(), f.DB)
	f.OK(err)
	f.tick()
	return now
}

// testHorizon follows an outbox from its creation through purges with and without a mark.
func testHorizon(f *Fixture) {
	ctx, box := f.Context(), f.bound()
	marks := func() int64 { return f.Count(`SELECT COUNT(*) FROM {control}`) }
	f.Is("horizon of a new outbox", f.Whole(), 0)
	_, err := donelog.Open(ctx, engine.Of(box), f.DB)
	if err != nil && f.Engine.Setting != "" { // replays need the horizon even where that setting rules out the log
		f.RefusesLog(f.Engine.Setting)
	} else {
		f.OK(err)
	}
	f.Insert(lettered("a1 a2 a3 a4")...)
	lease := f.Claim(1, "me")
	f.Is("horizon before the first settle", f.Whole(), 0)
	f.park(lease, "a1:dead")
	f.Is("horizon after the first failure", f.Whole(), 0)
	f.Settle(lease, dialect.Settlement{Archive: true, PublishedParked: f.ParkedRefs("a1"), Published: f.Refs("a2")})
	f.Is("horizon before any purge", f.Whole(), 0)

	f.Is("purged", f.number(box.Purge(ctx, time.Hour, 0)), 0)
	_, err = box.KeepPartitions(ctx, 0)
	f.OK(err)
	f.Is("entries after a purge of nothing", marks(), 0)

	before := f.between().UnixMicro()
	f.Is("purged", f.number(box.Purge(ctx, 0, 1)), 1)
	after := f.between().UnixMicro()
	gaps, err := control.ReadGaps(ctx, f.Store, f.DB)
	f.OK(err)
	if whole := f.Whole(); whole <= before || whole > after || gaps.Purged != whole {
		f.Fatalf("the horizon is %d and the mark %d, want both between %d and %d", whole, gaps.Purged, before, after)
	}
	f.Settle(lease, dialect.Settlement{Archive: true, Published: f.Refs("a3")})
	f.Is("horizon after a further settle", f.Whole(), gaps.Purged)

	// So do an older release's purge, and the steps for a staging copy.
	f.Exec(`DELETE FROM {done}`)
	f.Exec(`DELETE FROM {control}`)
	deleted := f.between().UnixMicro()
	f.Is("an empty log without a mark is short", f.Whole() >= deleted, true)
	f.Settle(lease, dialect.Settlement{Archive: true, Published: f.Refs("a4")})
	f.Is("a log without a mark is short before its oldest row", f.Whole() >= deleted, true)
	f.Is("and whole after it", f.Whole() <= f.between().UnixMicro(), true)
}

// lateClock is a store whose first answer about the time is slow to begin.
type lateClock struct {
	dialect.Store
	wait func()
}

func (s lateClock) Clock(ctx context.Context, db dialect.DB) (time.Time, error) {
	s.wait()
	return s.Store.Clock(ctx, db)
}

// A mark in the future would cast doubt on messages that no purge has reached.
func testMarkIsNeverAhead(f *Fixture) {
	f.Insert(lettered("a1")...)
	f.publishEach(f.Claim(1, "me"), "a1")
	before := f.between().UnixMicro()
	late := lateClock{f.Store, sync.OnceFunc(func() { time.Sleep(300 * time.Millisecond) })}
	f.Is("purged", f.number(control.NewPurge(engine.New(f.Engine.Dialect, late), f.DB, 0).Batch(f.Context(), 10)), 1)
	after := f.between().UnixMicro()
	gaps, err := control.ReadGaps(f.Context(), f.Store, f.DB)
	f.OK(err)
	if gaps.Purged <= before || gaps.Purged > after {
		f.Fatalf("the mark is %d, want it between %d and %d", gaps.Purged, before, after)
	}
}
