package receive_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/inbox"
	"github.com/outbox-suite/outbox/internal/handling/hold"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/publish/cloudevents"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
	"github.com/outbox-suite/outbox/sqlite"
)

// An audit is a producer and a consumer. The consumer's handler fails for the keys in fails, and for copies if that has "copies".
type audit struct {
	*fixture
	p     *shipper
	c     *consumer.Consumer
	fails map[string]bool
	opts  receive.VerifyOptions
}

func verifyTest(t *testing.T, name string, test func(*audit)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		bubble.Test(t, func(t *testing.T) {
			a := &audit{fixture: start(t, receive.Config{}), p: newShipper(t), opts: receive.VerifyOptions{Since: time.Now()}}
			a.addHandlers(consumer.Config{})
			time.Sleep(time.Second)
			test(a)
		})
	})
}

func (a *audit) addHandlers(cfg consumer.Config) {
	cfg.Name, cfg.Logger = a.o.Tables().Prefix, slog.New(slog.DiscardHandler)
	var err error
	a.c, err = consumer.New(a.o, cfg)
	a.must(err)
	a.fails = make(map[string]bool)
	a.c.Ignore("noise")
	consumer.Handle(a.c, outbox.Event[int]{Type: "step"}, func(ctx context.Context, _ *sql.Tx, _ int) error {
		if m := consumer.Message(ctx); a.fails[m.Key] || a.fails["copies"] && m.Headers["replayof"] != "" {
			return consumer.Permanent(errors.New("no such account"))
		}
		return nil
	})
}

// handle runs the handlers, and lets them delete their receipts.
func (a *audit) handle() {
	a.t.Helper()
	a.must(outboxtest.Drain(a.t.Context(), a.o, a.c))
	time.Sleep(2 * time.Second)
}

// send publishes a message, and returns it as a broker would deliver it.
func (a *audit) send(m outbox.Message) receive.Delivery {
	a.t.Helper()
	m.Topic = "steps"
	if m.ID == uuid.Nil {
		m.ID = uuid.New()
	}
	a.p.add(m)
	a.p.drain()
	time.Sleep(time.Second)
	return event(a.t, m)
}

func (a *audit) count(waiting int64) {
	a.calls <- func(_ context.Context, sink receive.Sink) error { sink.Waiting(waiting); return nil }
}

// caughtUp lets the receiver report that the broker is empty.
func (a *audit) caughtUp() {
	time.Sleep(3 * time.Second)
	a.count(0)
	time.Sleep(6 * time.Second)
}

func (a *audit) discard(key string) {
	a.t.Helper()
	_, err := a.o.Discard(a.t.Context(), outbox.Filter{Key: key}, 0)
	a.must(err)
}

// want verifies, and checks the verdict, the counts against the list, the sorted list, and a part of each doubt.
func (a *audit) want(verdict receive.Verdict, handled int, unhandled string, doubts ...string) receive.VerifyResult {
	a.t.Helper()
	var list []string
	counts, opts := make(map[receive.State]int), a.opts
	opts.Unhandled = func(m receive.Unhandled) error {
		list = append(list, fmt.Sprintf("%s:%s", m.Key, m.State))
		counts[m.State]++
		return nil
	}
	v, err := receive.Verify(a.t.Context(), a.p.producer(), a.o, opts)
	a.must(err)
	slices.Sort(list)
	if got := strings.Join(list, " "); v.Verdict() != verdict || v.Handled != handled || got != unhandled || v.Published != handled+len(list) {
		a.t.Errorf("got %q, %v and [%s], want %q, %d handled and [%s]", v.Verdict(), v, got, verdict, handled, unhandled)
	}
	for state, n := range map[receive.State]int{
		receive.Ignored: v.Ignored, receive.Waiting: v.Waiting, receive.Dead: v.Dead, receive.Discarded: v.Discarded, receive.Missing: v.Missing, receive.Unknown: v.Unknown,
	} {
		if counts[state] != n {
			a.t.Errorf("%d are listed as %s, and %d counted", counts[state], state, n)
		}
	}
	if !slices.EqualFunc(v.Doubts, doubts, strings.Contains) || (len(v.Reasons()) == 0) != (verdict == receive.AllHandled) {
		a.t.Errorf("got the doubts %q and the reasons %q, want the doubts %q", v.Doubts, v.Reasons(), doubts)
	}
	return v
}

func TestVerifyNamesEachState(t *testing.T) {
	verifyTest(t, "all", func(a *audit) {
		a.store(a.p.ship("a", "a", "")...)
		a.store(a.send(outbox.Message{Key: "noise", Type: "noise"}))
		a.p.enqueue("other", "other")
		a.handle()
		a.want(receive.AllHandled, 3, "noise:ignored")

		a.fails["dead"], a.fails["gone"] = true, true
		a.store(a.p.ship("dead", "dead", "gone")...)
		a.handle()
		a.discard("gone")
		a.store(a.p.ship("ready")...)
		a.p.ship("lost")
		a.caughtUp()
		v := a.want(receive.NotHandled, 3, "dead:dead dead:waiting gone:discarded lost:missing noise:ignored ready:waiting")
		if want := "9 published: 3 handled, 1 ignored, 1 dead, 2 waiting, 1 missing, 1 discarded"; v.String() != want || v.Consumer != "outbox" {
			a.t.Errorf("got %q of %q, want %q", v, v.Consumer, want)
		}
	})
	verifyTest(t, "waiting is not handled", func(a *audit) {
		a.store(a.p.ship("k")...)
		a.want(receive.CannotKnow, 0, "k:waiting")
	})
	verifyTest(t, "a handler that is about to run", func(a *audit) {
		a.store(a.p.ship("k")...)
		done := make(chan struct{})
		time.AfterFunc(time.Second, func() { defer close(done); a.handle() })
		a.want(receive.AllHandled, 1, "")
		<-done
	})
	verifyTest(t, "passed on by a relay without handlers", func(a *audit) {
		a.store(a.p.ship("k")...)
		a.drain()
		a.want(receive.AllHandled, 1, "")
	})
	verifyTest(t, "oversized", func(a *audit) {
		a.stop()
		a.fixture = startOn(a.t, a.o, receive.Config{MaxPayload: 2000})
		a.store(a.send(outbox.Message{Key: "big", Type: "step", Payload: make([]byte, 2001)}))
		a.want(receive.NotHandled, 0, "big:dead")
		a.handle()
		a.want(receive.NotHandled, 0, "big:dead")
	})
	verifyTest(t, "revisions", func(a *audit) {
		a.addHandlers(consumer.Config{Revisions: true})
		a.p.ship("k")
		id := uuid.New()
		a.send(outbox.Message{ID: id, Key: "k", Type: "step", Payload: []byte("2")})
		a.store(event(a.t, outbox.Message{ID: id, Topic: "steps", Key: "k", Type: "step", Payload: []byte("2"), Revision: 2}))
		a.caughtUp()
		a.want(receive.NotHandled, 0, "k:missing k:waiting")
		a.must(a.c.Skip(a.t.Context(), "k", 1))
		a.handle()
		a.want(receive.NotHandled, 1, "k:missing")
	})
}

func TestVerifyTellsNamesakesApart(t *testing.T) {
	for name, c := range map[string]struct {
		shift     time.Duration
		verdict   receive.Verdict
		handled   int
		unhandled string
		doubts    []string
	}{
		"another message has the id":     {-time.Second, receive.NotHandled, 0, "mine:missing", []string{"another type or key"}},
		"middleware has changed the key": {0, receive.AllHandled, 1, "", nil},
	} {
		verifyTest(t, name, func(a *audit) {
			m := outbox.Message{ID: uuid.New(), Key: "mine", Type: "step", Payload: []byte("1")}
			a.send(m)
			var created int64
			a.must(a.p.o.DB().QueryRowContext(a.t.Context(), "SELECT created_at FROM "+a.p.o.Tables().Prefix+"_done").Scan(&created))
			m.Topic, m.Key = "steps", "other"
			attributes, err := cloudevents.Attributes("/other", &relay.Message{Message: m, CreatedAt: time.UnixMicro(created).Add(c.shift)})
			a.must(err)
			a.store(receive.Delivery{Attributes: attributes, Body: m.Payload, UniqueID: true})
			a.handle()
			a.want(c.verdict, c.handled, c.unhandled, c.doubts...)
		})
	}
}

func TestVerifyLooksBehindAHandlersRecord(t *testing.T) {
	verifyTest(t, "a copy repeats it", func(a *audit) {
		a.p.ship("k")
		a.store(a.p.ship("k")...)
		a.handle()
		a.catchUp(a.p, receive.CatchUpOptions{Again: true})
		a.want(receive.CannotKnow, 0, "k:waiting k:waiting")
		a.fails["copies"] = true
		a.handle()
		a.want(receive.NotHandled, 1, "k:dead")
		clear(a.fails)
		_, err := a.o.Requeue(a.t.Context(), outbox.Filter{All: true}, 0)
		a.must(err)
		a.handle()
		a.want(receive.AllHandled, 2, "")
	})
	verifyTest(t, "a catch-up's copy makes up for a discard", func(a *audit) {
		a.p.ship("k")
		a.fails["k"], a.fails["other"] = true, true
		a.store(a.p.ship("k", "other")...)
		a.handle()
		a.discard("k")
		a.discard("other")
		clear(a.fails)
		a.catchUp(a.p, receive.CatchUpOptions{Again: true})
		a.handle()
		a.want(receive.NotHandled, 2, "other:discarded")
	})
	verifyTest(t, "it was committed early", func(a *audit) {
		a.fails["k"] = true
		a.store(a.p.ship("k")...)
		a.handle()
		a.exec("INSERT INTO outbox_inbox (consumer, message_id) SELECT 'outbox', message_id FROM outbox_inbox")
		a.want(receive.NotHandled, 0, "k:dead")
	})
	verifyTest(t, "a copy has recovered a discard", func(a *audit) {
		a.fails["k"] = true
		a.store(a.p.ship("k")...)
		a.handle()
		a.discard("k")
		a.want(receive.NotHandled, 0, "k:discarded")
		_, err := a.o.ReplayWith(a.t.Context(), outbox.Filter{Key: "k", States: []string{outbox.Discarded}}, outbox.ReplayOptions{NewIDs: true})
		a.must(err)
		a.want(receive.CannotKnow, 0, "k:waiting")
		a.fails["k"] = false
		a.handle()
		a.want(receive.AllHandled, 1, "")
	})
}

func TestVerifyCallsNothingMissingThatIsOnItsWay(t *testing.T) {
	level.Large(t)
	verifyTest(t, "caught up only before the publish", func(a *audit) {
		a.caughtUp()
		a.p.ship("k")
		a.want(receive.CannotKnow, 0, "k:waiting")
	})
	verifyTest(t, "a count from the moment of the publish", func(a *audit) {
		a.p.ship("k")
		a.count(0)
		a.want(receive.CannotKnow, 0, "k:waiting")
	})
	verifyTest(t, "it arrives meanwhile", func(a *audit) {
		late, done := a.p.ship("k"), make(chan struct{})
		time.AfterFunc(5*time.Second, func() { defer close(done); a.store(late...); a.handle() })
		a.want(receive.AllHandled, 1, "")
		<-done
	})
	verifyTest(t, "the report comes meanwhile", func(a *audit) {
		a.p.ship("k")
		time.AfterFunc(5*time.Second, func() { a.count(0) })
		a.want(receive.NotHandled, 0, "k:missing")
	})
	verifyTest(t, "the receiver's clock is ahead", func(a *audit) {
		a.caughtUp()
		a.p.ship("k")
		// Without the age in the report, only two clocks could date CaughtUp.
		a.stop()
		a.must(a.o.Store().Report(a.t.Context(), a.o.DB(), a.r.State().Owner,
			`{"consumer":"outbox","source":"the test","running":true,"caught_up":"2100-01-01T00:00:00Z","behind":60000000000}`, time.Hour))
		a.want(receive.CannotKnow, 0, "k:waiting")
	})
	verifyTest(t, "a replay is in the broker", func(a *audit) {
		a.p.ship("k")
		a.caughtUp()
		a.want(receive.NotHandled, 0, "k:missing")
		_, err := a.p.o.Replay(a.t.Context(), outbox.Filter{Key: "k"}, 0)
		a.must(err)
		a.p.drain()
		a.want(receive.CannotKnow, 0, "k:waiting")
	})
	verifyTest(t, "the source reads again", func(a *audit) {
		a.p.ship("k")
		time.Sleep(3 * time.Minute)
		a.caughtUp()
		a.count(1)
		time.Sleep(20 * time.Second)
		a.want(receive.CannotKnow, 0, "k:waiting")
	})
	verifyTest(t, "newer messages pass those of a dead instance", func(a *audit) {
		busy := func() {
			for range 2 {
				a.count(1)
				a.store(a.p.enqueue("other", "other")...)
				time.Sleep(3 * time.Second)
			}
			a.count(1)
			time.Sleep(6 * time.Second)
		}
		a.p.ship("k")
		busy()
		a.want(receive.CannotKnow, 0, "k:waiting")
		time.Sleep(2 * time.Minute)
		busy()
		a.want(receive.NotHandled, 0, "k:missing")
	})
	verifyTest(t, "a catch-up is under way", func(a *audit) {
		a.p.ship("k")
		a.caughtUp()
		h, err := hold.Take(a.t.Context(), a.o, nil)
		a.must(err)
		defer h.Release(a.t.Context())
		a.want(receive.CannotKnow, 0, "k:waiting")
	})
	verifyTest(t, "the receiver fails", func(a *audit) {
		a.p.ship("k")
		a.caughtUp()
		a.calls <- func(_ context.Context, sink receive.Sink) error { sink.Warn(errors.New("no such topic")); return nil }
		time.Sleep(time.Second)
		a.want(receive.CannotKnow, 0, "k:unknown", "stop failing: 1")
	})
	verifyTest(t, "a second source has stopped", func(a *audit) {
		a.must(a.o.Store().Report(a.t.Context(), a.o.DB(), "other", `{"consumer":"outbox","source":"another"}`, time.Hour))
		a.p.ship("k")
		a.caughtUp()
		a.want(receive.CannotKnow, 0, "k:unknown", `a receiver of "another" runs: 1`)
	})
	verifyTest(t, "before the start", func(a *audit) {
		a.fails["early"] = true
		a.p.ship("skipped")
		early := a.p.ship("early")
		a.stop()
		start := time.Now()
		a.p.ship("lost")
		time.Sleep(time.Minute)
		a.must(a.o.Store().Report(a.t.Context(), a.o.DB(), a.r.State().Owner,
			fmt.Sprintf(`{"consumer":"outbox","source":"the test","start":%q,"behind":0}`, start.Format(time.RFC3339Nano)), time.Hour))
		if v := a.want(receive.NotHandled, 0, "lost:missing"); v.BeforeStart != 2 {
			a.t.Errorf("got %d before the start, want 2", v.BeforeStart)
		}
		// A group that exists ignores the start.
		a.fixture = startOn(a.t, a.o, receive.Config{})
		a.store(early...)
		a.handle()
		a.opts.Filter.Key = "early"
		a.want(receive.NotHandled, 0, "early:dead")
	})
}

// restore replaces the consumer by a copy of its database, as it is before during runs.
func (a *audit) restore(during func()) {
	a.t.Helper()
	path := filepath.Join(a.t.TempDir(), "backup.db")
	a.exec("VACUUM INTO '" + path + "'")
	during()
	a.stop()
	db, err := sqlite.Open(path)
	a.must(err)
	a.t.Cleanup(func() { db.Close() })
	a.o, err = outbox.New(db, sqlite.New(), outbox.Config{})
	a.must(err)
	time.Sleep(time.Minute)
}

// push stands for a source of webhooks.
type push struct{ receive.Source }

func (push) Receive(ctx context.Context, _ receive.Sink) error { <-ctx.Done(); return ctx.Err() }

// The broker had dropped a message before the consumer first ran. A catch-up for the whole span would send an old mail.
func TestVerifyCallsNothingMissingThatIsOlderThanTheConsumer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := &audit{p: newShipper(t), opts: receive.VerifyOptions{Since: time.Now()}}
		a.p.ship("dropped")
		kept := a.p.ship("kept")
		time.Sleep(time.Hour)
		a.fixture = start(t, receive.Config{})
		a.addHandlers(consumer.Config{})
		time.Sleep(time.Second)
		a.store(kept...)
		a.handle()
		a.p.ship("lost")
		a.caughtUp()
		v := a.want(receive.NotHandled, 1, "dropped:unknown lost:missing", "before the consumer's first run")

		a.wantRefusal(a.p, receive.CatchUpOptions{Since: a.opts.Since}, "1 of the missing messages are from before")
		a.catchUp(a.p, receive.CatchUpOptions{Since: v.FirstRun})
		a.handle()
		a.want(receive.CannotKnow, 2, "dropped:unknown", "before the consumer's first run")
		a.opts.Since = v.FirstRun
		a.want(receive.AllHandled, 1, "")
	})
}

func TestVerifyFindsTheGapOfARestore(t *testing.T) {
	verifyTest(t, "behind a queue", func(a *audit) {
		a.store(a.p.ship("kept")...)
		a.handle()
		a.caughtUp()
		a.restore(func() {
			a.store(a.p.ship("lost")...)
			a.handle()
			a.want(receive.AllHandled, 2, "")
		})
		queued := a.p.ship("queued")
		a.want(receive.CannotKnow, 1, "lost:unknown queued:unknown", `a receiver of "the test" runs: 2`)

		a.fixture = startOn(a.t, a.o, receive.Config{})
		a.count(1)
		time.Sleep(time.Second)
		a.want(receive.CannotKnow, 1, "lost:waiting queued:waiting")
		a.store(queued...)
		a.caughtUp()
		a.stop()
		a.want(receive.NotHandled, 1, "lost:missing queued:waiting")

		a.catchUp(a.p, receive.CatchUpOptions{})
		a.addHandlers(consumer.Config{})
		a.handle()
		a.want(receive.AllHandled, 3, "")
	})
	for name, reports := range map[string]bool{"direct": true, "direct, from before the first message": false} {
		verifyTest(t, name, func(a *audit) {
			a.stop()
			a.exec("DELETE FROM outbox_receiver")
			deliver := func(key string) {
				a.p.enqueue("steps", key)
				a.must(errors.Join(outboxtest.Drain(a.t.Context(), a.p.o, a.c.Receiver()), a.c.Receiver().Close()))
				a.handle()
			}
			handled := 0
			if a.handle(); reports {
				deliver("kept")
				handled++
			}
			a.restore(func() { deliver("lost") })
			a.want(receive.NotHandled, handled, "lost:missing")
		})
	}
	for destination, state := range map[string]receive.State{"webhook": receive.Missing, "pubsub": receive.Unknown} {
		verifyTest(t, "pushed by "+destination, func(a *audit) {
			a.stop()
			a.exec("DELETE FROM outbox_receiver")
			source, err := webhook.NewSource(webhook.SourceConfig{Unsigned: true})
			a.must(err)
			ctx, cancel := context.WithTimeout(a.t.Context(), time.Second)
			defer cancel()
			a.must(a.r.Run(ctx, push{source}))
			a.p.ship("k")
			a.p.exec(`INSERT INTO outbox_control (kind, name, value, number) VALUES ('setting', 'destination', '["` + destination + `"]', 1)`)
			if state == receive.Missing {
				a.want(receive.NotHandled, 0, "k:missing")
			} else {
				a.want(receive.CannotKnow, 0, "k:unknown", "its source may still have")
			}
		})
	}
}

func TestVerifySaysWhenItCannotKnow(t *testing.T) {
	verifyTest(t, "the producer has purged", func(a *audit) {
		a.p.ship("purged")
		time.Sleep(2 * time.Minute)
		a.store(a.p.ship("oldest")...)
		since := time.Now()
		a.store(a.p.ship("k")...)
		a.handle()
		_, err := a.p.o.Purge(a.t.Context(), time.Minute, 0)
		a.must(err)
		a.want(receive.CannotKnow, 2, "", "only since")
		a.opts.Since = since
		a.want(receive.AllHandled, 1, "")
	})
	verifyTest(t, "the consumer has purged", func(a *audit) {
		a.fails["gone"] = true
		a.store(a.p.ship("k", "gone")...)
		a.store(a.send(outbox.Message{Key: "noise", Type: "noise"}))
		a.handle()
		a.discard("gone")
		a.exec("DELETE FROM outbox_done")
		a.want(receive.CannotKnow, 1, "gone:unknown noise:unknown", "ignored or discarded: 2")
	})
	verifyTest(t, "the inbox has forgotten", func(a *audit) {
		a.store(a.p.ship("k", "kept")...)
		a.handle()
		a.stop()
		time.Sleep(8 * 24 * time.Hour)
		a.want(receive.AllHandled, 2, "")
		a.exec("DELETE FROM outbox_inbox; DELETE FROM outbox_done WHERE key = 'k'")
		a.fixture = startOn(a.t, a.o, receive.Config{})
		a.caughtUp()
		a.want(receive.CannotKnow, 0, "k:unknown kept:unknown", "older than the consumer's inbox, and may have been handled: 2")
	})
	verifyTest(t, "a relay has died", func(a *audit) {
		a.store(a.p.ship("k")...)
		unsettled := a.p.enqueue("steps", "unsettled")
		a.p.enqueue("other", "other")
		a.handle()
		a.want(receive.AllHandled, 1, "")
		a.p.exec("UPDATE outbox_lane SET owner = 'dead', lease_until = 1")
		a.want(receive.CannotKnow, 1, "", "may have been published: 1")
		a.store(unsettled...)
		a.handle()
		a.want(receive.AllHandled, 1, "")
	})
	verifyTest(t, "the callback fails", func(a *audit) {
		a.store(a.send(outbox.Message{Type: "noise"}))
		a.handle()
		full := errors.New("disk full")
		a.opts.Unhandled = func(receive.Unhandled) error { return full }
		if v, err := receive.Verify(a.t.Context(), a.p.producer(), a.o, a.opts); !errors.Is(err, full) || v.Verdict() != receive.CannotKnow {
			a.t.Errorf("got %q and %v", v.Verdict(), err)
		}
	})
}

func TestVerifyFilters(t *testing.T) {
	verifyTest(t, "each", func(a *audit) {
		id := uuid.New()
		a.send(outbox.Message{ID: id, Key: "a", Type: "step", Headers: map[string]string{"tenant": "acme"}})
		between := time.Now().Add(-time.Millisecond)
		a.send(outbox.Message{Key: "b", Type: "noise", Headers: map[string]string{"tenant": "other"}})
		a.send(outbox.Message{EmptyKey: true, Type: "step"})
		a.send(outbox.Message{Type: "step"})
		a.caughtUp()
		since := a.opts.Since
		for _, c := range []struct {
			opts receive.VerifyOptions
			want string
		}{
			{receive.VerifyOptions{Since: since, Until: between}, "a:missing"},
			{receive.VerifyOptions{Since: between}, ":missing :missing b:missing"},
			{receive.VerifyOptions{Since: since, Filter: outbox.Filter{Key: "b", Topic: "steps"}}, "b:missing"},
			{receive.VerifyOptions{Since: since, Filter: outbox.Filter{EmptyKey: true}}, ":missing"},
			{receive.VerifyOptions{Since: since, Filter: outbox.Filter{Type: "noise"}}, "b:missing"},
			{receive.VerifyOptions{Since: since, Filter: outbox.Filter{IDs: []uuid.UUID{id}}}, "a:missing"},
			{receive.VerifyOptions{Since: since, Filter: outbox.Filter{Headers: map[string]string{"tenant": "acme"}}}, "a:missing"},
		} {
			a.opts = c.opts
			a.want(receive.NotHandled, 0, c.want)
		}
		a.opts = receive.VerifyOptions{Since: between, Filter: outbox.Filter{IDs: []uuid.UUID{id}}}
		a.want(receive.CannotKnow, 0, "", "has not published in this span")
	})
}

func TestVerifyWithOnlyAnInbox(t *testing.T) {
	verifyTest(t, "ids and revisions", func(a *audit) {
		ctx, nothing := a.t.Context(), func(context.Context, *sql.Tx) error { return nil }
		a.p.o = outboxtest.New(a.t, outbox.Config{Revisions: true})
		a.p.enqueue("steps", "a", "k", "k")
		published := a.p.drain()
		a.stop()
		in, err := inbox.New(sqlite.New(), inbox.Config{})
		a.must(err)
		for _, m := range published {
			if m.Key == "a" {
				_, err = in.Handle(ctx, a.o.DB(), "mailer", m.ID.String(), nothing)
				a.must(err)
			}
		}
		_, err = in.HandleNext(ctx, a.o.DB(), "ledger", "k", 1, nothing)
		a.must(err)

		a.opts.Consumer = "mailer" // beside a receiver
		a.want(receive.CannotKnow, 1, "k:unknown k:unknown", `under the name "mailer"`)
		a.opts.Consumer = "ledger"
		a.want(receive.CannotKnow, 1, "a:unknown k:unknown", `under the name "ledger"`)

		a.exec("DELETE FROM outbox_receiver")
		a.opts.Consumer = ""
		if _, err := receive.Verify(ctx, a.p.producer(), a.o, a.opts); !errors.Is(err, outbox.ErrInvalid) || !strings.Contains(err.Error(), `"ledger" and "mailer"`) {
			a.t.Errorf("got %v, want both names", err)
		}
		for _, table := range []string{"", "_parked", "_done", "_lane", "_meta", "_progress", "_receiver", "_control"} {
			a.exec("DROP TABLE outbox" + table)
		}
		a.o, err = outbox.New(a.o.DB(), sqlite.New(), outbox.Config{})
		a.must(err)
		a.opts.Filter.Key = "a"
		if v := a.want(receive.AllHandled, 1, ""); v.Consumer != "mailer" {
			a.t.Errorf("got the consumer %q", v.Consumer)
		}
	})
}

func TestVerifyRefuses(t *testing.T) {
	verifyTest(t, "a consumer as the producer", func(a *audit) {
		a.store(a.p.ship("k")...)
		a.handle()
		mailer := start(a.t, receive.Config{})
		mailer.join()
		from := receive.Producer{Outbox: a.o, Topics: []string{"steps"}}
		_, itself := receive.Verify(a.t.Context(), from, a.o, a.opts)
		_, other := receive.CatchUp(a.t.Context(), from, mailer.o, receive.CatchUpOptions{Since: a.opts.Since, DryRun: true})
		for _, err := range []error{itself, other} {
			if !errors.Is(err, outbox.ErrInvalid) || !strings.Contains(err.Error(), "belongs to the consumer") {
				a.t.Errorf("got %v, want a refusal", err)
			}
		}
	})
	verifyTest(t, "each", func(a *audit) {
		try := func(want string, from receive.Producer, to *outbox.Outbox, opts receive.VerifyOptions) {
			a.t.Helper()
			v, err := receive.Verify(a.t.Context(), from, to, opts)
			if !errors.Is(err, outbox.ErrInvalid) || !strings.Contains(err.Error(), want) || v.Verdict() == receive.AllHandled {
				a.t.Errorf("got %q and %v, want %q", v.Verdict(), err, want)
			}
		}
		from, since := a.p.producer(), a.opts.Since
		try("Topics", receive.Producer{Outbox: a.p.o}, a.o, a.opts)
		try("consumer's outbox", from, nil, a.opts)
		try("since", from, a.o, receive.VerifyOptions{})
		try("since", from, a.o, receive.VerifyOptions{Since: time.Now().Add(time.Hour)})
		try("until", from, a.o, receive.VerifyOptions{Since: since, Until: since.Add(-time.Second)})
		try("--state dead", from, a.o, receive.VerifyOptions{Since: since, Filter: outbox.Filter{States: []string{outbox.Dead}}})
		try("producer's topics", from, a.o, receive.VerifyOptions{Since: since, Filter: outbox.Filter{Topic: "other"}})
		try("empty value", from, a.o, receive.VerifyOptions{Since: since, Filter: outbox.Filter{Headers: map[string]string{"tenant": ""}}})
		unmigrated, err := outbox.New(a.o.DB(), sqlite.New(), outbox.Config{Prefix: "typo"})
		a.must(err)
		if _, err := receive.Verify(a.t.Context(), from, unmigrated, a.opts); !errors.Is(err, outbox.ErrNotReady) {
			a.t.Errorf("got %v, want ErrNotReady", err)
		}
		try("no consumer has run", receive.Producer{Outbox: a.o, Topics: from.Topics}, a.p.o, a.opts)

		a.store(a.p.ship("k")...)
		a.stop()
		a.exec("UPDATE outbox_lane SET owner = 'outbox moving here'")
		if _, err := receive.Verify(a.t.Context(), from, a.o, a.opts); !errors.Is(err, outbox.ErrNotReady) {
			a.t.Errorf("got %v during a move, want ErrNotReady", err)
		}
		a.exec("DELETE FROM outbox_receiver")
		try("only show what has arrived", from, a.o, a.opts)
	})
}
