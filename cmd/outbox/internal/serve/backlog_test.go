package serve

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
)

func TestReadyNoticesStandstill(t *testing.T) {
	const (
		takeOne = "DELETE FROM outbox WHERE seq = (SELECT min(seq) FROM outbox)"
		takeAll = "DELETE FROM outbox"
	)
	away, paused := relay.BreakerOpened{Wait: time.Second}, relay.Controlled{Controls: []outbox.Control{{Paused: true}}}
	topic := relay.Controlled{Controls: []outbox.Control{{Scope: outbox.Scope{Topic: "t"}, Paused: true}}}
	for name, test := range map[string]struct {
		sql    string // the test repeats this statement and the events
		events []relay.Event
		want   string
	}{
		"nothing moves":           {"", nil, "ready messages have not moved for 1m"},
		"only retries":            {"", []relay.Event{relay.Settled{Failed: 1}}, "have not moved"},
		"all is paused":           {"", []relay.Event{away, paused}, "ok"},
		"a topic is paused":       {"", []relay.Event{topic}, "have not moved"},
		"paused for the broker":   {takeOne, []relay.Event{away, topic}, "ok"},
		"no broker, and a pause":  {takeOne, []relay.Event{topic, away}, "for an unavailable broker"},
		"empty":                   {takeAll, nil, "ok"},
		"this relay drains":       {"", []relay.Event{relay.Settled{Published: 1}}, "ok"},
		"another relay drains":    {takeOne, nil, "ok"},
		"parked for the broker":   {takeOne, []relay.Event{away, relay.BreakerClosed{Topic: "t"}}, "for an unavailable broker"},
		"no broker, and no work":  {takeAll, []relay.Event{away}, "ok"},
		"the broker is back":      {takeOne, []relay.Event{away, relay.BreakerClosed{}}, "ok"},
		"calls time out":          {takeOne, []relay.Event{timedOut(t)}, "for an unavailable broker"},
		"parked for just a topic": {takeOne, []relay.Event{relay.BreakerOpened{Topic: "t"}}, "ok"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				ob := outboxtest.New(t, outbox.Config{})
				uitest.Put(t, ob, slices.Repeat([]outbox.Message{{Topic: "t", Type: "x"}}, 20)...)
				s, observer := testSite(t.Context(), t, ob)
				observer.Observe(relay.Polled{})
				want := func(text string) {
					t.Helper()
					if code, body := ask(t, s, "/readyz"); (code == 200) != (text == "ok") || !strings.Contains(body, text) {
						t.Errorf("/readyz is %d %q, want %q", code, body, text)
					}
				}
				time.Sleep(time.Second)
				for i := range 4 {
					want("ok")
					if _, err := ob.DB().ExecContext(t.Context(), cmp.Or(test.sql, "SELECT 1")); err != nil {
						t.Fatal(err)
					}
					for _, e := range test.events {
						observer.Observe(e)
					}
					time.Sleep(time.Duration(20+i/3*10) * time.Second)
				}
				want(test.want)
				observer.Observe(relay.Settled{Published: 1})
				want("ok")
			})
		})
	}
}

func TestShopCountsShowStandstill(t *testing.T) {
	for name, test := range map[string]struct {
		now  *outbox.Stats // the current counts; 10 messages were ready before
		want backlog
	}{
		"unknown":        {nil, backlog{}},
		"empty":          {&outbox.Stats{Retry: 3}, backlog{}},
		"overdue":        {&outbox.Stats{Retry: 3, OldestReady: time.Hour}, backlog{waits: true}},
		"steady":         {&outbox.Stats{Ready: 20, OldestReady: time.Second}, backlog{waits: true}},
		"drains":         {&outbox.Stats{Ready: 9, OldestReady: time.Hour}, backlog{waits: true}},
		"stands":         {&outbox.Stats{Ready: 10, OldestReady: time.Hour}, backlog{true, true}},
		"clock set back": {&outbox.Stats{Ready: 11, OldestReady: -time.Hour}, backlog{true, true}},
		"no age":         {&outbox.Stats{Ready: 10}, backlog{true, true}},
	} {
		var c counts
		c.look(&outbox.Stats{Ready: 10})
		if got := c.look(test.now); got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}

// timedOut returns a relay's event for a call that timed out.
func timedOut(t *testing.T) (event relay.Event) {
	t.Helper()
	ob := outboxtest.New(t, outbox.Config{})
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	hangs := relay.PublisherFunc(func(ctx context.Context, _ []relay.Message) []error {
		<-ctx.Done()
		return []error{ctx.Err()}
	})
	r, err := relay.New(ob, hangs, relay.Config{PublishTimeout: time.Millisecond, Observer: relay.ObserverFunc(func(e relay.Event) {
		if _, ok := e.(relay.BreakerOpened); ok {
			event = e
			stop()
		}
	})})
	uitest.Put(t, ob, outbox.Message{Topic: "t", Type: "x"})
	if err == nil {
		err = r.Run(ctx)
	}
	if err != nil {
		t.Fatal(err)
	}
	return event
}
