package outbox_test

import (
	"context"
	"errors"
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

// withPublished returns an outbox that has published n messages. Only the first and the last have the type "rare".
func withPublished(t *testing.T, n int) *outbox.Outbox {
	o := withDead(t, 0)
	_, err := o.DB().ExecContext(t.Context(), `
		WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?1)
		INSERT INTO outbox_done (done_at, lane, seq, id, topic, type, content_type, headers, created_at, replay, attempts, outcome)
		SELECT i, 0, i, CAST(printf('%016d', i) AS BLOB), 'orders', iif(i IN (1, ?1), 'rare', 'usual'), '', '{}', i, 0, 1, 'published' FROM n
		ORDER BY i DESC`, n) // pos need not rise with the time
	if err != nil {
		t.Fatal(err)
	}
	return o
}

var errTooLong = errors.New("the statement took too long")

// countingStore calls before for each step of a count. Its server's limit shows as errTooLong.
type countingStore struct {
	dialect.Store
	before func(at *dialect.Cursor) error
}

func (s countingStore) Unwrap() dialect.Store { return s.Store }

func (countingStore) OverLimit(err error) bool { return errors.Is(err, errTooLong) }

func (s countingStore) Replayable(ctx context.Context, db dialect.DB, f dialect.Filter, at *dialect.Cursor, limit int) (int, *dialect.Cursor, error) {
	if at != nil {
		if err := s.before(at); err != nil {
			return 0, nil, err
		}
	}
	return s.Store.Replayable(ctx, db, f, at, limit)
}

func TestReplayOfRareTypeFitsTheServersLimit(t *testing.T) {
	const rows = 2000
	o := withStore(t, withPublished(t, rows), func(s dialect.Store) dialect.Store {
		return countingStore{s, func(at *dialect.Cursor) error {
			if searched := min(at.Edge, rows) - at.DoneAt; at.Edge == 0 || searched > 100 {
				return errTooLong
			}
			return nil
		}}
	})
	for limit, want := range []int{2, 1, 2} {
		n, err := o.Replayable(t.Context(), outbox.Filter{Type: "rare"}, limit)
		if n != want || err != nil {
			t.Errorf("Replayable with the limit %d = %d, %v; want %d", limit, n, err, want)
		}
	}
	if n, err := o.Replayable(t.Context(), outbox.Filter{All: true}, 0); n != rows || err != nil {
		t.Errorf("Replayable of all = %d, %v; want %d", n, err, rows)
	}
}

// A count that fails halfway has replayed nothing, so a replay from its position must take all.
func TestFailedCountSkipsNothing(t *testing.T) {
	const rows = 600
	all := outbox.Filter{All: true}
	o := withStore(t, withPublished(t, rows), func(s dialect.Store) dialect.Store {
		return countingStore{s, func(at *dialect.Cursor) error {
			if at.Pos > 0 {
				return errors.New("the server is gone")
			}
			return nil
		}}
	})
	_, ofDryRun := o.Replayable(t.Context(), all, 0)
	_, ofSelection := o.SelectReplay(t.Context(), all, outbox.ReplayOptions{})
	for _, err := range []error{ofDryRun, ofSelection} {
		stopped, ok := errors.AsType[*outbox.ReplayError](err)
		if !ok || stopped.Replayed != 0 {
			t.Fatalf("the error is %#v, want a ReplayError with nothing replayed", err)
		}
		n, err := o.ReplayWith(t.Context(), all, outbox.ReplayOptions{Resume: stopped.Resume})
		if n != rows || err != nil {
			t.Errorf("the resumed replay = %d, %v; want %d", n, err, rows)
		}
		if _, err := o.DB().ExecContext(t.Context(), "DELETE FROM outbox"); err != nil {
			t.Fatal(err)
		}
	}
}
