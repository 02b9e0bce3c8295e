package receive_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/cmdtest"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// fixture is a running receiver whose source the test drives.
type fixture struct {
	t        *testing.T
	o        *outbox.Outbox
	r        *receive.Receiver
	log      *cmdtest.Buffer
	stop     func()
	calls    chan func(context.Context, receive.Sink) error
	sessions atomic.Int32
}

func start(t *testing.T, cfg receive.Config) *fixture {
	t.Helper()
	return startOn(t, outboxtest.New(t, outbox.Config{Revisions: true}), cfg)
}

func startOn(t *testing.T, o *outbox.Outbox, cfg receive.Config) *fixture {
	t.Helper()
	log := new(cmdtest.Buffer)
	cfg.Logger = slog.New(slog.NewTextHandler(io.MultiWriter(t.Output(), log), nil))
	r, err := receive.New(o, cfg)
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{t: t, o: o, r: r, log: log, calls: make(chan func(context.Context, receive.Sink) error)}
	t.Cleanup(func() { f.must(r.Close()) }) // Publish plans a report, which would outlive the test
	ctx, cancel := context.WithCancel(t.Context())
	var run sync.WaitGroup
	run.Go(func() {
		if err := r.Run(ctx, f); err != nil {
			t.Error(err)
		}
	})
	f.stop = func() { cancel(); run.Wait() }
	t.Cleanup(f.stop)
	return f
}

func (f *fixture) String() string { return "the test" }

func (f *fixture) Receive(ctx context.Context, sink receive.Sink) error {
	f.sessions.Add(1)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case call := <-f.calls:
			if err := call(ctx, sink); err != nil {
				return err
			}
		}
	}
}

// offer passes deliveries to the sink. The channel gets Store's result.
func (f *fixture) offer(deliveries ...receive.Delivery) <-chan error {
	result := make(chan error, 1)
	f.calls <- func(ctx context.Context, sink receive.Sink) error {
		err := sink.Store(ctx, deliveries)
		result <- err
		return err
	}
	return result
}

func (f *fixture) store(deliveries ...receive.Delivery) {
	f.t.Helper()
	f.must(<-f.offer(deliveries...))
}

func (f *fixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) exec(statement string) {
	f.t.Helper()
	_, err := f.o.DB().ExecContext(f.t.Context(), statement)
	f.must(err)
}

func (f *fixture) drain() []relay.Message {
	f.t.Helper()
	var broker outboxtest.Publisher
	f.must(outboxtest.Drain(f.t.Context(), f.o, &broker))
	return broker.Messages()
}

func (f *fixture) dead() []outbox.Parked {
	f.t.Helper()
	dead, err := f.o.Parked(f.t.Context(), outbox.Filter{All: true, States: []string{outbox.Dead}}, 0, 100)
	f.must(err)
	return dead
}

func (f *fixture) payload(id uuid.UUID) []byte {
	f.t.Helper()
	content, _, err := f.o.Content(f.t.Context(), id, true)
	f.must(err)
	return content.Payload
}

// wantSteps drains the outbox, and checks that it held the steps 1 to n, in order.
func (f *fixture) wantSteps(n int) {
	f.t.Helper()
	got := f.drain()
	for i, m := range got {
		if string(m.Payload) != fmt.Sprint(i+1) {
			f.t.Fatalf("got step %s in place %d", m.Payload, i+1)
		}
	}
	if len(got) != n {
		f.t.Errorf("got %d steps, want %d", len(got), n)
	}
}

func TestNewRefuses(t *testing.T) {
	o := outboxtest.New(t, outbox.Config{})
	for want, cfg := range map[string]receive.Config{
		"Config.Name": {Name: "\xff"}, "Config.Owner": {Owner: strings.Repeat("x", 129)}, "Config.MaxBacklog": {MaxBacklog: -1}, "Config.MaxPayload": {MaxPayload: 4},
	} {
		if _, err := receive.New(o, cfg); !errors.Is(err, outbox.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want ErrInvalid about %q", err, want)
		}
	}
}

func TestOverlappingBatchesAreStoredOnceInOrder(t *testing.T) {
	f := start(t, receive.Config{})
	var steps []receive.Delivery
	for n := range receive.Batch + 20 {
		steps = append(steps, step(t, "k", n+1))
	}
	f.store(steps[0], steps[1], steps[0])
	f.store(steps[1:]...)
	f.store()
	f.wantSteps(len(steps))
	f.store(steps[:2]...) // they are done by now
	f.wantSteps(0)
	if s := f.r.State(); s.Stored != int64(len(steps)) || s.Duplicates != 4 {
		t.Errorf("got %+v, want %d stored and 4 duplicates", s, len(steps))
	}
}

func TestStoreWakesTheRelay(t *testing.T) {
	f, woken := start(t, receive.Config{}), false
	defer f.o.OnWake(func() { woken = true })()
	if f.store(step(t, "k", 1)); !woken {
		t.Error("no relay was woken")
	}
}

func TestSourceRestsWhileTheDatabaseRefuses(t *testing.T) {
	f := start(t, receive.Config{})
	f.store(step(t, "k", 1))
	f.exec("CREATE TRIGGER full BEFORE INSERT ON outbox BEGIN SELECT RAISE(ABORT, 'first refusal'); END")
	refused := step(t, "k", 2)
	if err := <-f.offer(refused); err == nil {
		t.Fatal("Store succeeded although the database refuses")
	}
	clear(refused.Body) // the source may use its buffer again
	f.exec("BEGIN; DROP TRIGGER full; CREATE TRIGGER full BEFORE INSERT ON outbox BEGIN SELECT RAISE(ABORT, 'second refusal'); END; COMMIT")
	await.True(t, "another try", func() bool { return strings.Contains(f.r.State().Failure, "second refusal") })
	if n := f.sessions.Load(); n != 1 {
		t.Errorf("the source was started %d times, want once while the database refuses", n)
	}
	f.exec("DROP TRIGGER full")
	f.store(step(t, "k", 2), step(t, "k", 3))
	f.wantSteps(3)
	if s := f.r.State(); s.Failure != "" {
		t.Errorf("the failure %q is still reported", s.Failure)
	}
}

func TestInsistOutlastsARefusal(t *testing.T) {
	f := start(t, receive.Config{})
	f.exec("CREATE TRIGGER full BEFORE INSERT ON outbox BEGIN SELECT RAISE(ABORT, 'refused'); END")
	sinks, result := make(chan receive.Sink, 1), make(chan error, 1)
	f.calls <- func(ctx context.Context, sink receive.Sink) error {
		sinks <- sink
		result <- sink.(receive.Insister).Insist(ctx, []receive.Delivery{step(t, "k", 1)})
		return nil
	}
	await.True(t, "the failure", func() bool { return strings.Contains(f.r.State().Failure, "refused") })
	sink := <-sinks
	f.must(sink.Store(t.Context(), nil))
	if sink.Waiting(1); f.r.State().Failure == "" {
		t.Error("another batch or the source's count has ended the failure")
	}
	f.exec("DROP TRIGGER full")
	f.must(<-result)
	f.wantSteps(1)
	if s := f.r.State(); s.Failure != "" || f.sessions.Load() != 1 {
		t.Errorf("got the failure %q and %d sessions, want none and one", s.Failure, f.sessions.Load())
	}
}

func TestNothingPassesARefusedBatch(t *testing.T) {
	f := start(t, receive.Config{})
	f.exec("CREATE TRIGGER full BEFORE INSERT ON outbox BEGIN SELECT RAISE(ABORT, 'refused'); END")
	f.calls <- func(ctx context.Context, sink receive.Sink) error {
		_ = sink.Store(ctx, []receive.Delivery{step(t, "k", 1)})
		_, err := f.o.DB().ExecContext(ctx, "DROP TRIGGER full")
		return errors.Join(err, sink.Store(ctx, []receive.Delivery{step(t, "k", 2)}), errors.New("the end"))
	}
	f.store(step(t, "k", 1), step(t, "k", 2))
	f.wantSteps(2)
}

func TestFullBacklogStopsTheSource(t *testing.T) {
	f := start(t, receive.Config{MaxBacklog: 2})
	f.store(step(t, "k", 1))
	f.store(step(t, "k", 2))
	third := f.offer(step(t, "k", 3))
	await.True(t, "a full backlog", func() bool { return f.r.State().Full || len(third) > 0 })
	if len(third) > 0 {
		t.Fatalf("Store returned %v at the limit, want it to wait", <-third)
	}
	// Parked messages do not count, so a dead key leaves room for others.
	var broker outboxtest.Publisher
	broker.FailNext(1, relay.Permanent(errors.New("poison")))
	f.must(outboxtest.Drain(t.Context(), f.o, &broker))
	f.must(<-third)
	f.store(step(t, "other", 1))
	if f.wantSteps(1); f.r.State().Full {
		t.Error("the backlog is still reported as full")
	}
}

func TestFailuresAndCountsAreReported(t *testing.T) {
	f := start(t, receive.Config{Name: "billing", Owner: "one"})
	f.store(step(t, "k", 1), step(t, "k", 1))
	f.calls <- func(context.Context, receive.Sink) error {
		return errors.New("no broker" + strings.Repeat("<", 500))
	}
	await.True(t, "the source's next start", func() bool { return f.sessions.Load() == 2 })
	f.stop()
	list, err := f.o.Receivers(t.Context())
	if f.must(err); len(list) != 1 || !strings.HasPrefix(list[0].Failure, "no broker") {
		t.Fatalf("got %+v, want one receiver with its failure", list)
	}
	list[0].Seen, list[0].Failure, list[0].Since = 0, "", time.Time{}
	if want := (outbox.ReceiverState{Owner: "one", Consumer: "billing", Source: "the test", Stored: 1, Duplicates: 1, Waiting: -1, Gate: "closed"}); list[0] != want {
		t.Errorf("got %+v, want %+v", list[0], want)
	}
}

func TestWarningOutlastsStores(t *testing.T) {
	f := start(t, receive.Config{})
	for n, warning := range []error{errors.New("one topic is missing"), nil} {
		f.calls <- func(_ context.Context, sink receive.Sink) error { sink.Warn(warning); return nil }
		f.store(step(t, "k", n))
		if got := f.r.State().Failure; (got != "") != (warning != nil) {
			t.Errorf("after Warn(%v), the failure is %q", warning, got)
		}
	}
}

func TestReadOnlySessionsAreReplaced(t *testing.T) {
	o := outboxtest.New(t, outbox.Config{})
	o.DB().SetMaxOpenConns(1)
	f := startOn(t, o, receive.Config{})
	f.store(step(t, "k", 1))
	f.exec("PRAGMA query_only = 1")
	if err := <-f.offer(step(t, "k", 2)); err == nil {
		t.Fatal("Store succeeded in a read-only session")
	}
	f.store(step(t, "k", 2))
	f.wantSteps(2)
}

func TestSourceThatKeepsFailingDoesNotFlap(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := start(t, receive.Config{})
		for n := range 10 {
			f.calls <- func(_ context.Context, sink receive.Sink) error {
				if sink.Waiting(1); n > 0 && f.r.State().Failure == "" {
					t.Errorf("start %d has ended the failure", n)
				}
				return errors.New("may not acknowledge")
			}
		}
		time.Sleep(time.Minute) // in virtual time
		if f.store(step(t, "k", 1)); f.r.State().Failure != "" {
			t.Error("the failure has outlasted a minute of work")
		}
	})
}

func TestPublish(t *testing.T) {
	f := &fixture{t: t, o: outboxtest.New(t, outbox.Config{})}
	r, err := receive.New(f.o, receive.Config{MaxBacklog: 2})
	f.must(err)
	var sent []relay.Message
	for n := range 3 {
		sent = append(sent, relay.Message{Message: outbox.Message{ID: uuid.New(), Topic: "t", Key: "k", Type: "t", Payload: fmt.Append(nil, n+1)}})
	}
	f.must(errors.Join(r.Publish(t.Context(), sent[:2])...))
	if errs := r.Publish(t.Context(), sent[1:]); len(errs) != 2 || !relay.IsBackpressure(errs[1]) {
		t.Errorf("at the limit: got %v, want backpressure for both", errs)
	}
	f.wantSteps(2)
	f.exec("ALTER TABLE outbox_inbox RENAME TO gone")
	if errs := r.Publish(t.Context(), sent[2:]); len(errs) != 1 || !relay.IsUnavailable(errs[0]) {
		t.Errorf("without a table: got %v, want it unavailable", errs)
	}
	f.exec("ALTER TABLE gone RENAME TO outbox_inbox")
	f.must(r.Close())
	if list, err := f.o.Receivers(t.Context()); len(list) != 1 || list[0].Stored != 2 || list[0].Failure == "" {
		t.Errorf("got %+v, %v, want a report of two messages and a failure", list, err)
	}
}

func TestFailingCountStopsNothing(t *testing.T) {
	f := start(t, receive.Config{MaxBacklog: 2})
	f.store(step(t, "k", 1))
	f.exec("ALTER TABLE outbox_parked RENAME TO away")
	f.store(step(t, "k", 2))
	f.store(step(t, "k", 3))
	if n := strings.Count(f.log.String(), "cannot count its backlog"); n != 1 {
		t.Errorf("got %d warnings, want 1", n)
	}
	f.exec("ALTER TABLE away RENAME TO outbox_parked")
	publish := func() []error {
		return f.r.Publish(t.Context(), []relay.Message{{Message: outbox.Message{ID: uuid.New(), Topic: "orders", Type: "placed"}}})
	}
	await.True(t, "the limit to hold again", func() bool { return relay.IsBackpressure(errors.Join(publish()...)) })
	f.exec("ALTER TABLE outbox_parked RENAME TO away")
	if publish() == nil {
		t.Error("a backlog that was full took a message without a count")
	}
}
