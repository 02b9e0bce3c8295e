package outbox_test

import (
	"context"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// rivalStore loses a race in each replay of several messages: another operator replays the first, so its own insert fails.
type rivalStore struct{ dialect.Store }

func (s rivalStore) Unwrap() dialect.Store { return s.Store }

func (s rivalStore) Replay(ctx context.Context, db dialect.DB, f dialect.Filter, at *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
	n, next, err := s.Store.Replay(ctx, db, f, at, 1)
	if limit == 1 || err != nil {
		return n, next, err
	}
	_, err = db.ExecContext(ctx, "INSERT INTO outbox (lane, id, topic, type) SELECT lane, id, topic, type FROM outbox")
	return 0, nil, err
}

func TestUndoSkipsWhatARivalReplayed(t *testing.T) {
	o := withStore(t, withDead(t, 6), func(s dialect.Store) dialect.Store { return rivalStore{s} })
	for range 6 { // one by one, so that they are done in order
		_, err := o.Discard(t.Context(), outbox.Filter{All: true}, 1)
		if err != nil {
			t.Fatal(err)
		}
	}
	n, err := o.Replay(t.Context(), outbox.Filter{States: []string{outbox.Discarded}}, 0)
	stats, _ := o.Stats(t.Context())
	if n != 2 || err != nil || stats.Ready != 6 {
		t.Errorf("Replay = %d, %v, and %d are ready; want the last of each lane, and 6", n, err, stats.Ready)
	}
}
