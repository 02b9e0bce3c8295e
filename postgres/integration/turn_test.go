package integration_test

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

// TestSurfaceGivesWay checks that Surface returns a conflict instead of waiting for a producer
// that has inserted a scheduled message's id.
func TestSurfaceGivesWay(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		m := storetest.Message("twin", storetest.Key(1))
		m.Lane, m.Delay = 1, time.Microsecond
		f.Insert(m)
		lease := f.Claim(1, "me")
		m.Delay = 0
		producer, err := f.DB.BeginTx(t.Context(), nil)
		f.OK(err)
		defer func() { _ = producer.Rollback() }()
		f.OK(f.Store.Insert(t.Context(), producer, []dialect.Message{m}))

		_, _, err = f.Store.Surface(t.Context(), f.DB, lease, 10)
		if class := postgres.New().Classify(err); class != dialect.Conflict {
			t.Errorf("surface beside an open producer: %v (%v), want a conflict", err, class)
		}
		f.Is("parked", f.Parked(), []string{"twin:scheduled"})
		ok, err := f.Store.Extend(t.Context(), f.DB, lease, time.Minute)
		f.OK(err)
		f.Is("lease kept", ok, true)
		f.OK(producer.Rollback())
		moved, ok, err := f.Store.Surface(t.Context(), f.DB, lease, 10)
		f.OK(err)
		f.Is("moved", moved, 1)
		f.Is("lease kept", ok, true)
	})
}

// TestInfiniteTimesAreRefused inserts times that no program could read.
func TestInfiniteTimesAreRefused(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		for _, column := range []string{"created_at", "ready_at"} {
			_, err := f.DB.ExecContext(t.Context(), f.SQL(`INSERT INTO {ready} (lane, id, topic, type, `+column+`)
				VALUES (1, {uuid}, 't', 'y', 'infinity')`))
			if err == nil {
				t.Errorf("%s took infinity", column)
			}
		}
	})
}
