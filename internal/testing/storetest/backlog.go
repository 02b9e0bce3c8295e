package storetest

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
	"github.com/outbox-suite/outbox/internal/handling/lookout"
	"github.com/outbox-suite/outbox/internal/operators/statusreport"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// testBacklogCount checks which parked messages count toward a consumer's limit.
func testBacklogCount(f *Fixture) {
	f.Insert(lettered("a1 a2 a3 b1 b2 c1 c2 d1 d2 e1 e2 u v w x y z")...)
	f.Insert(delayed(time.Nanosecond, in(1, "scheduled")))
	lease := f.Claim(1, "me")
	f.shelve(lease, 0, "e1")
	f.settleOnly(lease, dialect.Settlement{Failed: []dialect.Failure{
		{Ref: f.Ref("a1"), Delay: -time.Second, Blocking: true, Reason: frozen.BacklogText},
		{Ref: f.Ref("b1"), Delay: time.Hour, Blocking: true},
		{Ref: f.Ref("u"), Delay: -time.Second, Reason: frozen.SplitPrefix + ": ä bad one"},
		{Ref: f.Ref("v"), Delay: -time.Second, Reason: frozen.SetAsidePrefix + ": away"},
		{Ref: f.Ref("w"), Delay: -time.Second, Reason: "away"},
		{Ref: f.Ref("x"), Delay: -time.Second, Reason: frozen.BacklogText},
		{Ref: f.Ref("y"), Delay: time.Hour},
	}})
	f.park(lease, "a2:held a3:held b2:held c1:retry* c2:held d1:dead* d2:held e2:held z:retry")
	count := func() int64 {
		n, err := lookout.ParkedBacklog(f.Context(), f.Resolved(), f.DB, dialect.Stats{Retry: 1})
		f.OK(err)
		return n
	}
	f.Is("a1 to a3, u and x", count(), 5)
	f.settleOnly(lease, dialect.Settlement{PublishedParked: f.ParkedRefs("a1")})
	f.Is("the count once a2 is first", count(), 4)
	f.settleOnly(lease, dialect.Settlement{FailedParked: []dialect.Failure{{Ref: f.ParkedRefs("a2")[0], Delay: -time.Second, Blocking: true, Reason: "away"}}})
	f.Is("the count while a2 meets an outage", count(), 2)
	sample, err := sqlrepair.New(f.Resolved().SQL(), f.DB).Backlog(f.Context(), 10)
	f.OK(err)
	f.Is("the rows that decide the main type", len(sample), 2)
}

// testFailedRetry checks that one failure shows among retries that only wait.
func testFailedRetry(f *Fixture) {
	f.Insert(lettered("a1 a2 d s x")...)
	lease := f.Claim(1, "me")
	f.shelve(lease, 0, "s")
	f.settleOnly(lease, dialect.Settlement{Failed: []dialect.Failure{{Ref: f.Ref("a1"), Blocking: true, Reason: frozen.BacklogText}, {Ref: f.Ref("x")}}})
	f.park(lease, "a2:held d:dead")
	outside := engine.New(f.Engine.Dialect, struct{ dialect.Store }{f.Store})
	check := func(last dialect.Failure, want bool) {
		last.Ref = f.ParkedRefs("x")[0]
		f.settleOnly(lease, dialect.Settlement{FailedParked: []dialect.Failure{last}})
		for _, e := range []*engine.Engine{f.Resolved(), outside} {
			failed, err := lookout.HasFailedRetry(f.Context(), e, f.DB, f.Tables.Lanes)
			f.OK(err)
			f.Is("a failure with the reason "+last.Reason, failed, want)
		}
	}
	for _, note := range frozen.Notes() {
		check(dialect.Failure{Reason: note}, false)
	}
	f.settleOnly(lease, dialect.Settlement{PublishedParked: f.ParkedRefs("a1")}) // a2 becomes a retry without a reason
	check(dialect.Failure{Reason: frozen.BacklogText}, false)
	check(dialect.Failure{Reason: "away"}, true)
	check(dialect.Failure{Reason: frozen.SetAsidePrefix + ": away"}, true)
	check(dialect.Failure{Reason: frozen.BacklogText, Attempts: 1}, true)
}

// testBacklogOfOneType checks that another type passes a backlog, that the limit then still holds, and that status names the cause.
func testBacklogOfOneType(f *Fixture) {
	const limit = 400
	box := f.Box(f.DB)
	c, err := consumer.New(box, consumer.Config{
		Name: "mailer", Source: newsletters{resetAt: limit / 2}, Concurrency: 2, Logger: slog.New(slog.DiscardHandler),
		Receive: receive.Config{Plain: true, MaxBacklog: limit}, Relay: relay.Config{Batch: 20},
	})
	f.OK(err)
	var sent, resets atomic.Int64
	consumer.Handle(c, outbox.Event[int]{Type: "newsletter"}, func(context.Context, *sql.Tx, int) error {
		time.Sleep(150 * time.Millisecond)
		sent.Add(1)
		return nil
	})
	consumer.Handle(c, outbox.Event[int]{Type: "reset"}, func(context.Context, *sql.Tx, int) error {
		resets.Add(1)
		return nil
	})
	ctx, stop := context.WithCancel(f.Context())
	defer stop()
	running := f.start(func() (bool, error) { return true, c.Run(ctx) })
	checkWaiting := func(most int64) {
		if waiting := c.Receiver().State().Stored - sent.Load(); waiting > most {
			f.Fatalf("%d messages wait, with a limit of %d", waiting, limit)
		}
	}
	awaitWithinLimit := func(what string, done func() bool) {
		f.Await(what, func() bool {
			checkWaiting(2 * limit) // without a limit, done would never be true
			return done()
		})
	}
	awaitWithinLimit("the reset", func() bool { return resets.Load() > 0 })
	f.Is("newsletters are set aside", f.Count(`SELECT COUNT(*) FROM {parked}`) > 0, true)
	awaitWithinLimit("status to see no failure", func() bool { return bool(statusreport.ReadInTurn(ctx, box, outbox.Stats{Retry: 1})) })
	awaitWithinLimit("status to name the type", func() bool {
		seen, err := statusreport.DiagnoseConsumer(ctx, box, outbox.Stats{})
		f.OK(err)
		return strings.Contains(seen.AtLimit, `"newsletter"`)
	})
	before := c.Receiver().State().Stored
	awaitWithinLimit("the receiver to fill the backlog again", func() bool {
		state := c.Receiver().State()
		return state.Stored > before && state.Full
	})
	stop()
	f.result(running)
	checkWaiting(limit + limit/10 + newsletterBatch)
}

const newsletterBatch = 10

// newsletters is an endless source with one message of another type. All its keys are in one lane.
type newsletters struct{ resetAt int }

// Receive implements [receive.Source].
func (s newsletters) Receive(ctx context.Context, sink receive.Sink) error {
	var batch []receive.Delivery
	for n := 0; ; n++ {
		d := receive.Delivery{Topic: "newsletter", ID: fmt.Sprint(n), Key: Key(1 + n%30), Body: []byte("1")}
		if n == s.resetAt {
			d.Topic, d.Key = "reset", Key(0)
		}
		batch = append(batch, d)
		if len(batch) < newsletterBatch {
			continue
		}
		if err := sink.Store(ctx, batch); err != nil {
			return err
		}
		batch = nil
	}
}

// String implements [receive.Source].
func (newsletters) String() string { return "newsletters" }
