package consumer_test

import (
	"context"
	"database/sql"
	"log/slog"
	"strings"
	"testing"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// wantAdvice checks that err names the remedy, and none that the caller of Open cannot follow.
func wantAdvice(t *testing.T, err error, remedy string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), remedy) {
		t.Fatalf("got %v, want the remedy %q", err, remedy)
	}
	for _, wrong := range []string{"--prefix", "Config.Prefix", "another prefix", "outbox migrate"} {
		if strings.Contains(err.Error(), wrong) {
			t.Errorf("the error suggests %q, which does not help: %v", wrong, err)
		}
	}
}

func TestRemediesOfOpenWork(t *testing.T) {
	type config = consumer.Config
	rename := func(c *config) { c.Name = "billing" }
	for name, c := range map[string]struct {
		cfg    config
		remedy string
		follow func(*config)
	}{
		"a table has the name":       {config{Name: "orders"}, "choose another Config.Name", rename},
		"a table has a derived name": {config{Name: "tasks"}, "choose another Config.Name", rename},
		"a producer has the name":    {config{Name: "outbox"}, "name the consumer after its service", rename},
		"the engine has the name":    {config{Name: "sqlite_x"}, "Config.Name is the tables' prefix", rename},
		"other lanes": {
			config{Name: "three", Outbox: &outbox.Config{Lanes: 5}},
			"Config.Outbox.Lanes is set to 5: set it to 3",
			func(c *config) { c.Outbox.Lanes = 3 },
		},
		"a prefix": {
			config{Name: "a", Outbox: &outbox.Config{Prefix: "b"}},
			"leave it empty",
			func(c *config) { c.Outbox.Prefix = "" },
		},
		"an outbox's setting": {
			config{Name: "a", Outbox: &outbox.Config{Notify: true}},
			"Config.Outbox.Notify is set",
			func(c *config) { c.Outbox.Notify = false },
		},
		"a relay's setting": {
			config{Name: "a", Relay: relay.Config{Tenant: "Config.X"}},
			`Config.Relay.Tenant must be "topic", or "header:" and a header's name, as in "header:tenant"; got "Config.X"`,
			func(c *config) { c.Relay.Tenant = "topic" },
		},
		"a setting that the receiver inherits": {
			config{Name: "a", Relay: relay.Config{Owner: strings.Repeat("x", 999)}},
			"Config.Relay.Owner must",
			func(c *config) { c.Relay.Owner = "x" },
		},
		"a receiver's setting": {
			config{Name: "a", Receive: receive.Config{MaxBacklog: -1}},
			"Config.Receive.MaxBacklog must be positive",
			func(c *config) { c.Receive.MaxBacklog = 1 },
		},
	} {
		t.Run(name, func(t *testing.T) {
			box := outboxtest.New(t, outbox.Config{Prefix: "three", Lanes: 3})
			if _, err := box.DB().ExecContext(t.Context(), "CREATE TABLE orders (id INTEGER); CREATE TABLE tasks_done (id INTEGER)"); err != nil {
				t.Fatal(err)
			}
			_, err := consumer.Open(t.Context(), box.DB(), box.Dialect(), c.cfg)
			wantAdvice(t, err, c.remedy)
			c.follow(&c.cfg)
			if _, err := consumer.Open(t.Context(), box.DB(), box.Dialect(), c.cfg); err != nil {
				t.Errorf("after following the advice: %v", err)
			}
		})
	}
}

// The receiver inherits the name, but its own setting is not at fault.
func TestNewBlamesTheName(t *testing.T) {
	_, err := consumer.New(outboxtest.New(t, outbox.Config{}), consumer.Config{Name: "a\xff"})
	wantAdvice(t, err, "Config.Name must be text")
}

// A silentSource has no messages, and reports that a receiver has begun to read it.
type silentSource struct{ begun func() }

func (silentSource) String() string { return "silence" }

func (s silentSource) Receive(ctx context.Context, _ receive.Sink) error {
	s.begun()
	<-ctx.Done()
	return ctx.Err()
}

func TestConsumerOnAProducersPrefixIsToldToChangeItsName(t *testing.T) {
	box := outboxtest.New(t, outbox.Config{Prefix: "orders"})
	if err := box.InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := box.Enqueue(ctx, tx, outbox.Message{Topic: "orders", Type: "outgoing"})
		return err
	}); err != nil {
		t.Fatal(err)
	}
	open := func(name string, source receive.Source) *consumer.Consumer {
		c, err := consumer.Open(t.Context(), box.DB(), box.Dialect(), consumer.Config{Name: name, Source: source, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		consumer.Handle(c, stepped, nothing)
		return c
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	source := silentSource{stop}
	const remedy = "give the consumer another Config.Name"
	wantAdvice(t, open("orders", source).Run(ctx), remedy)

	_ = outboxtest.Deliver(ctx, open("orders", source)) // its error is the dead letter
	dead, err := box.Parked(ctx, outbox.Filter{}, 0, 10)
	if err != nil || len(dead) != 1 || !strings.Contains(dead[0].Reason, remedy) {
		t.Errorf("got %+v and %v, want a dead letter with the remedy %q", dead, err, remedy)
	}
	if err := open("billing", source).Run(ctx); err != nil {
		t.Errorf("after following the advice: %v", err)
	}
}

// examples/invoices follows this advice.
func TestMixedHandlersPanicWithTheRemedy(t *testing.T) {
	c := newFixture(t, consumer.Config{}).Consumer
	wantPanic(t, "with a key of its own, and handle the job with HandleWithoutTx; see docs/consume/setups.md#", func() {
		consumer.HandleWithoutTx(c, stepped, func(context.Context, int64) error { return nil })
	})
}
