package consumer_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/sqlite"
)

// rounding is an engine that settles several lanes in one call, and first passes them to before.
type rounding struct {
	dialect.Dialect
	before func([]dialect.Delivered)
}

func (d rounding) Bind(tables dialect.Tables) (dialect.Store, error) {
	store, err := d.Dialect.Bind(tables)
	return &roundingStore{store, d.before}, err
}

type roundingStore struct {
	dialect.Store
	before func([]dialect.Delivered)
}

func (s *roundingStore) Unwrap() dialect.Store { return s.Store }

func (*roundingStore) ReadRound(_ context.Context, _ dialect.DB, r dialect.Round) ([]dialect.Row, []int, error) {
	return nil, r.Lanes, nil
}

func (s *roundingStore) SettleRound(ctx context.Context, db dialect.DB, ttl time.Duration, archive bool, lanes []dialect.Delivered) (settled []int, _ error) {
	s.before(lanes)
	for _, lane := range lanes {
		ok, err := s.Settle(ctx, db, lane.Lease, ttl, dialect.Settlement{Archive: archive, Published: lane.Rows})
		if err != nil {
			return nil, err
		}
		if ok {
			settled = append(settled, lane.Lane)
		}
	}
	return settled, nil
}

func TestRoundSettlesNoLostCommit(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var f *fixture
		var lost atomic.Bool
		keys := make(map[int]string) // one for each lane
		loseFirst := func(lanes []dialect.Delivered) {
			if len(lanes) < 2 || lost.Swap(true) {
				return
			}
			const undo = "DELETE FROM effects WHERE key = '%s'; DELETE FROM outbox_inbox WHERE message_id = '%s'"
			_, err := f.Outbox().DB().ExecContext(t.Context(), fmt.Sprintf(undo, keys[lanes[0].Lane], uuid.UUID(lanes[0].Rows[0].ID)))
			if err != nil {
				t.Error(err)
			}
		}
		f = newHookedFixture(t, rounding{sqlite.New(), loseFirst}, sqlhook.Hooks{}, consumer.Config{})
		f.singles(consumer.Settings{}, noFault)
		for n := range 20 {
			key := fmt.Sprint(n)
			keys[dialect.LaneOfKey(dialect.KeyHash(key), f.Outbox().Tables().Lanes)] = key
		}
		for _, key := range keys {
			f.receive(typed(exported.Type, steps(key, 1))...)
		}
		stop := f.run()
		await.True(t, "an empty outbox", func() bool {
			var ready int
			f.must(f.Outbox().DB().QueryRowContext(t.Context(), "SELECT count(*) FROM outbox").Scan(&ready))
			return ready == 0
		})
		stop()
		if !lost.Load() {
			t.Fatal("no round had several lanes")
		}
		for _, key := range keys {
			f.want(key, "1")
		}
	})
}
