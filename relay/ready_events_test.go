package relay_test

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	"github.com/outbox-suite/outbox/internal/testing/uitest"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/relay"
)

func problem(p *readiness.Progress) string {
	if err := p.Err(); err != nil {
		return err.Error()
	}
	return ""
}

// Repeated failures make the relay unready, even though it polls.
func TestFailingSteps(t *testing.T) {
	denied, waiting := errors.New("permission denied"), errors.New("lock timeout")
	classify := func(err error) dialect.Class {
		if errors.Is(err, waiting) {
			return dialect.Conflict
		}
		return dialect.Other
	}
	type events = []relay.Event // the events are 20 s apart
	claim, settle := relay.Erred{Op: "claim", Err: denied}, relay.SettleRetried{Lane: 1, Err: denied}
	surface, waits := relay.Erred{Op: "surface", Err: denied}, relay.Erred{Op: "surface", Err: waiting}
	for name, test := range map[string]struct {
		events events
		want   string
	}{
		"none":             {events{relay.Polled{}, relay.Polled{}, relay.Polled{}}, ""},
		"claims":           {events{claim, relay.Polled{}, claim, relay.Polled{}, claim}, "failed to claim for"},
		"settles":          {events{settle, settle, relay.Polled{}, settle}, "failed to settle for"},
		"reads":            {events{relay.Erred{Op: "read ready"}, relay.Claimed{}, relay.Erred{Op: "read ready"}}, "failed to read ready for"},
		"not for long":     {events{claim, relay.Polled{}}, ""},
		"a lane is had":    {events{claim, claim, relay.Claimed{}, claim}, ""},
		"settled again":    {events{settle, settle, relay.Settled{Lane: 2}, settle}, ""},
		"others' business": {events{waits, waits, waits}, ""},
		"surfacing":        {events{surface, relay.Claimed{}, surface, waits}, "failed to surface for"},
		"surfaced again":   {events{surface, surface, relay.Surfaced{}, surface}, ""},
		"purges":           {events{relay.Erred{Op: "purge", Err: denied}, relay.Erred{Op: "purge", Err: denied}, relay.Polled{}}, ""},
		"long ago":         {events{claim, claim, claim, nil, nil, nil, nil, nil, nil, nil}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				p := readiness.NewProgress(classify, 0, 0, 0)
				for _, e := range test.events {
					if e != nil {
						relay.NoteProgress(p, e)
					}
					time.Sleep(20 * time.Second)
				}
				if got := problem(p); (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
					t.Errorf("got %q, want %q", got, test.want)
				}
			})
		})
	}
}

// Failures still form one streak if each takes as long as a long lease.
func TestStepFailsSlowly(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const lease = 5 * time.Minute
		p := readiness.NewProgress(nil, lease, 0, 0)
		for range 3 {
			relay.NoteProgress(p, relay.Erred{Op: "read ready"})
			time.Sleep(lease)
		}
		if got := problem(p); !strings.Contains(got, "failed to read ready for 15m") {
			t.Errorf("got %q, want failed reads for 15m", got)
		}
	})
}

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
		"all is paused":           {"", []relay.Event{away, paused}, ""},
		"a topic is paused":       {"", []relay.Event{topic}, "have not moved"},
		"paused for the broker":   {takeOne, []relay.Event{away, topic}, ""},
		"no broker, and a pause":  {takeOne, []relay.Event{topic, away}, "for an unavailable destination"},
		"empty":                   {takeAll, nil, ""},
		"this relay drains":       {"", []relay.Event{relay.Settled{Published: 1}}, ""},
		"another relay drains":    {takeOne, nil, ""},
		"parked for the broker":   {takeOne, []relay.Event{away, relay.BreakerClosed{Topic: "t"}}, "for an unavailable destination"},
		"no broker, and no work":  {takeAll, []relay.Event{away}, ""},
		"the broker is back":      {takeOne, []relay.Event{away, relay.BreakerClosed{}}, ""},
		"calls time out":          {takeOne, []relay.Event{timedOut(t)}, "for an unavailable destination"},
		"parked for just a topic": {takeOne, []relay.Event{relay.BreakerOpened{Topic: "t"}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				ob := outboxtest.New(t, outbox.Config{})
				uitest.Put(t, ob, slices.Repeat([]outbox.Message{{Topic: "t", Type: "x"}}, 20)...)
				p := readiness.NewProgress(nil, 0, 0, 0)
				var heads readiness.Heads
				want := func(text string) {
					t.Helper()
					if got := problem(p); (got == "") != (text == "") || !strings.Contains(got, text) {
						t.Errorf("got %q, want %q", got, text)
					}
				}
				for i := range 4 {
					want("")
					if _, err := ob.DB().ExecContext(t.Context(), cmp.Or(test.sql, "SELECT 1")); err != nil {
						t.Fatal(err)
					}
					for _, e := range test.events {
						relay.NoteProgress(p, e)
					}
					for range 2 + i/3 {
						time.Sleep(readiness.LookEvery)
						b, err := heads.Look(t.Context(), ob)
						if err != nil {
							t.Fatal(err)
						}
						p.Saw(b)
					}
				}
				want(test.want)
				relay.NoteProgress(p, relay.Settled{Published: 1})
				want("")
			})
		})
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
