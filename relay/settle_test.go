package relay_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/relay"
)

// faultyRounds is an in-memory engine whose rounds fail with err. If err is nil, they skip their first lane.
type faultyRounds struct {
	*limited
	dialect.Rounder
	err    error
	rounds atomic.Int64
}

func (f *faultyRounds) Bind(tables dialect.Tables) (dialect.Store, error) {
	f.Full = true
	store, err := f.memory.Bind(tables)
	f.Rounder, _ = store.(dialect.Rounder)
	return f, err
}

func (f *faultyRounds) SettleRound(ctx context.Context, db dialect.DB, ttl time.Duration, archive bool, lanes []dialect.Delivered) ([]int, error) {
	f.rounds.Add(1)
	if f.err != nil {
		return []int{lanes[0].Lane}, f.err // as if the commit had failed
	}
	return f.Rounder.SettleRound(ctx, db, ttl, archive, lanes[1:])
}

func TestLanesLeftByARoundAreSettledAlone(t *testing.T) {
	for name, c := range map[string]struct {
		err      error
		reported bool
	}{
		"skipped":        {},
		"stale":          {err: dialect.ErrStale},
		"over the limit": {err: errOver},
		"another error":  {err: classError(dialect.Transient), reported: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				f := &faultyRounds{limited: newLimited(), err: c.err}
				o := f.openAs(t, f)
				b, e := &broker{}, &events{}
				stop := run(t, o, b, relay.Config{Observer: e})
				time.Sleep(time.Second)
				f.enqueue(t, o, outbox.Message{Key: keyIn(0, 2, 0)}, outbox.Message{Key: keyIn(1, 2, 0)})
				time.Sleep(5 * time.Second)
				stop()
				if f.rounds.Load() == 0 {
					t.Fatal("the relay tried no round")
				}
				if len(b.got()) != 2 || len(f.DoneRows) != 2 {
					t.Errorf("%d messages were published and %d are done, want 2 and 2", len(b.got()), len(f.DoneRows))
				}
				if reported := count[relay.SettleRetried](e) > 0; reported != c.reported {
					t.Errorf("a failure was reported: %v, want %v", reported, c.reported)
				}
			})
		})
	}
}

// Subscribers wait for the settle, so a trickle is settled twice as often for them.
func TestSubscribersGetEarlierSettles(t *testing.T) {
	listed(t, 1, func(t *testing.T, m *memory, o *outbox.Outbox) {
		if ok, err := (control.Log{}).Replace(t.Context(), engine.Of(o), o.DB(), control.Log{ID: "log", MaxLag: time.Hour}); !ok || err != nil {
			t.Fatalf("enable the log: %t, %v", ok, err)
		}
		ops := countOps(m)
		defer run(t, o, &broker{}, relay.Config{})()
		for range 2 { // the first half warms up
			ops.take()
			for range 1000 {
				m.enqueue(t, o, outbox.Message{Key: "k"})
				time.Sleep(2 * time.Millisecond)
			}
		}
		if got := ops.take()["settle and archive"]; got < 30 || got > 41 {
			t.Errorf("got %d settles in two seconds, want about 40", got)
		}
	})
}
