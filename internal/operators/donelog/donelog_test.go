package donelog_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/operators/donelog"
	"github.com/outbox-suite/outbox/outboxtest"
)

// A fixture is a producer with one lane. Its messages have names, whose first letter is the key.
type fixture struct {
	*testing.T
	o   *outbox.Outbox
	ids map[string][16]byte
}

// origin is when the fixture's minutes begin, in Unix microseconds.
const origin = 1_700_000_000_000_000

func minute(n int) int64 { return origin + int64(n)*time.Minute.Microseconds() }

func newFixture(t *testing.T) *fixture {
	t.Helper()
	return &fixture{t, outboxtest.New(t, outbox.Config{Lanes: 1}), make(map[string][16]byte)}
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) exec(statement string, args ...any) {
	f.Helper()
	_, err := f.o.DB().ExecContext(f.Context(), statement, args...)
	f.must(err)
}

func (f *fixture) enqueue(names string) {
	f.Helper()
	f.must(f.o.InTx(f.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		for name := range strings.FieldsSeq(names) {
			f.ids[name] = uuid.New()
			if _, err := f.o.Enqueue(ctx, tx, outbox.Message{ID: f.ids[name], Topic: "t", Type: name, Key: name[:1], Payload: []byte(name)}); err != nil {
				return err
			}
		}
		return nil
	}))
}

// settle settles the ready rows, as settlement says.
func (f *fixture) settle(settlement func([]dialect.Ref) dialect.Settlement) {
	f.Helper()
	ctx, store, db := f.Context(), f.o.Store(), f.o.DB()
	epoch, _, err := store.Claim(ctx, db, 0, "relay", time.Hour)
	f.must(err)
	rows, err := store.Ready(ctx, db, 0, 0, dialect.Limit{Rows: 1000})
	f.must(err)
	var refs []dialect.Ref
	for i := range rows {
		refs = append(refs, rows[i].Ref())
	}
	lease := dialect.Lease{Owner: "relay", Epoch: epoch}
	_, err = store.Settle(ctx, db, lease, time.Hour, settlement(refs))
	f.must(errors.Join(err, store.Release(ctx, db, lease)))
}

// publish enqueues messages, and publishes all that are ready at a minute.
func (f *fixture) publish(at int, names string) {
	f.Helper()
	f.enqueue(names)
	f.settle(func(rows []dialect.Ref) dialect.Settlement { return dialect.Settlement{Archive: true, Published: rows} })
	f.exec("UPDATE outbox_done SET done_at = ? WHERE done_at > ?", minute(at), minute(1000))
}

func (f *fixture) replay(name string) {
	f.Helper()
	_, err := f.o.Replay(f.Context(), outbox.Filter{IDs: []uuid.UUID{f.ids[name]}}, 0)
	f.must(err)
}

func (f *fixture) open(page int) *donelog.Log {
	f.Helper()
	log, err := donelog.Open(f.Context(), engine.Of(f.o), f.o.DB())
	f.must(err)
	log.Page = page
	return log
}

// want checks the names that read passes on, in the order of Seq and with pages of several sizes.
func (f *fixture) want(want string, read func(*donelog.Log, func([]donelog.Entry) error) error) {
	f.Helper()
	for _, size := range []int{1, 2, 3, 100} {
		var entries []donelog.Entry
		f.must(read(f.open(size), func(page []donelog.Entry) error {
			if len(page) == 0 || len(page) > size {
				f.Errorf("got a page of %d entries, want 1 to %d", len(page), size)
			}
			entries = append(entries, page...)
			return nil
		}))
		slices.SortFunc(entries, func(a, b donelog.Entry) int { return cmp.Compare(a.Seq, b.Seq) })
		var names []string
		for _, e := range entries {
			names = append(names, e.Type)
		}
		if got := strings.Join(names, " "); got != want {
			f.Errorf("with pages of %d, got %q, want %q", size, got, want)
		}
	}
}

func (f *fixture) wantSpan(span donelog.Span, want string) {
	f.Helper()
	f.want(want, func(l *donelog.Log, visit func([]donelog.Entry) error) error { return l.Walk(f.Context(), span, visit) })
}

func (f *fixture) wantWaiting(want string) {
	f.Helper()
	f.want(want, func(l *donelog.Log, visit func([]donelog.Entry) error) error { return l.Waiting(f.Context(), visit) })
}

func TestWalkPages(t *testing.T) {
	f := newFixture(t)
	f.wantSpan(donelog.Span{Since: minute(1)}, "")
	f.publish(10, "a1 b1 a2")
	f.publish(20, "a3 b2 b3 c1")
	f.publish(30, "a4 c2")
	f.wantSpan(donelog.Span{}, "a1 b1 a2 a3 b2 b3 c1 a4 c2")
	f.wantSpan(donelog.Span{Since: minute(20)}, "a3 b2 b3 c1 a4 c2")
	f.wantSpan(donelog.Span{Since: minute(20) + 1}, "a4 c2")
	f.wantSpan(donelog.Span{Since: minute(11), Until: minute(30)}, "a3 b2 b3 c1")
	f.wantSpan(donelog.Span{Since: minute(31)}, "")

	pages, stop := 0, errors.New("stop")
	err := f.open(1).Walk(t.Context(), donelog.Span{}, func([]donelog.Entry) error { pages++; return stop })
	if !errors.Is(err, stop) || pages != 1 {
		t.Errorf("got %v after %d pages, want the visitor's error after one", err, pages)
	}
}

func TestWalkAfterAClockWasSetBack(t *testing.T) {
	for _, c := range []struct {
		name    string
		minutes []int // of the messages a0, a1 and so on
		want    string
	}{
		{"in the span", []int{40, 60, 10, 20, 70}, "a1 a2 a3 a4"},
		{"before the span's first row", []int{40, 10, 20, 70}, "a1 a2 a3"},
		{"before all of the span", []int{40, 10, 20}, "a1 a2"},
		{"and past its old time before the span", []int{30, 10, 40, 70}, "a3"},
		{"no further than settles mix", []int{40, 39, 70}, "a2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			for i, at := range c.minutes {
				f.publish(at, "a"+strconv.Itoa(i))
			}
			f.wantSpan(donelog.Span{Since: minute(50)}, c.want)
		})
	}
}

func TestReplayHasItsOriginalsPlace(t *testing.T) {
	f := newFixture(t)
	f.publish(10, "a1")
	f.publish(20, "a2 a3")
	f.replay("a1")
	f.publish(30, "a4")
	f.replay("a2")
	f.publish(40, "")
	f.wantSpan(donelog.Span{}, "a1 a2 a3 a4")
	f.wantSpan(donelog.Span{Since: minute(20)}, "a1 a2 a3 a4")
	f.wantSpan(donelog.Span{Since: minute(40)}, "a2")

	f.enqueue("a5")
	f.replay("a3")
	f.wantWaiting("a3 a5")

	f.exec("DELETE FROM outbox_done WHERE done_at < ?", minute(20))
	f.wantSpan(donelog.Span{}, "a1 a2 a3 a4")

	rows, err := f.open(1).Messages(t.Context(), [][16]byte{f.ids["a2"], f.ids["a3"]})
	f.must(err)
	if a2, a3 := rows[f.ids["a2"]], rows[f.ids["a3"]]; len(rows) != 2 || a2.Seq >= a3.Seq || string(a2.Payload) != "a2" {
		t.Errorf("got the messages %+v, want a2 before a3", rows)
	}
}

func TestErasedMessageHasAnEntryAndNoContent(t *testing.T) {
	f := newFixture(t)
	f.publish(10, "a1 b1 a2")
	_, err := f.o.Erase(t.Context(), "a")
	f.must(err)
	f.wantSpan(donelog.Span{}, "a1 b1 a2")
	rows, err := f.open(1).Messages(t.Context(), [][16]byte{f.ids["a1"], f.ids["b1"], uuid.New()})
	f.must(err)
	if len(rows) != 1 || string(rows[f.ids["b1"]].Payload) != "b1" {
		t.Errorf("got the messages %+v, want only b1", rows)
	}
}

func TestWaitingHasReadyAndParkedMessages(t *testing.T) {
	f := newFixture(t)
	f.publish(10, "a1")
	f.enqueue("a2 a3 a4 b1 a5 b2 b3")
	f.settle(func(rows []dialect.Ref) dialect.Settlement {
		return dialect.Settlement{Failed: []dialect.Failure{{Ref: rows[0], Attempts: 1, Dead: true, Blocking: true}}, Hold: rows[1:3]}
	})
	f.must(f.o.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := f.o.Enqueue(ctx, tx, outbox.Message{Topic: "t", Type: "later", Delay: time.Hour})
		return err
	}))
	f.wantWaiting("a2 a3 a4 b1 a5 b2 b3")
}

func TestMessagesOfMoreIDsThanOneStatementTakes(t *testing.T) {
	f := newFixture(t)
	var names strings.Builder
	for i := range dialect.MaxList + 1 {
		fmt.Fprint(&names, "a", i, " ")
	}
	f.publish(10, names.String())
	f.enqueue("b1")
	var ids [][16]byte
	for _, id := range f.ids {
		ids = append(ids, id)
	}
	rows, err := f.open(1).Messages(t.Context(), ids)
	f.must(err)
	for name, id := range f.ids {
		if got := string(rows[id].Payload); got != name {
			t.Fatalf("got the payload %q for %s", got, name)
		}
	}
}

// slow is an engine whose clock is an hour behind, and slowStore its store.
type (
	slow      struct{ dialect.Dialect }
	slowStore struct{ dialect.Store }
)

func (d slow) Bind(tables dialect.Tables) (dialect.Store, error) {
	s, err := d.Dialect.Bind(tables)
	return slowStore{s}, err
}

func (s slowStore) SQL() dialect.SQL {
	described := s.Store.SQL()
	described.Now = "(" + described.Now + " - 3600000000)"
	return described
}

func TestSpanBeginsEarlierOnAClockThatIsBehind(t *testing.T) {
	f := newFixture(t)
	o, err := outbox.New(f.o.DB(), slow{f.o.Dialect()}, outbox.Config{Lanes: 1})
	f.must(err)
	log, err := donelog.Open(t.Context(), engine.Of(o), o.DB())
	f.must(err)
	since := time.Now()
	if lag := since.Sub(time.UnixMicro(log.From(since))); lag.Round(20*time.Minute) != time.Hour {
		t.Errorf("the span begins %v earlier, want an hour", lag)
	}
}
