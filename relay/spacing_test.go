package relay_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/relay"
)

// A pause between reads would gather nothing from a producer that awaits each publish, however many messages it commits at once.
func TestAwaitedPublishesDoNotPause(t *testing.T) {
	level.Long(t, "measures the pace under a large load")
	const commits = 2000
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			var published chan struct{}
			watch := func(s *embedded) {
				published = make(chan struct{}, size)
				s.b.answer = func(context.Context, relay.Message) error {
					published <- struct{}{}
					return nil
				}
			}
			embed(t, true, watch, func(s *embedded) {
				began := time.Now()
				for n := range commits {
					var keys []string
					for i := range size {
						keys = append(keys, fmt.Sprint(n, "-", i))
						s.m.enqueue(t, s.o, outbox.Message{Key: keys[i]})
					}
					s.o.WakeKeys(keys...)
					for range size {
						<-published
					}
				}
				if each, most := time.Since(began)/commits, queryTime*12/10; each > most {
					t.Errorf("a commit took %v, want at most %v", each, most)
				}
			})
		})
	}
}

// Commits at even intervals never share a read unless the relay pauses.
func TestEvenCommitsShareReads(t *testing.T) {
	const commits = 2000
	embed(t, true, nil, func(s *embedded) {
		s.traffic(50, 150) // after these, the relay has stopped pausing
		s.searches.Store(0)
		for n := range commits {
			s.m.send(t, s.o, fmt.Sprint(n))
			time.Sleep(2 * queryTime)
		}
		if each := float64(s.searches.Load()) / commits; each > 0.6 {
			t.Errorf("%.2f searches for each message, want at most 0.6", each)
		}
	})
}
