package consumer_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/handling"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
)

func created(topic string) outbox.Event[string] {
	return outbox.Event[string]{Topic: topic, Type: "created"}
}

// creation returns a message whose value is its key.
func creation(topic, key string) outbox.Message {
	m, _ := created(topic).Message(key, key)
	m.ID = uuid.New()
	return m
}

// A sorter is a consumer whose handlers note their topic with each value.
type sorter struct {
	*fixture
	mu    sync.Mutex
	calls []string
	log   strings.Builder
}

// kinds has each way to add a handler.
var kinds = map[string]func(*sorter, string){
	"Handle": func(s *sorter, topic string) {
		consumer.Handle(s.Consumer, created(topic), func(_ context.Context, _ *sql.Tx, v string) error { return s.note(topic, v) })
	},
	"ShareTx": func(s *sorter, topic string) {
		consumer.Handle(s.Consumer, created(topic), func(_ context.Context, _ *sql.Tx, v string) error { return s.note(topic, v) })
		s.Configure("created", consumer.Settings{ShareTx: true})
	},
	"HandleBatch": func(s *sorter, topic string) {
		consumer.HandleBatch(s.Consumer, created(topic), func(_ context.Context, _ *sql.Tx, v []string) error { return s.note(topic, v...) })
	},
	"HandleWithoutTx": func(s *sorter, topic string) {
		consumer.HandleWithoutTx(s.Consumer, created(topic), func(_ context.Context, v string) error { return s.note(topic, v) })
	},
}

func newSorter(t *testing.T, cfg consumer.Config, add func(*sorter, string), topics ...string) *sorter {
	t.Helper()
	s := &sorter{fixture: &fixture{t: t}}
	cfg.Name, cfg.Logger = "billing", slog.New(slog.NewTextHandler(&s.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	var err error
	s.Consumer, err = consumer.New(outboxtest.New(t, outbox.Config{Lanes: 1}), cfg)
	s.must(err)
	for _, topic := range topics {
		add(s, topic)
	}
	return s
}

func (s *sorter) note(topic string, values ...string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range values {
		s.calls = append(s.calls, topic+":"+v)
	}
	return nil
}

func (s *sorter) got() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(slices.Sorted(slices.Values(s.calls)), " ")
}

func (s *sorter) wantCalls(want string) {
	s.t.Helper()
	if got := s.got(); got != want {
		s.t.Errorf("the handlers got %q, want %q", got, want)
	}
}

// enqueue stores messages as the service itself does, or as a receiver did that marked none.
func (s *sorter) enqueue(messages ...outbox.Message) {
	s.t.Helper()
	s.must(s.Outbox().InTx(s.t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := s.Outbox().Enqueue(ctx, tx, messages...)
		return err
	}))
}

const otherTopic = `no handler has the type "created" in the topic "customers"`

func TestHandlersGetOnlyTheirTopic(t *testing.T) {
	for name, c := range map[string]struct {
		topics  []string
		ignored string
		cfg     consumer.Config
		dead    string
		want    string
	}{
		"one topic":          {topics: []string{"orders"}, dead: otherTopic, want: "orders:o1 orders:o2"},
		"SkipUnknown":        {topics: []string{"orders"}, cfg: consumer.Config{SkipUnknown: true}, dead: otherTopic, want: "orders:o1 orders:o2"},
		"two topics":         {topics: []string{"orders", "customers"}, want: "customers:c orders:o1 orders:o2"},
		"no topic":           {topics: []string{""}, want: ":c :o1 :o2"},
		"one topic and all":  {topics: []string{"orders", ""}, want: ":c :o1 :o2 orders:o1 orders:o2"},
		"one is ignored":     {topics: []string{"orders"}, ignored: "customers", want: "orders:o1 orders:o2"},
		"all but one":        {topics: []string{""}, ignored: "customers", want: ":o1 :o2"},
		"a third is ignored": {topics: []string{"orders"}, ignored: "carts", dead: otherTopic, want: "orders:o1 orders:o2"},
	} {
		for kind, add := range kinds {
			t.Run(name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				s := newSorter(t, c.cfg, add, c.topics...)
				s.Ignore("created") // a handler overrides that
				if c.ignored != "" {
					s.IgnoreIn(c.ignored, "created")
				}
				s.deliver(c.dead, creation("orders", "o1"), creation("customers", "c"), creation("orders", "o2"))
				s.wantCalls(c.want)
			})
		}
	}
}

// The message costs no attempt and delays no other, until a deploy follows the reason's advice.
func TestOtherTopicWaitsForADeploy(t *testing.T) {
	for kind, add := range kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			s := newSorter(t, consumer.Config{SkipUnknown: true}, add, "orders")
			s.receive(creation("orders", "o1"), creation("customers", "c"), creation("orders", "o2"))
			ctx, stop := context.WithCancel(t.Context())
			stopped := make(chan error)
			go func() { stopped <- s.Run(ctx) }()
			await.True(t, "the orders", func() bool { return s.got() == "orders:o1 orders:o2" })
			await.True(t, "the reason", func() bool {
				found, err := s.Outbox().Parked(t.Context(), outbox.Filter{All: true, States: []string{outbox.Retry}}, 0, 10)
				return err == nil && len(found) == 1 && found[0].Attempts == 0 &&
					strings.Contains(found[0].Reason, otherTopic) && strings.Contains(found[0].Reason, "an event without a Topic")
			})
			stop()
			s.must(<-stopped)
			if log := s.log.String(); !strings.Contains(log, "waits for a deploy") || !strings.Contains(log, "IgnoreIn") {
				t.Errorf("the log lacks the cause or the remedy:\n%s", log)
			}

			next := &sorter{fixture: &fixture{t: t}}
			var err error
			next.Consumer, err = consumer.New(s.Outbox(), consumer.Config{Name: "billing"})
			s.must(err)
			add(next, "")
			next.run()
			await.True(t, "the customer", func() bool { return next.got() == ":c" })
		})
	}
}

func TestOtherTopicIsDeadAfterTheWait(t *testing.T) {
	for _, wait := range []time.Duration{consumer.NoWait, time.Millisecond} {
		s := newSorter(t, consumer.Config{SkipUnknown: true, UnknownWait: wait}, kinds["Handle"], "orders")
		s.receive(creation("customers", "c"))
		s.run()
		if m := s.awaitParked(outbox.Dead); !strings.Contains(m.Reason, otherTopic) {
			t.Errorf("got the reason %q, want %q", m.Reason, otherTopic)
		}
	}
}

func TestMessagesFromNoOutboxNeedNoTopic(t *testing.T) {
	job := creation("jobs", "job")
	job.Headers = map[string]string{"originroute": "customers"} // copied from the message that caused the job
	s := newSorter(t, consumer.Config{}, kinds["Handle"], "orders")
	s.enqueue(creation("billing-queue", "plain"), job)
	s.deliver("")
	s.wantCalls("orders:job orders:plain")

	// With two topics, a guess could be wrong.
	s = newSorter(t, consumer.Config{}, kinds["Handle"], "orders", "customers")
	s.enqueue(creation("orders", "o"), creation("customers", "c"), creation("billing-queue", "plain"))
	s.deliver(`in the topic "billing-queue"`)
	s.wantCalls("customers:c orders:o")
}

func TestEventMayNameTheTopicWithItsPrefix(t *testing.T) {
	for _, topic := range []string{"new orders", "eu.new orders"} {
		s := newSorter(t, consumer.Config{}, kinds["Handle"], topic)
		s.must(errors.Join(s.Receiver().Publish(t.Context(), []relay.Message{{Message: creation("new orders", "o"), Prefix: "eu."}})...))
		s.deliver("")
		s.wantCalls(topic + ":o")
	}
}

func TestBatchOfSeveralTopicsKeepsEachKeysOrder(t *testing.T) {
	dice := level.Rand(t)
	topics := []string{"orders", "customers", "carts"}
	s := newSorter(t, consumer.Config{}, kinds["HandleBatch"], topics...)
	var batch []relay.Message
	want := map[string][]string{}
	for i := range 100 {
		topic, key := topics[dice.IntN(len(topics))], fmt.Sprint(dice.IntN(20))
		m := creation(topic, fmt.Sprint(key, "/", i))
		want[key] = append(want[key], topic+":"+m.Key)
		m.Key = key
		batch = append(batch, relay.Message{Message: m})
	}
	s.must(errors.Join(s.Publish(handling.WithCall(t.Context(), handling.Call{Batch: true}), batch)...))
	for key, want := range want {
		got := slices.DeleteFunc(slices.Clone(s.calls), func(call string) bool { return !strings.Contains(call, ":"+key+"/") })
		if !slices.Equal(got, want) {
			t.Errorf("key %s: got %v, want %v", key, got, want)
		}
	}
}

// The revision of an ignored message counts, so its successor need not wait.
func TestIgnoredTopicWithRevisions(t *testing.T) {
	s := newSorter(t, consumer.Config{Revisions: true}, kinds["Handle"], "orders")
	s.IgnoreIn("customers", "created")
	first, second := creation("customers", "k"), creation("orders", "k")
	first.Revision, second.Revision = 1, 2
	s.deliver("", first, second)
	s.wantCalls("orders:k")
}
