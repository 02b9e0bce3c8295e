package outbox_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
)

// steps returns messages with names such as "a1", whose first letter is the key. A name is also the payload, and gives the id.
func steps(kind, names string) (list []outbox.Message) {
	for name := range strings.FieldsSeq(names) {
		list = append(list, outbox.Message{ID: stepID(name), Topic: "t", Type: kind, Key: name[:1], Payload: fmt.Appendf(nil, "%q", name)})
	}
	return list
}

func stepID(name string) uuid.UUID { return uuid.NewSHA1(uuid.Nil, []byte(name)) }

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func commitAll(t *testing.T, o *outbox.Outbox, messages []outbox.Message) {
	t.Helper()
	succeed(t, o.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := o.Enqueue(ctx, tx, messages...)
		return err
	}))
}

// publishSteps runs a relay, and returns the names of what it has published.
func publishSteps(t *testing.T, o *outbox.Outbox) string {
	t.Helper()
	var broker outboxtest.Publisher
	r, err := relay.New(o, &broker, relay.Config{UntilEmpty: true, Observer: relay.ObserverFunc(func(relay.Event) {})})
	succeed(t, err)
	succeed(t, r.Run(t.Context()))
	var names []string
	for _, m := range broker.Messages() {
		names = append(names, strings.Trim(string(m.Payload), `"`))
	}
	return strings.Join(names, " ")
}

// afterAnOutage returns an outbox in which a1, b1 and c1 have expired or were discarded. a2 is published, and b2 waits.
func afterAnOutage(t *testing.T, state string) *outbox.Outbox {
	t.Helper()
	o, first := outboxtest.New(t, outbox.Config{Lanes: 1}), steps("step", "a1 b1 c1")
	for i := 0; i < len(first) && state == outbox.Expired; i++ {
		first[i].Deadline = time.Now().Add(-time.Hour)
	}
	commitAll(t, o, first)
	if state == outbox.Discarded {
		_, err := o.Discard(t.Context(), outbox.Filter{States: []string{outbox.Ready}}, 0)
		succeed(t, err)
	}
	commitAll(t, o, steps("step", "a2"))
	if got := publishSteps(t, o); got != "a2" {
		t.Fatalf("published %q at first, want a2", got)
	}
	commitAll(t, o, steps("step", "b2"))
	return o
}

func TestReplayLeavesOutKeysThatHaveGoneOn(t *testing.T) {
	ids := func(names ...string) (f outbox.Filter) {
		for _, name := range names {
			f.IDs = append(f.IDs, stepID(name))
		}
		return f
	}
	for _, state := range []string{outbox.Expired, outbox.Discarded} {
		all := outbox.Filter{States: []string{state}}
		for name, c := range map[string]struct {
			filter outbox.Filter
			opts   outbox.ReplayOptions
			want   string
			note   string
		}{
			"in place":            {all, outbox.ReplayOptions{}, "b1 c1 b2", "leaves out 1 message for that reason: --reorder"},
			"by id":               {ids("a1", "b1"), outbox.ReplayOptions{}, "b1 b2", "leaves out 1 message for"},
			"with a limit":        {all, outbox.ReplayOptions{Limit: 1}, "b1 b2", "leaves out 1 message for"},
			"reordered":           {all, outbox.ReplayOptions{Reorder: true}, "a1 b1 c1 b2", "gone on in 1 key"},
			"with published ones": {ids("a1", "a2", "b1", "c1"), outbox.ReplayOptions{}, "b2 c1 a2", "leaves out 2 messages for"},
		} {
			t.Run(state+" "+name, func(t *testing.T) {
				o := afterAnOutage(t, state)
				s, err := o.SelectReplay(t.Context(), c.filter, c.opts)
				succeed(t, err)
				defer s.Close()
				if notes := strings.Join(s.Notes(), "\n"); !strings.Contains(notes, c.note) {
					t.Errorf("the notes lack %q:\n%s", c.note, notes)
				}
				n, err := o.ReplayWith(t.Context(), c.filter, c.opts)
				succeed(t, err)
				if got := publishSteps(t, o); n != s.Len() || inKeys(got) != inKeys(c.want) {
					t.Errorf("replayed %d of %d selected, and published %q, want %q", n, s.Len(), got, c.want)
				}
			})
		}
	}
}

// inKeys keeps only the order within each key.
func inKeys(names string) string {
	keys := make(map[byte][]string)
	for name := range strings.FieldsSeq(names) {
		keys[name[0]] = append(keys[name[0]], name)
	}
	return fmt.Sprint(keys)
}

func TestReplayChecksItsKeysAgain(t *testing.T) {
	o := afterAnOutage(t, outbox.Expired)
	s, err := o.SelectReplay(t.Context(), outbox.Filter{States: []string{outbox.Expired}}, outbox.ReplayOptions{})
	succeed(t, err)
	defer s.Close()
	publishSteps(t, o)
	_, err = operatorOf(t, o).Apply(t.Context(), s)
	succeed(t, err)
	if got := publishSteps(t, o); s.Len() != 2 || got != "c1" {
		t.Errorf("selected %d messages, and published %q, want 2 and c1", s.Len(), got)
	}
}

func TestReplayOfIgnoredMessagesKeepsTheOrder(t *testing.T) {
	for name, c := range map[string]struct {
		filter outbox.Filter
		opts   outbox.ReplayOptions
		want   string
	}{
		"all":          {outbox.Filter{All: true}, outbox.ReplayOptions{}, "a3 b1 b2 c2"},
		"by type":      {outbox.Filter{Type: "viewed"}, outbox.ReplayOptions{}, "a3 b1 b2 c2"},
		"with a limit": {outbox.Filter{Key: "b"}, outbox.ReplayOptions{Limit: 1}, "b1 c2"},
		"reordered":    {outbox.Filter{All: true}, outbox.ReplayOptions{Reorder: true}, "a1 a3 b1 b2 c2 c1"},
	} {
		t.Run(name, func(t *testing.T) {
			box := outboxtest.New(t, outbox.Config{})
			var got []string
			release := func(handled ...string) *consumer.Consumer {
				billing := outboxtest.NewConsumer(t, box, consumer.Config{Name: "billing", SkipUnknown: true, Concurrency: 1})
				for _, kind := range handled {
					consumer.Handle(billing, outbox.Event[string]{Type: kind}, func(_ context.Context, _ *sql.Tx, name string) error {
						got = append(got, name)
						return nil
					})
				}
				return billing
			}
			old := release("paid")
			for _, some := range [][]outbox.Message{steps("viewed", "a1 b1 b2 c1"), steps("paid", "a2"), steps("viewed", "a3")} {
				succeed(t, outboxtest.Deliver(t.Context(), old, some...))
			}
			commitAll(t, old.Outbox(), steps("paid", "c2"))
			_, err := old.Outbox().ReplayWith(t.Context(), c.filter, c.opts)
			succeed(t, err)
			got = nil
			succeed(t, outboxtest.Deliver(t.Context(), release("paid", "viewed")))
			if got := strings.Join(got, " "); inKeys(got) != inKeys(c.want) {
				t.Errorf("handled %q, want %q", got, c.want)
			}
		})
	}
}

func TestReplayWithNewIDsListsTheTypes(t *testing.T) {
	o := outboxtest.New(t, outbox.Config{})
	commitAll(t, o, append(steps("placed", "a1 b1"), steps("amended\x1b", "a2")...))
	publishSteps(t, o)
	commitAll(t, o, steps("paid", "b2 c1"))
	s, err := o.SelectReplay(t.Context(), outbox.Filter{All: true}, outbox.ReplayOptions{NewIDs: true})
	succeed(t, err)
	defer s.Close()
	if notes, want := strings.Join(s.Notes(), "\n"), `: "amended\x1b" (1), "paid" (1), "placed" (2)`; !strings.Contains(notes, want) {
		t.Errorf("the notes lack %s:\n%s", want, notes)
	}
}
