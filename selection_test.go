package outbox_test

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/long"
)

// withDead returns an outbox with n dead messages.
func withDead(t *testing.T, n int) *outbox.Outbox {
	t.Helper()
	o := migrated(t, outbox.Config{Lanes: 2})
	_, err := o.DB().ExecContext(t.Context(), `WITH RECURSIVE s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < ?)
		INSERT INTO outbox_parked (lane, seq, id, topic, type, state) SELECT n % 2, n, unhex(printf('%032x', n)), 'a', 't', 'dead' FROM s`, n)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// wrapped is a dialect that wraps its store.
type wrapped struct {
	dialect.Dialect
	wrap func(dialect.Store) dialect.Store
}

func (d wrapped) Bind(tables dialect.Tables) (dialect.Store, error) {
	s, err := d.Dialect.Bind(tables)
	return d.wrap(s), err
}

// withStore returns an outbox on the tables of o, whose store is wrapped.
func withStore(t *testing.T, o *outbox.Outbox, wrap func(dialect.Store) dialect.Store) *outbox.Outbox {
	t.Helper()
	o, err := outbox.New(o.DB(), wrapped{o.Dialect(), wrap}, outbox.Config{Lanes: 2})
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// fatalStore lets each requeued message die again at once.
type fatalStore struct{ dialect.Store }

func (s fatalStore) Unwrap() dialect.Store { return s.Store }

func (s fatalStore) Requeue(ctx context.Context, db dialect.DB, f dialect.Filter, limit int) (int, error) {
	n, err := s.Store.Requeue(ctx, db, f, limit)
	_, died := db.ExecContext(ctx, "UPDATE outbox_parked SET state = 'dead', available_at = NULL, type = type || '+' WHERE state = 'retry'")
	return n, errors.Join(err, died)
}

func TestRequeueTakesEachMessageOnce(t *testing.T) {
	long.NightlyUnderRace(t, "works through a backlog on one goroutine")
	const dead = 2100 // more than a page
	for _, builtIn := range []bool{true, false} {
		full := withDead(t, dead)
		d := wrapped{full.Dialect(), func(s dialect.Store) dialect.Store { return fatalStore{s} }}
		if !builtIn {
			d.Dialect = plain{full.Dialect()}
		}
		o, err := outbox.New(full.DB(), d, outbox.Config{Lanes: 2})
		if err != nil {
			t.Fatal(err)
		}
		n, err := o.Requeue(t.Context(), outbox.Filter{All: true}, 2*dead)
		once, _ := o.Requeueable(t.Context(), outbox.Filter{Type: "t+"}, 0)
		if n != dead || once != dead || err != nil {
			t.Errorf("built in %t: Requeue = %d, %v, and took %d messages once; want %d", builtIn, n, err, once, dead)
		}
	}
}

func TestSelectionTakesLittleMemory(t *testing.T) {
	long.Nightly(t, "writes 200,000 messages")
	const dead = 200_000
	o := withDead(t, dead)
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := heap()
	s, err := o.SelectDiscard(t.Context(), outbox.Filter{All: true}, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if grown := heap() - before; s.Len() != dead || grown > 4<<20 {
		t.Errorf("a selection of %d messages takes %d bytes, want %d in at most 4 MiB", s.Len(), grown, dead)
	}
}

func TestApplyRefusesOtherSelections(t *testing.T) {
	o := withDead(t, 3)
	operator, err := o.As("me", "")
	if err != nil {
		t.Fatal(err)
	}
	selected := func(o *outbox.Outbox) *outbox.Selection {
		s, err := o.SelectDiscard(t.Context(), outbox.Filter{All: true}, 1)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	used, closed := selected(o), selected(o)
	if n, err := operator.Apply(t.Context(), used); n != 1 || errors.Join(err, closed.Close()) != nil {
		t.Fatalf("Apply = %d, %v, want 1", n, err)
	}
	for name, s := range map[string]*outbox.Selection{"used": used, "closed": closed, "foreign": selected(withDead(t, 1)), "nil": nil} {
		if n, err := operator.Apply(t.Context(), s); n != 0 || !errors.Is(err, outbox.ErrInvalid) {
			t.Errorf("Apply of a %s selection = %d, %v, want ErrInvalid", name, n, err)
		}
	}
	if log, err := o.Audit(t.Context(), 0, 10); err != nil || len(log) != 1 || log[0].Selection != "--all --state dead --limit 1" {
		t.Errorf("Audit = %+v, %v, want the one discard", log, err)
	}
}

func TestSelectionAfterTheClockWentBack(t *testing.T) {
	o := withDead(t, 3)
	future := time.Now().Add(time.Hour).UnixMicro()
	if _, err := o.DB().ExecContext(t.Context(), "UPDATE outbox_parked SET created_at = ?1, parked_at = ?1", future); err != nil {
		t.Fatal(err)
	}
	if n, err := o.Requeue(t.Context(), outbox.Filter{All: true}, 0); n != 3 || err != nil {
		t.Errorf("Requeue = %d, %v, want 3", n, err)
	}
}

func TestExpirable(t *testing.T) {
	long.NightlyUnderRace(t, "works through a backlog on one goroutine")
	o, _ := backlog(t)
	_, err := o.DB().ExecContext(t.Context(), "UPDATE outbox SET created_at = 1, replay = seq <= 100, revision = 1 WHERE seq > 10")
	if err != nil {
		t.Fatal(err)
	}
	// Of topic a, 10 messages are young and 90 are replays. Of topic b, one is young and one has a key with a revision.
	for topic, want := range map[string]int{"a": 1100, "b": 0} {
		if n, err := o.Expirable(t.Context(), outbox.Scope{Topic: topic}, time.Hour); n != want || err != nil {
			t.Errorf("Expirable of %s = %d, %v, want %d", topic, n, err, want)
		}
	}
}

// An engine from another module replays in the order of its done table.
func TestDiscardKeepsOrderForOtherEngines(t *testing.T) {
	long.NightlyUnderRace(t, "works through a backlog on one goroutine")
	full := withDead(t, 1200)
	o, err := outbox.New(full.DB(), plain{full.Dialect()}, outbox.Config{Lanes: 2})
	if err != nil {
		t.Fatal(err)
	}
	if n, err := o.Discard(t.Context(), outbox.Filter{All: true}, 0); n != 1200 || err != nil {
		t.Fatalf("Discard = %d, %v, want 1200", n, err)
	}
	const query = "SELECT count(*) FROM outbox_done a JOIN outbox_done b ON b.pos = a.pos + 1 AND b.lane = a.lane AND b.seq < a.seq"
	var late int
	if err := o.DB().QueryRowContext(t.Context(), query).Scan(&late); late != 0 || err != nil {
		t.Errorf("%d done rows follow a newer one (%v), want none", late, err)
	}
}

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

// listingStore counts the reads of whole parked messages.
type listingStore struct {
	dialect.Store
	reads *int
}

func (s listingStore) Unwrap() dialect.Store { return s.Store }

func (s listingStore) Parked(ctx context.Context, db dialect.DB, f dialect.Filter, after int64, limit int) ([]dialect.Parked, error) {
	*s.reads++
	return s.Store.Parked(ctx, db, f, after, limit)
}

func TestListReadsItsMatchesTogether(t *testing.T) {
	long.NightlyUnderRace(t, "works through a backlog on one goroutine")
	var reads int
	o := withStore(t, withDead(t, 700), func(s dialect.Store) dialect.Store { return listingStore{s, &reads} })
	for limit, want := range map[int]int{600: 600, 900: 700} {
		reads = 0
		list, err := o.Parked(t.Context(), outbox.Filter{ExactError: true}, 0, limit)
		if len(list) != want || err != nil || reads != 2 {
			t.Errorf("Parked listed %d messages in %d reads (%v), want %d in 2", len(list), reads, err, want)
		}
	}
}
