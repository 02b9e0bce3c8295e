package receive_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/receive"
)

// ask calls do with the receiver's memory, as a source would.
func (f *fixture) ask(do func(context.Context, receive.Memory) error) {
	f.t.Helper()
	result := make(chan error)
	f.calls <- func(ctx context.Context, sink receive.Sink) error {
		result <- do(ctx, receive.MemoryOf(sink))
		return nil
	}
	f.must(<-result)
}

func (f *fixture) past() (past receive.Past) {
	f.ask(func(_ context.Context, m receive.Memory) error { past = m.Past(); return nil })
	return past
}

// restart returns another instance, after this one has stopped.
func (f *fixture) restart(cfg receive.Config) *fixture {
	f.stop()
	return startOn(f.t, f.o, cfg)
}

func (f *fixture) losses() []statusreport.Loss {
	f.t.Helper()
	c, err := statusreport.ReadConsumer(f.t.Context(), f.o)
	f.must(err)
	return c.Losses
}

func TestLossStaysUntilItIsDiscarded(t *testing.T) {
	f := start(t, receive.Config{MaxBacklog: 1})
	f.store(step(t, "k", 1)) // the backlog is full
	trimmed := func(ctx context.Context, m receive.Memory) error {
		return m.Lost(ctx, receive.Loss{ID: "after 7", Topic: "orders", Messages: 80, Reason: "trimmed"})
	}
	f.ask(trimmed)
	f.ask(trimmed)
	if s := f.r.State(); s.Lost != 80 || s.Stored != 1 {
		t.Errorf("got %+v, want 80 lost and 1 stored", s)
	}
	f.wantSteps(1) // no relay delivers the notice
	f = f.restart(receive.Config{})
	await.True(t, "the new instance to count the loss", func() bool { return f.r.State().Losses == 1 })
	losses := f.losses()
	if len(losses) != 1 || losses[0].Messages != 80 || losses[0].Topic != "orders" || losses[0].Reason != "80 lost: trimmed" {
		t.Fatalf("got %+v, want the loss once", losses)
	}

	// A requeue by mistake does not end the alarm.
	only := outbox.Filter{Type: "outbox.lost", States: []string{outbox.Scheduled, outbox.Dead}}
	_, err := f.o.Requeue(t.Context(), only, 0)
	f.must(err)
	if f.wantSteps(0); len(f.losses()) != 1 {
		t.Errorf("got the losses %+v, want the notice", f.losses())
	}
	_, err = f.o.Discard(t.Context(), only, 0)
	f.must(err)
	if f.ask(trimmed); len(f.losses()) != 0 {
		t.Errorf("an acknowledged loss came back: %+v", f.losses())
	}
	await.True(t, "the count to end", func() bool { return f.r.State().Losses == 0 })
}

func TestRecurringLossHasOneOpenNotice(t *testing.T) {
	f := start(t, receive.Config{})
	for round := range 2 {
		for i := range 3 {
			f.ask(func(ctx context.Context, m receive.Memory) error {
				return m.Lost(ctx, receive.Loss{ID: fmt.Sprint(round, i), Topic: "orders", Recurs: true, Reason: "a policy"})
			})
		}
		n, err := f.o.Discard(t.Context(), outbox.Filter{Type: "outbox.lost", States: []string{outbox.Scheduled}}, 0)
		if n != 1 || err != nil {
			t.Errorf("round %d has %d notices (%v), want 1", round, n, err)
		}
	}
}

func TestManyLossesShareANotice(t *testing.T) {
	const n = 100
	f := start(t, receive.Config{})
	for i := range 2 * n { // each loss is reported twice
		f.ask(func(ctx context.Context, m receive.Memory) error {
			return m.Lost(ctx, receive.Loss{ID: fmt.Sprint(i % n), Topic: "orders", Messages: 2, Reason: "trimmed"})
		})
	}
	s, err := f.o.Stats(t.Context())
	if f.must(err); s.Scheduled < statusreport.MostLosses || s.Scheduled > n/2 || f.r.State().Lost != 2*n {
		t.Errorf("got %d notices and %d lost messages, want about 20 and %d", s.Scheduled, f.r.State().Lost, 2*n)
	}
}

func TestSharedNoticesKeepTheEarliestBeginning(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := start(t, receive.Config{})
		began, n := time.Now(), 0
		lose := func(hoursAgo time.Duration) {
			n++
			loss := receive.Loss{ID: fmt.Sprint(n), Topic: "orders", Since: began.Add(-hoursAgo * time.Hour)}
			f.ask(func(ctx context.Context, m receive.Memory) error { return m.Lost(ctx, loss) })
		}
		shared := func() (hoursAgo []int, ids []uuid.UUID) {
			notices, err := f.o.Parked(t.Context(), outbox.Filter{}, 0, 100)
			f.must(err)
			for _, notice := range notices[statusreport.MostLosses:] {
				hoursAgo, ids = append(hoursAgo, int(began.Sub(statusreport.LossOf(&notice).Since).Hours())), append(ids, notice.ID)
			}
			return hoursAgo, ids
		}
		for range statusreport.MostLosses {
			lose(1)
		}
		for _, hoursAgo := range []time.Duration{3, 2, 5, 4, 5, 3} {
			lose(hoursAgo)
		}
		got, ids := shared()
		if !slices.Equal(got, []int{3, 5}) {
			t.Fatalf("the shared notices begin %v hours ago, want 3 and 5", got)
		}

		_, err := f.o.Discard(t.Context(), outbox.Filter{IDs: ids}, 0)
		f.must(err)
		lose(4)
		if got, _ := shared(); !slices.Equal(got, []int{4}) {
			t.Errorf("after an acknowledgement, the shared notices begin %v hours ago, want 4", got)
		}
	})
}

func TestNoticeGivesTheSpanAndTheCommand(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := start(t, receive.Config{})
		f.join()
		time.Sleep(6 * time.Minute)
		f.noticeLoss(receive.Loss{Topic: "orders", OneTopic: true, Since: time.Now().Add(-3 * time.Minute)})
		want := []string{"from 2000-01-01T00:02:01Z to ", "outbox catch-up --from PRODUCER --topic orders --since 2000-01-01T00:02:01Z", "outbox verify ", "outbox discard "}
		f.wantLoss(want...)
		await.Text(t, f.log.String, want...)
	})
}

func TestNoticeAdmitsAnUnknownBeginning(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		f := start(t, receive.Config{})
		f.noticeLoss(receive.Loss{Topic: "queue"})
		time.Sleep(time.Second) // for the first report
		f.wantLoss("from 2000-01-01T00:00:00Z or earlier", "--topic TOPIC")
	})
}

func TestPastOutlastsRestarts(t *testing.T) {
	f := start(t, receive.Config{})
	first := f.past()
	if len(first.Identity) != 16 || first.Joined || first.Recent.IsZero() || !first.Resume.IsZero() {
		t.Fatalf("a new consumer has the past %+v", first)
	}
	waiting := func(n int64, warning error) {
		f.calls <- func(_ context.Context, sink receive.Sink) error { sink.Warn(warning); sink.Waiting(n); return nil }
	}
	waiting(3, nil)
	f.past() // follows the call of Waiting
	if f = f.restart(receive.Config{}); !f.past().Joined || f.past().JoinedAt.Before(first.Recent) {
		t.Error("a restart forgets that the consumer has joined")
	}
	if waiting(0, context.Canceled); !f.past().CaughtUp.IsZero() {
		t.Error("a source with a backlog or a missing topic counts as caught up")
	}
	waiting(2, nil)
	f.store(step(t, "k", 1))
	if waiting(1, nil); !f.past().CaughtUp.IsZero() {
		t.Error("a consumer that has taken one of two messages counts as caught up")
	}
	f.store(step(t, "k", 2))
	waiting(5, nil)
	busy := f.past().CaughtUp
	if waiting(0, nil); busy.IsZero() || !f.past().CaughtUp.After(busy) {
		t.Errorf("the consumer caught up at %v while it was busy, and at %v when it was idle", busy, f.past().CaughtUp)
	}
	caughtUp := f.past().CaughtUp
	f = f.restart(receive.Config{})
	got := f.past()
	if back := caughtUp.Sub(got.Resume); got.Identity != first.Identity || !got.Recent.Equal(first.Recent) || !got.CaughtUp.Equal(caughtUp) || back < 23*time.Hour || back > 25*time.Hour {
		t.Errorf("got %+v after a restart; want the first run %v, and to resume a day before %v", got, first.Recent, caughtUp)
	}

	// After a long absence, the inbox may remember nothing.
	f.stop()
	f.exec(`UPDATE outbox_receiver SET report = json_set(report, '$.since', '2020-01-01T00:00:00Z', '$.caught_up', '2021-01-01T00:01:00Z')`)
	f = f.restart(receive.Config{})
	if got, want := f.past(), time.Date(2021, 1, 1, 0, 0, 0, 0, time.UTC); !got.Resume.Equal(want) || !got.Recent.Equal(want) {
		t.Errorf("got %+v, want to resume at %v", got, want)
	}

	// Another source starts with its oldest message.
	f.stop()
	f.exec(`UPDATE outbox_receiver SET report = json_set(report, '$.source', 'another')`)
	if got := f.restart(receive.Config{}).past(); got.Joined || !got.Resume.IsZero() {
		t.Errorf("a new source has the past %+v", got)
	}
	if other := start(t, receive.Config{}).past(); other.Identity == first.Identity {
		t.Error("two outboxes have one identity")
	}
}

func TestHasWhatAnyInstanceStored(t *testing.T) {
	f := start(t, receive.Config{MaxPayload: 1024})
	plain, large := receive.Delivery{ID: "1", Topic: "t"}, receive.Delivery{ID: "2", Topic: "t", Attributes: foreign(), Body: []byte(strings.Repeat("x", 2000))}
	f.store(plain, large, step(t, "k", 1))
	f.restart(receive.Config{Plain: true}).ask(func(ctx context.Context, m receive.Memory) error {
		all := []receive.Delivery{plain, large, step(t, "k", 1), step(t, "k", 2), {ID: "3", Topic: "t"}}
		if has, err := m.HasEach(ctx, all); !slices.Equal(has, []bool{true, true, true, false, false}) || err != nil {
			t.Errorf("HasEach = %v, %v, want the first three", has, err)
		}
		for i, d := range all {
			if has, err := m.Has(ctx, &d); has != (i < 3) || err != nil {
				t.Errorf("Has(delivery %d) = %v, %v", i, has, err)
			}
		}
		return nil
	})
}

// A source asks before it reads, so a statement for each message would stall the consumer.
func TestHasEachTakesFewStatements(t *testing.T) {
	var reads atomic.Int64
	f := startHooked(t, func(s sqlhook.Statement) error {
		if strings.Contains(s.SQL, "outbox_inbox") {
			reads.Add(1)
		}
		return nil
	})
	var all []receive.Delivery
	for n := range 2 * dialect.MaxList {
		all = append(all, step(t, "k", n))
	}
	const stored = dialect.MaxList + 1
	f.store(all[:stored]...)
	f.ask(func(ctx context.Context, m receive.Memory) error {
		before := reads.Load()
		has, err := m.HasEach(ctx, all)
		if len(has) != len(all) || slices.Index(has, false) != stored || slices.Contains(has[stored:], true) {
			t.Errorf("HasEach = %v, want the first %d", has, stored)
		}
		if n := reads.Load() - before; n == 0 || n > 30 {
			t.Errorf("HasEach took %d statements for %d deliveries, want a few", n, len(all))
		}
		return err
	})
}

func TestInstancesCountsThoseThatRun(t *testing.T) {
	f := start(t, receive.Config{})
	other := startOn(t, f.o, receive.Config{})
	for want := 2; want > 0; want-- {
		await.True(t, "the count", func() (ok bool) {
			f.ask(func(ctx context.Context, m receive.Memory) error {
				n, err := m.Instances(ctx)
				ok = n == want && err == nil
				return nil
			})
			return ok
		})
		other.stop()
	}
}

func TestSteadyLagCatchesUp(t *testing.T) {
	f := start(t, receive.Config{})
	for n := range 4 {
		f.calls <- func(_ context.Context, sink receive.Sink) error { sink.Waiting(3); return nil }
		if got := !f.past().CaughtUp.IsZero(); got != (n == 3) {
			t.Errorf("after %d of 3 messages, caught up is %v", n, got)
		}
		f.store(step(t, "k", n))
	}
}
