package receive_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

// produce enqueues a message as a producer does.
func (f *fixture) produce(delay time.Duration) {
	f.t.Helper()
	f.must(f.o.InTx(f.t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := f.o.Enqueue(ctx, tx, outbox.Message{Topic: "invoices", Type: "sent", Delay: delay})
		return err
	}))
}

func TestProducersOutboxIsRefused(t *testing.T) {
	for _, state := range []string{outbox.Ready, outbox.Scheduled, outbox.Published} {
		f := &fixture{t: t, o: outboxtest.New(t, outbox.Config{})}
		if f.produce(map[string]time.Duration{outbox.Scheduled: time.Hour}[state]); state == outbox.Published {
			f.drain()
		}
		r, err := receive.New(f.o, receive.Config{Name: "billing"})
		f.must(err)
		ctx, stop := context.WithCancel(t.Context())
		err = r.Run(ctx, rewinding{began: func(time.Time) { stop() }})
		if stop(); !errors.Is(err, outbox.ErrInvalid) || !strings.Contains(err.Error(), "--prefix") {
			t.Errorf("with a %s message, Run = %v; want a refusal", state, err)
		}
		caller, err := relay.New(outboxtest.New(t, outbox.Config{}), r, relay.Config{})
		f.must(err)
		relayed := relay.NewContext(t.Context(), caller)
		for range 2 {
			err := errors.Join(r.Publish(relayed, []relay.Message{{Message: outbox.Message{ID: uuid.New()}}})...)
			if f.must(r.Close()); !errors.Is(err, outbox.ErrInvalid) || !relay.IsUnavailable(err) {
				t.Errorf("with a %s message, Publish = %v; want a refusal", state, err)
			}
		}
	}
}

func TestStartTakesNoStatementForEmptyLanes(t *testing.T) {
	cfg := outbox.Config{Lanes: dialect.MaxLanes}
	f := &fixture{t: t, o: outboxtest.New(t, cfg)}
	f.produce(0)
	f.exec(fmt.Sprint("UPDATE outbox SET key = NULL, key_hash = NULL, lane = ", cfg.Lanes-1))
	var statements atomic.Int64
	db := sqlhook.Open(f.o.DB(), sqlhook.Hooks{Before: func(sqlhook.Statement) error {
		statements.Add(1)
		return nil
	}})
	defer db.Close()
	o, err := outbox.New(db, f.o.Dialect(), cfg)
	f.must(err)
	r, err := receive.New(o, receive.Config{Name: "billing"})
	f.must(err)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	err = r.Run(ctx, rewinding{began: func(time.Time) { stop() }})
	if n := statements.Load(); !errors.Is(err, outbox.ErrInvalid) || n > dialect.MaxLanes/4 {
		t.Errorf("Run = %v after %d statements; want a refusal after a few", err, n)
	}
}

// A move or a restore may leave the reports behind, and the inbox forgets.
func TestConsumersOutboxIsNotRefused(t *testing.T) {
	f := start(t, receive.Config{})
	f.store(step(t, "k", 1), receive.Delivery{ID: "garbage"})
	f.wantSteps(1)
	_, err := f.o.ReplayWith(t.Context(), outbox.Filter{All: true}, outbox.ReplayOptions{NewIDs: true})
	f.must(err)
	f.stop()
	f.exec("DELETE FROM outbox_receiver; DELETE FROM outbox_inbox")
	f.restart(receive.Config{}).store(step(t, "k", 2))
}

func TestLaterProducerIsReported(t *testing.T) {
	level.Long(t, "waits for the upkeep of a receiver")
	f := start(t, receive.Config{})
	f.store(step(t, "k", 1))
	await.True(t, "a loss", func() bool {
		f.produce(0)
		f.drain()
		return len(f.losses()) > 0
	})
	if got := f.losses()[0].Reason; !strings.Contains(got, "a producer enqueues") {
		t.Errorf("the reason is %q", got)
	}
}

func TestMessageThatComesBackIsDead(t *testing.T) {
	for name, back := range map[string]func(*fixture, relay.Message){
		"ByABroker": func(f *fixture, m relay.Message) { f.store(event(t, m.Message)) },
		"ByAnotherOutbox": func(f *fixture, m relay.Message) {
			other := start(t, receive.Config{})
			other.must(errors.Join(other.r.Publish(t.Context(), []relay.Message{m})...))
			f.must(errors.Join(f.r.Publish(t.Context(), other.drain())...))
			f.must(errors.Join(other.r.Close(), f.r.Close()))
		},
	} {
		f := start(t, receive.Config{})
		f.store(step(t, "k", 1))
		left := f.drain()[0]
		followUp := left.Message
		followUp.ID, followUp.Key = uuid.New(), "other" // with copied headers
		f.store(event(t, followUp))
		back(f, left)
		f.wantSteps(1)
		if dead := f.dead(); len(dead) != 1 || !strings.Contains(dead[0].Reason, "has come back") || f.r.State().Duplicates != 0 {
			t.Errorf("%s: got the dead messages %+v and %+v; want one, and no duplicate", name, dead, f.r.State())
		}
	}
}
