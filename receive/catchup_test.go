package receive_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/bubble"
	_ "github.com/outbox-suite/outbox/internal/testing/goclock"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
)

// A shipper is a producer of steps, whose payloads count up in each key.
type shipper struct {
	*fixture
	last map[string]int
}

func newShipper(t *testing.T) *shipper {
	t.Helper()
	return &shipper{&fixture{t: t, o: outboxtest.New(t, outbox.Config{})}, make(map[string]int)}
}

func (s *shipper) producer() receive.Producer {
	return receive.Producer{Outbox: s.o, Topics: []string{"steps"}}
}

// enqueue adds the next step of each key, and returns the steps as a broker would deliver them.
func (s *shipper) enqueue(topic string, keys ...string) (deliveries []receive.Delivery) {
	s.t.Helper()
	var messages []outbox.Message
	for _, key := range keys {
		s.last[key]++
		m := outbox.Message{ID: uuid.New(), Topic: topic, Key: key, Type: "step", Payload: fmt.Append(nil, s.last[key])}
		messages, deliveries = append(messages, m), append(deliveries, event(s.t, m))
	}
	s.add(messages...)
	return deliveries
}

func (s *shipper) add(messages ...outbox.Message) {
	s.t.Helper()
	tx, err := s.o.DB().BeginTx(s.t.Context(), nil)
	s.must(err)
	_, err = s.o.Enqueue(s.t.Context(), tx, messages...)
	s.must(errors.Join(err, tx.Commit()))
}

// ship is like enqueue in the topic steps, and publishes.
func (s *shipper) ship(keys ...string) []receive.Delivery {
	s.t.Helper()
	deliveries := s.enqueue("steps", keys...)
	s.drain()
	time.Sleep(time.Second)
	return deliveries
}

// stepsByKey drains the consumer, and returns each key's steps in their order.
func (f *fixture) stepsByKey() map[string][]int {
	f.t.Helper()
	steps := make(map[string][]int)
	for _, m := range f.drain() {
		n, err := strconv.Atoi(string(m.Payload))
		f.must(err)
		steps[m.Key] = append(steps[m.Key], n)
	}
	return steps
}

func (f *fixture) wantStepsByKey(want map[string][]int) {
	f.t.Helper()
	if got := f.stepsByKey(); !maps.EqualFunc(got, want, slices.Equal) {
		f.t.Errorf("got the steps %v, want %v", got, want)
	}
}

func (f *fixture) catchUp(from *shipper, opts receive.CatchUpOptions) receive.CatchUpResult {
	f.t.Helper()
	opts.Who = "ann"
	if opts.Since.IsZero() {
		opts.Since = time.Now().Add(-time.Hour)
	}
	result, err := receive.CatchUp(f.t.Context(), from.producer(), f.o, opts)
	f.must(err)
	result.Since = time.Time{}
	return result
}

func wantResult(t *testing.T, got, want receive.CatchUpResult) {
	t.Helper()
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestCatchUpBringsRefusedMessagesOnRequest(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, f := newShipper(t), start(t, receive.Config{MaxPayload: 1024})
		large := p.ship("a", "b")
		for i := range large {
			large[i].Body = append(large[i].Body, make([]byte, 2000)...)
		}
		f.store(append(large, p.ship("b")...)...)
		f.drain()
		_, err := f.o.Discard(t.Context(), outbox.Filter{All: true}, 0)
		f.must(err)
		f.wantStepsByKey(map[string][]int{"b": {2}})
		wantResult(t, f.catchUp(p, receive.CatchUpOptions{}), receive.CatchUpResult{Published: 3})
		wantResult(t, f.catchUp(p, receive.CatchUpOptions{Refused: true}), receive.CatchUpResult{Published: 3, Filled: 1, LeftKeys: 1, Left: 1})
		f.wantStepsByKey(map[string][]int{"a": {1}})
	})
}

func TestCatchUpBringsAReplayWithoutItsDeadline(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, f := newShipper(t), start(t, receive.Config{})
		f.store(p.ship("first")...)
		p.add(outbox.Message{Topic: "steps", Key: "late", Type: "step", Payload: []byte("1"), Deadline: time.Now().Add(-time.Hour)})
		p.drain()
		time.Sleep(time.Second)
		_, err := p.o.Replay(t.Context(), outbox.Filter{States: []string{outbox.Expired}}, 0)
		f.must(err)
		p.ship()
		f.catchUp(p, receive.CatchUpOptions{})
		f.wantStepsByKey(map[string][]int{"first": {1}, "late": {1}})
	})
}

func TestCatchUpReordersOnRequest(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, f := newShipper(t), start(t, receive.Config{})
		f.store(p.ship("a")...)
		p.ship("a", "a")
		f.store(p.ship("a")...)
		f.drain()
		wantResult(t, f.catchUp(p, receive.CatchUpOptions{Reorder: true}), receive.CatchUpResult{Published: 4, Filled: 2})
		f.wantStepsByKey(map[string][]int{"a": {2, 3}})
		_, err := receive.CatchUp(t.Context(), receive.Producer{}, f.o, receive.CatchUpOptions{Again: true, Reorder: true})
		if !errors.Is(err, outbox.ErrInvalid) || !strings.Contains(err.Error(), "excludes again") {
			t.Errorf("with both options, got %v", err)
		}
	})
}

func TestCatchUpLeavesKeysThatHaveGoneOn(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, f := newShipper(t), start(t, receive.Config{})
		f.store(p.ship("a", "b")...)
		p.ship("a", "b", "a", "b", "")
		f.store(p.ship("b")...)
		p.ship("b")
		f.drain()

		var left []string
		opts := receive.CatchUpOptions{DryRun: true, LeftKey: func(key string, n int) { left = append(left, fmt.Sprint(key, n)) }}
		want := receive.CatchUpResult{Published: 9, Filled: 4, LeftKeys: 1, Left: 2}
		wantResult(t, f.catchUp(p, opts), want)
		f.wantStepsByKey(nil)
		opts.DryRun = false
		wantResult(t, f.catchUp(p, opts), want)
		f.wantStepsByKey(map[string][]int{"a": {2, 3}, "b": {5}, "": {1}})
		if !slices.Equal(left, []string{"b2", "b2"}) {
			t.Errorf("got the left keys %q", left)
		}

		wantResult(t, f.catchUp(p, receive.CatchUpOptions{Again: true}), receive.CatchUpResult{Published: 9, Filled: 2, Repeated: 2})
		f.wantStepsByKey(map[string][]int{"b": {2, 3, 4, 5}})
		wantResult(t, f.catchUp(p, receive.CatchUpOptions{Again: true}), receive.CatchUpResult{Published: 9})

		audit, err := f.o.Audit(t.Context(), 0, 10)
		f.must(err)
		if len(audit) != 3 || audit[1].Action != outbox.ActionCatchUp || audit[1].Changed != 4 || !strings.Contains(audit[1].Selection, "--topic steps --again") {
			t.Errorf("got the audit %+v", audit)
		}
	})
}

// Whatever a consumer has lost, each key ends with an unbroken run up to its newest step.
func TestCatchUpNeverLetsAKeyGoBack(t *testing.T) {
	random := level.Rand(t)
	bubble.Test(t, func(t *testing.T) {
		p, f := newShipper(t), start(t, receive.Config{})
		for round := range 8 {
			var keys []string
			for range 200 {
				keys = append(keys, fmt.Sprint("key-", random.IntN(300)))
			}
			lost := round > 0 && random.IntN(3) > 0
			f.store(slices.DeleteFunc(p.ship(keys...), func(receive.Delivery) bool { return lost && random.IntN(4) > 0 })...)
		}
		f.catchUp(p, receive.CatchUpOptions{})
		steps := f.stepsByKey()
		for key, got := range steps {
			if !slices.IsSorted(got) || len(slices.Compact(slices.Clone(got))) != len(got) {
				t.Errorf("%s got %v", key, got)
			}
		}
		if result := f.catchUp(p, receive.CatchUpOptions{Again: true}); !result.Complete() {
			t.Errorf("got %+v", result)
		}
		again := f.stepsByKey()
		for key, last := range p.last {
			var want []int
			for n := 1; n <= last; n++ {
				if len(want) > 0 || !slices.Contains(steps[key], n) {
					want = append(want, n)
				}
			}
			if !slices.Equal(again[key], want) {
				t.Errorf("%s had %v of %d steps, and then got %v", key, steps[key], last, again[key])
			}
		}
	})
}

func TestCatchUpSeesEveryNewerMessage(t *testing.T) {
	level.Large(t)
	for name, newer := range map[string]func(p *shipper) []receive.Delivery{
		"not settled yet": func(p *shipper) []receive.Delivery { return p.enqueue("steps", "k") },
		"in another topic": func(p *shipper) []receive.Delivery {
			defer p.drain()
			return p.enqueue("other", "k")
		},
		"discarded after a publish that timed out": func(p *shipper) []receive.Delivery {
			d := p.enqueue("steps", "k")
			_, err := p.o.Discard(p.t.Context(), outbox.Filter{Key: "k", States: []string{outbox.Ready}}, 0)
			p.must(err)
			return d
		},
		"before a replay of the missing one": func(p *shipper) []receive.Delivery {
			until := time.Now().Add(-time.Millisecond)
			d := p.ship("k")
			_, err := p.o.Replay(p.t.Context(), outbox.Filter{Key: "k", DoneUntil: until}, 0)
			p.must(err)
			p.drain()
			return d
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				p, f := newShipper(t), start(t, receive.Config{})
				p.ship("k")
				f.store(newer(p)...)
				if result := f.catchUp(p, receive.CatchUpOptions{}); result.Left != 1 || result.Filled != 0 {
					t.Errorf("got %+v, want one left", result)
				}
				f.catchUp(p, receive.CatchUpOptions{Again: true})
				f.wantStepsByKey(map[string][]int{"k": {2, 1, 2}})
			})
		})
	}
}

func TestCatchUpRepeatsNoOlderMessageWhoseIDCameAgain(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, f := newShipper(t), start(t, receive.Config{})
		first := outbox.Message{ID: uuid.New(), Topic: "steps", Key: "k", Type: "step", Payload: []byte("1")}
		send := func() {
			p.add(first)
			p.drain()
			time.Sleep(time.Second)
		}
		send()
		f.store(event(t, first))
		since := time.Now()
		p.last["k"] = 1
		p.ship("k")
		send()
		f.catchUp(p, receive.CatchUpOptions{Since: since, Again: true})
		f.wantStepsByKey(map[string][]int{"k": {1, 2}})
	})
}

func TestCatchUpPassesNoMessageOnItsWay(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, f := newShipper(t), start(t, receive.Config{})
		f.calls <- func(_ context.Context, sink receive.Sink) error { sink.Waiting(0); return nil }
		time.Sleep(time.Minute)
		late := p.ship("k", "untouched")
		since := time.Now()
		p.ship("k")
		f.catchUp(p, receive.CatchUpOptions{Since: since})
		f.wantStepsByKey(map[string][]int{"k": {1, 2}})
		f.store(late...)
		f.wantStepsByKey(map[string][]int{"untouched": {1}})
	})
}

// wantRefusal checks that a catch-up and its dry run both fail.
func (f *fixture) wantRefusal(from *shipper, opts receive.CatchUpOptions, want string) {
	f.t.Helper()
	opts.Who = "ann"
	for _, opts.DryRun = range []bool{true, false} {
		result, err := receive.CatchUp(f.t.Context(), from.producer(), f.o, opts)
		if !errors.Is(err, outbox.ErrInvalid) || !strings.Contains(err.Error(), want) {
			f.t.Errorf("got %+v and %v, want %q", result, err, want)
		}
	}
}

func TestCatchUpReachesBeforeTheFirstRunOnlyIfAsked(t *testing.T) {
	level.Large(t)
	for name, c := range map[string]struct {
		waiting int64         // at the broker
		back    time.Duration // from the first run to the span's beginning
		remedy  string
		asked   bool
		want    map[string][]int
	}{
		"in the span":            {0, time.Hour, "give --since 2000-01-01T00:00:01", false, map[string][]int{"k": {2}}},
		"in the span, and asked": {0, time.Hour, "--before-first-run", true, map[string][]int{"k": {1, 2}, "old": {1}, "": {1}}},
		"in a backlog":           {1, 0, "take what waits", false, map[string][]int{"k": {2}}},
		"in a backlog and asked": {1, 0, "--before-first-run", true, map[string][]int{"k": {1, 2}}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				p := newShipper(t)
				p.ship("k", "old", "")
				firstRun := time.Now()
				f := start(t, receive.Config{})
				f.calls <- func(_ context.Context, sink receive.Sink) error { sink.Waiting(c.waiting); return nil }
				time.Sleep(time.Minute)
				p.ship("k")
				opts := receive.CatchUpOptions{Since: firstRun.Add(-c.back)}
				f.wantRefusal(p, opts, c.remedy)
				f.wantStepsByKey(nil)

				if opts.BeforeFirstRun = c.asked; !c.asked {
					opts.Since = firstRun
					f.join()
					time.Sleep(time.Minute) // for its report
				}
				f.catchUp(p, opts)
				f.wantStepsByKey(c.want)
			})
		})
	}
}

func TestCatchUpFillsBehindRevisions(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, f := newShipper(t), start(t, receive.Config{})
		p.o = outboxtest.New(t, outbox.Config{Revisions: true})
		p.ship("k")
		f.store(p.ship("k")...)
		f.exec("INSERT INTO outbox_progress (consumer, key_hash, key, revision) VALUES ('outbox', 1, 'other', 1)")
		wantResult(t, f.catchUp(p, receive.CatchUpOptions{}), receive.CatchUpResult{Published: 2, Filled: 1})
	})
}

// An operator may give that time as the next span's beginning.
func TestCatchUpNamesATimeFromWhichTheLogIsWhole(t *testing.T) {
	result := receive.CatchUpResult{KeptSince: time.Date(2026, 1, 31, 15, 4, 5, 1000, time.UTC)}
	if doubts := result.Doubts(); len(doubts) != 1 || !strings.Contains(doubts[0], "2026-01-31T15:04:06Z") {
		t.Errorf("got the doubts %q, want the next whole second", doubts)
	}
}

func TestCatchUpSaysWhatItCannotBringBack(t *testing.T) {
	for name, c := range map[string]struct {
		harm func(p *shipper)
		want string
	}{
		"purged": {func(p *shipper) { p.exec("DELETE FROM outbox_done") }, "only since"},
		"erased": {func(p *shipper) {
			_, err := p.o.Erase(p.t.Context(), "k")
			p.must(err)
		}, "erased or purged: 1"},
		"older than the inbox": {func(*shipper) { time.Sleep(8 * 24 * time.Hour) }, "older than the consumer's inbox, and may have been handled: 1"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				p, f := newShipper(t), start(t, receive.Config{})
				f.store()
				f.stop()
				since := time.Now()
				p.ship("k")
				c.harm(p)
				result := f.catchUp(p, receive.CatchUpOptions{Since: since})
				if doubts := result.Doubts(); result.Complete() || len(doubts) != 1 || !strings.Contains(doubts[0], c.want) {
					t.Errorf("got %+v with the doubts %q, want %q", result, doubts, c.want)
				}
				f.wantStepsByKey(nil)
			})
		})
	}
}

func TestCatchUpRefuses(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p, f := newShipper(t), start(t, receive.Config{})
		f.store(p.ship("k")...)
		past := receive.CatchUpOptions{Since: time.Now().Add(-time.Hour), Who: "ann"}
		try := func(want string, from receive.Producer, to *outbox.Outbox, opts receive.CatchUpOptions) {
			t.Helper()
			if _, err := receive.CatchUp(t.Context(), from, to, opts); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		try("Topics", receive.Producer{Outbox: p.o}, f.o, past)
		try("since", p.producer(), f.o, receive.CatchUpOptions{Who: "ann"})
		try("who", p.producer(), f.o, receive.CatchUpOptions{Since: past.Since})
		try("no consumer has run", receive.Producer{Outbox: f.o, Topics: []string{"steps"}}, p.o, past)
		try("the consumer's own", receive.Producer{Outbox: f.o, Topics: []string{"steps"}}, f.o, past)
		f.must(f.o.Store().Report(t.Context(), f.o.DB(), "old", `{"source":"nats","running":true}`, time.Hour))
		try(`"old" is older than 0.9.0`, p.producer(), f.o, past)
	})
}
