package receive_test

import (
	"context"
	"database/sql"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

// listCounter is a dialect that counts the lists of parked messages by type alone, which read the whole table.
type listCounter struct {
	dialect.Dialect
	lists *atomic.Int64
}

type listCountingStore struct {
	dialect.Store
	lists *atomic.Int64
}

func (d listCounter) Bind(tables dialect.Tables) (dialect.Store, error) {
	s, err := d.Dialect.Bind(tables)
	return listCountingStore{s, d.lists}, err
}

func (s listCountingStore) Unwrap() dialect.Store { return s.Store }

func (s listCountingStore) Parked(ctx context.Context, db dialect.DB, f dialect.Filter, after int64, limit int) ([]dialect.Parked, error) {
	if f.Type != "" && len(f.IDs) == 0 {
		s.lists.Add(1)
	}
	return s.Store.Parked(ctx, db, f, after, limit)
}

// startIdle starts a receiver that accepts plain messages, in an outbox with a loss, a retry, and n undecodable
// messages that are dead. It returns after the receiver's first searches.
func startIdle(t *testing.T, n int) (_ *fixture, lists *atomic.Int64) {
	t.Helper()
	f := start(t, receive.Config{})
	for i := range n {
		f.store(receive.Delivery{ID: fmt.Sprint(i), Topic: "t", Key: "k", Body: fmt.Append(nil, i+1)})
	}
	f.wantSteps(0)
	f.stop()
	f.must(f.o.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		notice := outbox.Message{Topic: "t", Type: frozen.LostType, Delay: frozen.LossDelay}
		_, err := f.o.Enqueue(ctx, tx, notice, outbox.Message{Topic: "t", Type: "job", Delay: 24 * time.Hour})
		return err
	}))
	f.exec(`UPDATE outbox_parked SET state = 'retry', seq = 0 WHERE type = 'job'`)

	lists = new(atomic.Int64)
	o, err := outbox.New(f.o.DB(), listCounter{sqlite.New(), lists}, outbox.Config{Revisions: true})
	f.must(err)
	f = startOn(t, o, receive.Config{Plain: true})
	time.Sleep(time.Minute + time.Second)
	return f, lists
}

func TestIdleReceiverListsNothingByType(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f, lists := startIdle(t, 1)
		if n := lists.Load(); n != 0 {
			t.Errorf("the receiver has listed the parked messages by type %d times, want 0", n)
		}
		if n := f.r.State().Losses; n != 1 {
			t.Errorf("got %d losses, want 1", n)
		}
	})
}

func TestRunningReceiverFindsARequeue(t *testing.T) {
	level.Long(t, "waits for the upkeep of a receiver")
	postpone := func(f *fixture) {
		r, err := relay.New(f.o, new(outboxtest.Publisher), relay.Config{UntilEmpty: true})
		f.must(err)
		f.must(r.Run(f.t.Context()))
	}
	for name, then := range map[string]func(*fixture){
		"before a relay": func(*fixture) {},
		"after a relay":  postpone,
		"with a deadline": func(f *fixture) { // in half an hour
			postpone(f)
			f.exec(`UPDATE outbox_parked SET available_at = available_at - 1800000000 WHERE type = 'outbox.undecodable'`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				const n = 30
				f, _ := startIdle(t, n)
				_, err := f.o.Requeue(t.Context(), outbox.Filter{Type: frozen.UndecodableType}, 0)
				f.must(err)
				then(f)
				time.Sleep(10 * time.Second)
				f.stop()
				f.exec(`DELETE FROM outbox_parked WHERE type IN ('job', 'outbox.lost')`)
				f.wantSteps(n)
			})
		})
	}
}
