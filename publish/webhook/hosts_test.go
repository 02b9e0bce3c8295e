package webhook_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/publish/webhook"
)

// These tests check guarantee 11 for controls that name a host.

func TestControlsOfAHost(t *testing.T) {
	eachConstructor(t, func(t *testing.T, open constructor) { obeysItsHostsControls(t, startWith(t, open, byName, byPath)) })
}

func obeysItsHostsControls(t *testing.T, s *service) {
	t.Helper()
	succeed(t, s.operator.Pause(t.Context(), outbox.Scope{Destination: "paused.test"}, 2*time.Minute))
	succeed(t, s.operator.Pace(t.Context(), outbox.Scope{Destination: "paced.test"}, 1))
	s.send(100, "paused.test/", "paced.test/", "free.test/")
	s.want("paused.test/", 0)
	s.want("free.test/", 100)
	if n := s.count("paced.test/"); n > 60 {
		t.Errorf("%d requests in a minute, want at most one a second", n)
	}
	time.Sleep(3 * time.Minute)
	s.want("paused.test/", 100)
	s.want("paced.test/", 100)
}

// afterAMove sets a control on new.test, uses a topic at old.test, and then moves that topic to new.test.
func afterAMove(t *testing.T, control func(*outbox.Operator, outbox.Scope) error, then func(*testing.T, *service)) {
	t.Helper()
	eachConstructor(t, func(t *testing.T, open constructor) {
		var address atomic.Value
		address.Store("old.test/")
		s := startWith(t, open, func(ctx context.Context, _ string) (webhook.Endpoint, error) {
			return byName(ctx, address.Load().(string))
		}, byPath)
		succeed(t, control(s.operator, outbox.Scope{Destination: "new.test"}))
		s.send(5, "acme")
		s.want("old.test/", 5)
		address.Store("new.test/")
		then(t, s)
	})
}

func TestTopicMovesToAPausedHost(t *testing.T) {
	afterAMove(t, func(o *outbox.Operator, host outbox.Scope) error {
		return o.Pause(context.Background(), host, 150*time.Second)
	}, func(_ *testing.T, s *service) {
		s.send(5, "acme")
		s.want("new.test/", 0)
		time.Sleep(time.Minute)
		s.want("new.test/", 5)
	})
}

func TestTopicMovesToAPacedHost(t *testing.T) {
	afterAMove(t, func(o *outbox.Operator, host outbox.Scope) error {
		return o.Pace(context.Background(), host, 1)
	}, func(t *testing.T, s *service) {
		s.send(100, "acme")
		if n := s.count("new.test/"); n > 60 {
			t.Errorf("%d requests in a minute, want at most one a second", n)
		}
		time.Sleep(2 * time.Minute)
		s.want("new.test/", 100)
	})
}

func TestTopicMovesToAHostWithATTL(t *testing.T) {
	afterAMove(t, func(o *outbox.Operator, host outbox.Scope) error {
		return o.Expire(context.Background(), host, time.Minute)
	}, func(_ *testing.T, s *service) {
		s.down.Store(true)
		s.send(5, "acme")
		time.Sleep(6 * time.Second)
		tried := s.count("new.test/")
		s.down.Store(false)
		s.send(3, "acme")
		s.want("new.test/", tried+3)
	})
}

// The delay that a topic's new host asks for does not hold up its old host.
func TestTopicTakesItsBreakerAlong(t *testing.T) {
	eachConstructor(t, func(t *testing.T, open constructor) {
		var moved atomic.Bool
		s := startWith(t, open, func(ctx context.Context, topic string) (webhook.Endpoint, error) {
			if moved.Load() && topic == "old.test/acme" {
				topic = "new.test/503"
			}
			return byName(ctx, topic)
		}, byPath)
		s.send(1, "old.test/acme")
		moved.Store(true)
		s.send(1, "old.test/acme")
		s.send(1, "old.test/other")
		s.want("new.test/503", 1)
		s.want("old.test/other", 1)
	})
}

// A function of NewHosts may spread the load by counting its calls.
func TestHostsTakeTurns(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		s := startWith(t, openFunc, func(ctx context.Context, _ string) (webhook.Endpoint, error) {
			return byName(ctx, fmt.Sprint(calls.Add(1)%2, ".test/"))
		}, byPath)
		for range 10 {
			s.send(1, "acme")
		}
		s.want("0.test/", 5)
		s.want("1.test/", 5)
	})
}

func TestControlOfOneOfTwoHostsThatTakeTurns(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		s := startWith(t, openFunc, func(ctx context.Context, _ string) (webhook.Endpoint, error) {
			n := calls.Add(1)
			if n == 1000 {
				t.Error("the relay keeps asking for the URL")
			}
			return byName(ctx, fmt.Sprint(min(n, 1000)%2, ".test/"))
		}, byPath)
		succeed(t, s.operator.Pace(t.Context(), outbox.Scope{Destination: "1.test"}, 1))
		s.send(1, "acme")
		s.send(19, "acme")
		if n := s.count("0.test") + s.count("1.test"); n != 20 {
			t.Errorf("%d messages arrived, want 20", n)
		}
	})
}
