package receive_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// count wraps a source as the manual does.
func count(source receive.Source) (receive.Source, *atomic.Int64) {
	var received atomic.Int64
	counted := receive.Wrap(source, func(ctx context.Context, deliveries []receive.Delivery, next func(context.Context, []receive.Delivery) error) error {
		received.Add(int64(len(deliveries)))
		return next(ctx, deliveries)
	})
	return counted, &received
}

// decorator is a user's own wrapper, which counts its calls.
type decorator struct {
	receive.Source
	calls int
}

func (d *decorator) Unwrap() receive.Source { return d.Source }

func (d *decorator) Receive(ctx context.Context, sink receive.Sink) error {
	d.calls++
	return d.Source.Receive(ctx, sink)
}

// scripted is another module's source, with both optional interfaces.
type scripted struct {
	settings passthrough.Settings
	run      func(context.Context, receive.Sink, passthrough.Settings) error
}

func (scripted) String() string { return "a script" }

func (s scripted) StartingAt(t time.Time) receive.Source {
	s.settings.Start = t
	return s
}

func (s scripted) AllowUnordered() receive.Source {
	s.settings.Unordered = true
	return s
}

func (s scripted) Receive(ctx context.Context, sink receive.Sink) error {
	return s.run(ctx, sink, s.settings)
}

// builtIn takes its settings from the context.
type builtIn struct {
	passthrough.Applies
	scripted
}

func (s builtIn) Receive(ctx context.Context, sink receive.Sink) error {
	return s.run(ctx, sink, passthrough.SettingsOf(ctx))
}

func TestSettingsReachAWrappedSource(t *testing.T) {
	for _, decorated := range []bool{false, true} {
		ctx, stop := context.WithCancel(t.Context())
		var got passthrough.Settings
		inner := scripted{run: func(ctx context.Context, sink receive.Sink, s passthrough.Settings) error {
			defer stop()
			got = s
			return sink.Store(ctx, []receive.Delivery{step(t, "k", 1)})
		}}
		own := &decorator{Source: builtIn{scripted: inner}}
		source, received := count(inner)
		if decorated {
			source, received = count(own)
		}

		want := passthrough.Settings{Start: time.Unix(1e9, 0), Unordered: true}
		unordered, ok := receive.As[receive.Unordered](source)
		if !ok {
			t.Fatal("As finds no Unordered")
		}
		r, err := receive.New(outboxtest.New(t, outbox.Config{}), receive.Config{Start: want.Start})
		if err == nil {
			err = r.Run(ctx, unordered.AllowUnordered())
		}
		stop()
		if err != nil || got != want {
			t.Errorf("decorated %v: got %+v, %v, want %+v", decorated, got, err, want)
		}
		if received.Load() != 1 || decorated && own.calls != 1 {
			t.Errorf("decorated %v: a wrapper was dropped", decorated)
		}
	}
}

func TestStartThatCannotReachItsSourceIsRefused(t *testing.T) {
	r, err := receive.New(outboxtest.New(t, outbox.Config{}), receive.Config{Start: time.Now()})
	if err == nil {
		err = r.Run(t.Context(), &decorator{Source: scripted{}})
	}
	if !errors.Is(err, outbox.ErrInvalid) || !strings.Contains(err.Error(), "receive.Wrap") {
		t.Errorf("got %v, want a refusal that names Wrap", err)
	}
}

const hiddenSink = "a wrapper hides the receiver"

func TestWrapKeepsTheSinksInterfaces(t *testing.T) {
	f := start(t, receive.Config{})
	source, received := count(scripted{run: func(ctx context.Context, sink receive.Sink, _ passthrough.Settings) error {
		passthrough.CheckSink(ctx, sink)
		insister, ok := sink.(receive.Insister)
		if !ok {
			return errors.New("the sink is no Insister")
		}
		return errors.Join(
			insister.Insist(ctx, []receive.Delivery{step(t, "k", 1)}),
			receive.MemoryOf(sink).Lost(ctx, receive.Loss{ID: "1", Topic: "t", Reason: "trimmed"}),
		)
	}})
	f.must(f.call(source.Receive))
	await.True(t, "the loss to be listed", func() bool { return len(f.losses()) == 1 })
	if received.Load() != 1 || strings.Contains(f.log.String(), hiddenSink) {
		t.Errorf("the middleware got %d deliveries, want one, and no report of a wrapper", received.Load())
	}
}

func TestHiddenMemoryIsReportedOnce(t *testing.T) {
	f := start(t, receive.Config{})
	for range 2 {
		f.must(f.call(func(ctx context.Context, sink receive.Sink) error {
			passthrough.CheckSink(ctx, struct{ receive.Sink }{sink})
			return nil
		}))
	}
	if n := strings.Count(f.log.String(), hiddenSink); n != 1 {
		t.Errorf("got %d reports, want 1", n)
	}
}

func TestStoreInsistsThroughAWrapper(t *testing.T) {
	f := start(t, receive.Config{})
	f.store(step(t, "k", 1))
	f.exec("CREATE TRIGGER refuse BEFORE INSERT ON outbox BEGIN SELECT RAISE(ABORT, 'disk is full'); END")
	result := make(chan error, 1)
	f.calls <- func(ctx context.Context, sink receive.Sink) error {
		err := sink.Store(passthrough.WithInsist(ctx), []receive.Delivery{step(t, "k", 2)})
		result <- err
		return err
	}
	await.True(t, "a failure", func() bool { return f.r.State().Failure != "" })
	f.exec("DROP TRIGGER refuse")
	f.must(<-result)
	f.wantSteps(2)
}

// through passes deliveries to the sink through middleware that fails at any batch with the body "bad".
func (f *fixture) through(failure error, deliveries ...receive.Delivery) error {
	source := scripted{run: func(ctx context.Context, sink receive.Sink, _ passthrough.Settings) error {
		return sink.Store(ctx, deliveries)
	}}
	return f.call(receive.Wrap(source, func(ctx context.Context, batch []receive.Delivery, next func(context.Context, []receive.Delivery) error) error {
		if slices.ContainsFunc(batch, func(d receive.Delivery) bool { return string(d.Body) == "bad" }) {
			return failure
		}
		return next(ctx, batch)
	}).Receive)
}

func TestMiddlewareRefusesOneMessage(t *testing.T) {
	cfg := receive.Config{IDHeader: "id"}
	f := start(t, cfg)
	plain := func(key, body string) receive.Delivery {
		return receive.Delivery{Key: key, Headers: pairs("id", body, "outbox-delivery", "{}"), Body: []byte(body)}
	}
	bad := plain("k", "bad")
	unreadable := receive.Delivery{ID: "1", Body: bad.Body}
	f.must(f.through(relay.Permanent(errors.New("unknown schema")), plain("k", "1"), bad, plain("k", "held"), unreadable, plain("other", "2")))
	if got := f.drain(); len(got) != 2 {
		t.Errorf("got %+v, want the messages 1 and 2", got)
	}
	f.must(f.call(func(ctx context.Context, sink receive.Sink) error {
		has, err := receive.MemoryOf(sink).Has(ctx, &bad)
		if !has {
			t.Error("a source would take the refused message for lost")
		}
		return err
	}))

	f = f.requeue(receive.Config{Plain: true})
	f.wantSteps(0)
	if dead := f.dead(); len(dead) != 2 || !strings.Contains(dead[0].Reason, "unknown schema") {
		t.Errorf("got the dead %+v, want two with the middleware's reason", dead)
	}
	f = f.restart(cfg)
	_, err := f.o.Discard(t.Context(), outbox.Filter{All: true, States: []string{outbox.Dead}}, 0)
	f.must(err)
	f.store(bad)
	if got := f.drain(); len(got) != 2 {
		t.Errorf("got %+v, want the held message and the one that was sent anew", got)
	}
}

func TestMiddlewareAsksForADelay(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := start(t, receive.Config{})
		outage := relay.RetryAfter(relay.Unavailable(errors.New("the registry is busy")), time.Minute)
		began := time.Now()
		if err := f.through(outage, receive.Delivery{Body: []byte("bad")}); !errors.Is(err, outage) {
			t.Fatalf("got %v, want the middleware's error", err)
		}
		f.store(step(t, "k", 1))
		if waited := time.Since(began); waited < time.Minute || f.r.State().Undecodable != 0 {
			t.Errorf("got %+v after %v, want nothing dead, and a delay of a minute", f.r.State(), waited)
		}
	})
}

func TestRefusedDuplicateHoldsNoKey(t *testing.T) {
	f := start(t, receive.Config{Plain: true})
	d := receive.Delivery{ID: "1", Key: "k", Body: []byte("bad")}
	f.store(d)
	f.must(f.through(relay.Permanent(errors.New("the signature has expired")), d))
	if got := f.drain(); len(got) != 1 || len(f.dead()) != 0 {
		t.Errorf("got %+v and the dead %+v, want only the first delivery", got, f.dead())
	}
}
