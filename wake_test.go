package outbox_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
)

// Wake reaches every subscriber until it stops.
func TestWake(t *testing.T) {
	o := open(t, outbox.Config{})
	n := 0
	stop := o.OnWake(func() { n++ })
	o.Wake()
	stop()
	o.Wake()
	if n != 1 {
		t.Errorf("woken %d times, want 1", n)
	}
}

func TestWakeNamesLanes(t *testing.T) {
	const lanes = 7
	o := migrated(t, outbox.Config{Lanes: lanes})
	var got []string
	defer o.OnWakeLanes(func(lanes []int) { got = append(got, fmt.Sprint(lanes)) })()
	a, b := dialect.LaneOfKey(dialect.KeyHash("a"), lanes), dialect.LaneOfKey(dialect.KeyHash("b"), lanes)
	keyed := func(key string) outbox.Message { return outbox.Message{Topic: "t", Type: "t", Key: key} }
	delayed := keyed("a")
	delayed.Delay = time.Hour
	errUndo := errors.New("undo")
	inTx := func(result error, messages ...outbox.Message) func() {
		return func() {
			err := o.InTx(t.Context(), nil, func(_ context.Context, tx *sql.Tx) error {
				for _, m := range messages {
					if _, err := o.Enqueue(t.Context(), tx, m); err != nil {
						return err
					}
				}
				return result
			})
			if !errors.Is(err, result) {
				t.Fatal(err)
			}
		}
	}
	for _, c := range []struct {
		name string
		do   func()
		want [][]int
	}{
		{"Wake", o.Wake, [][]int{{}}},
		{"WakeKeys", func() { o.WakeKeys("a", "b") }, [][]int{{a, b}}},
		{"no keys", func() { o.WakeKeys() }, [][]int{{}}},
		{"an empty key", func() { o.WakeKeys("a", "") }, [][]int{{}}},
		{"a rollback", inTx(errUndo, keyed("b")), nil},
		{"a commit", inTx(nil, keyed("a")), [][]int{{a}}},
		{"several calls", inTx(nil, keyed("b"), keyed("a"), keyed("b")), [][]int{{b, a, b}}},
		{"very many messages", inTx(nil, slices.Repeat([]outbox.Message{keyed("a")}, 4097)...), [][]int{{}}},
		{"no message", inTx(nil), [][]int{{}}},
		{"a delayed message", inTx(nil, keyed("a"), delayed, keyed("b")), [][]int{{}}},
	} {
		got = nil
		if c.do(); fmt.Sprint(got) != fmt.Sprint(c.want) {
			t.Errorf("%s woke the lanes %v, want %v", c.name, got, c.want)
		}
	}
}

func TestCommitWakesEachOutboxOnce(t *testing.T) {
	events := migrated(t, outbox.Config{})
	jobs, err := outbox.New(events.DB(), events.Dialect(), outbox.Config{Prefix: "jobs", Lanes: 1})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := jobs.Migrate(t.Context()); err != nil {
		t.Fatal(err)
	}
	var got []string
	defer events.OnWakeLanes(func(lanes []int) { got = append(got, fmt.Sprint("events", lanes)) })()
	defer jobs.OnWakeLanes(func(lanes []int) { got = append(got, fmt.Sprint("jobs", lanes)) })()
	err = events.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		_, first := jobs.Enqueue(ctx, tx, outbox.Message{Topic: "t", Type: "t"})
		_, second := jobs.Enqueue(ctx, tx, outbox.Message{Topic: "t", Type: "t"})
		return errors.Join(first, second)
	})
	if want := "[events[] jobs[0 0]]"; err != nil || fmt.Sprint(got) != want {
		t.Errorf("got the wake-ups %v (%v), want %s", got, err, want)
	}
}
