package relay_test

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/helpers/passthrough"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/publish/router"
	"github.com/outbox-suite/outbox/relay"
)

// A lockedBroker accepts probes and messages only when told to.
type lockedBroker struct {
	mayProbe, mayPublish atomic.Bool
	probes               atomic.Int64
}

var errWrongPassword = errors.New("sesame is the wrong password")

func (b *lockedBroker) Probe(context.Context) (relay.Broker, error) {
	b.probes.Add(1)
	if b.mayProbe.Load() {
		return relay.Broker{}, nil
	}
	return relay.Broker{}, errWrongPassword
}

func (b *lockedBroker) Publish(_ context.Context, messages []relay.Message) []error {
	if b.mayPublish.Load() {
		return nil
	}
	return slices.Repeat([]error{relay.Unavailable(errWrongPassword)}, len(messages))
}

// wantReadiness checks that r is unready for a reason, or ready if that is "".
func wantReadiness(t *testing.T, r *relay.Relay, reason string) {
	t.Helper()
	got := ""
	if err := r.Ready(t.Context()); err != nil {
		got = err.Error()
	}
	if (got == "") != (reason == "") || !strings.Contains(got, reason) || strings.Contains(got, "sesame") {
		t.Errorf("Ready says %q, want %q and no password", got, reason)
	}
}

// runUntilCleanup runs a relay on a new outbox, and checks that it is unready afterwards.
func runUntilCleanup(t *testing.T, p relay.Publisher) *relay.Relay {
	t.Helper()
	r, err := relay.New(outboxtest.New(t, outbox.Config{Lanes: 1}), p, relay.Config{})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- r.Run(t.Context()) }()
	t.Cleanup(func() {
		if err := <-ended; err != nil {
			t.Error(err)
		}
		wantReadiness(t, r, "not running")
	})
	return r
}

// sendOrder enqueues a message, and gives r ten seconds for it.
func sendOrder(t *testing.T, r *relay.Relay) {
	t.Helper()
	err := r.Outbox().InTx(t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := r.Outbox().Enqueue(ctx, tx, outbox.Message{Topic: "orders", Type: "placed"})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	time.Sleep(10 * time.Second)
}

func TestIdleRelayIsReadyAfterItsFirstLogin(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := new(lockedBroker)
		r := runUntilCleanup(t, relay.Wrap(b, func(ctx context.Context, m []relay.Message, next relay.Publisher) []error {
			return next.Publish(ctx, m)
		}))
		time.Sleep(15 * time.Second)
		if n := b.probes.Load(); n != 1 {
			t.Errorf("got %d probes without a call of Ready, want 1", n)
		}
		wantReadiness(t, r, "not logged in")
		time.Sleep(20 * time.Second)
		wantReadiness(t, r, "not logged in")
		b.mayProbe.Store(true)
		time.Sleep(11 * time.Second)
		wantReadiness(t, r, "")

		b.mayProbe.Store(false)
		b.probes.Store(0)
		time.Sleep(15 * time.Second)
		wantReadiness(t, r, "")
		if n := b.probes.Load(); n != 0 {
			t.Errorf("got %d probes after the login, want none", n)
		}
	})
}

func TestPublishCountsAsLogin(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := new(lockedBroker)
		b.mayPublish.Store(true)
		r := runUntilCleanup(t, b)
		sendOrder(t, r)
		wantReadiness(t, r, "")
	})
}

// A blindBroker accepts the login and messages, but fails probes.
type blindBroker struct{ relay.Publisher }

func (blindBroker) Probe(context.Context) (relay.Broker, error) {
	return relay.Broker{}, passthrough.AfterLogin(errors.New("no streams are visible"))
}

func TestReadyAwaitsEveryRoute(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := new(lockedBroker)
		p, err := router.New(router.Route{Pattern: "orders", Publisher: blindBroker{new(outboxtest.Publisher)}}, router.Route{Pattern: "*", Publisher: b})
		if err != nil {
			t.Fatal(err)
		}
		r := runUntilCleanup(t, p)
		sendOrder(t, r)
		wantReadiness(t, r, "not logged in")
		b.mayProbe.Store(true)
		time.Sleep(11 * time.Second)
		wantReadiness(t, r, "")
	})
}

func TestReadyWithoutProberFollowsTheBacklog(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		b := new(lockedBroker)
		r := runUntilCleanup(t, relay.PublisherFunc(b.Publish))
		time.Sleep(time.Second)
		wantReadiness(t, r, "")
		for range 12 {
			sendOrder(t, r)
		}
		wantReadiness(t, r, "unavailable destination")
		b.mayPublish.Store(true)
		time.Sleep(time.Minute)
		wantReadiness(t, r, "")
	})
}
