package recoverytest

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

var (
	busy  = []string{"busy 1", "busy 2", "busy 3"} // these keys get further messages after the loss
	quiet = []string{"quiet 1", "quiet 2"}
	keys  = slices.Concat(busy, quiet)
)

// lostRounds is how many steps of each key the broker loses.
const lostRounds = 2

// steps has the numbers of each key's messages, in their order.
type steps map[string][]int

// A shop is a producer whose messages count up in each key.
type shop struct {
	t         *testing.T
	broker    Broker
	topic     string
	step      outbox.Event[int]
	outbox    *outbox.Outbox
	publisher relay.Publisher
	last      map[string]int
	shipped   int64
}

// newShop returns a producer with a history, which its log has and the broker lacks.
func newShop(t *testing.T, b Broker) *shop {
	s := &shop{t: t, broker: b, outbox: outboxtest.New(t, outbox.Config{}), last: make(map[string]int)}
	var err error
	s.topic, err = b.Topic(t.Context())
	s.must(err)
	s.step = outbox.Event[int]{Topic: s.topic, Type: "step"}
	s.enqueue(append([]string{"old"}, keys...)...)
	s.must(outboxtest.Drain(t.Context(), s.outbox, new(outboxtest.Publisher)))
	time.Sleep(10 * time.Millisecond) // a database's clock may count only milliseconds
	s.publisher, err = b.Publisher(t.Context())
	s.must(err)
	if closer, ok := s.publisher.(io.Closer); ok {
		t.Cleanup(func() { _ = closer.Close() })
	}
	return s
}

func (s *shop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *shop) producer() receive.Producer {
	return receive.Producer{Outbox: s.outbox, Topics: []string{s.topic}}
}

// slowProducer is like producer, but its log fails for a time, from the first statement on.
func (s *shop) slowProducer(silence time.Duration) receive.Producer {
	first := sync.OnceValue(time.Now)
	db := sqlhook.Open(s.outbox.DB(), sqlhook.Hooks{Before: func(sqlhook.Statement) error {
		if time.Since(first()) < silence {
			return errors.New("no answer")
		}
		return nil
	}})
	s.t.Cleanup(func() { _ = db.Close() })
	p := s.producer()
	var err error
	p.Outbox, err = outbox.New(db, s.outbox.Dialect(), outbox.Config{})
	s.must(err)
	return p
}

// enqueue adds the next step of each key.
func (s *shop) enqueue(keys ...string) {
	s.t.Helper()
	var last map[string]int
	s.must(s.outbox.InTx(s.t.Context(), nil, func(ctx context.Context, tx *sql.Tx) error {
		last = maps.Clone(s.last)
		for _, key := range keys {
			last[key]++
			if _, err := s.step.Enqueue(ctx, s.outbox, tx, key, last[key]); err != nil {
				return err
			}
		}
		return nil
	}))
	s.last, s.shipped = last, s.shipped+int64(len(keys))
}

// ship is like enqueue, and runs a relay until the broker has all messages.
func (s *shop) ship(keys ...string) {
	s.t.Helper()
	s.enqueue(keys...)
	await.NoError(s.t, "the relay", func(ctx context.Context) error { return outboxtest.Drain(ctx, s.outbox, s.publisher) })
}

// since returns all steps from a service's start on.
func (s *shop) since(v *service) steps {
	all := make(steps)
	for key, last := range s.last {
		for n := v.before[key] + 1; n <= last; n++ {
			all[key] = append(all[key], n)
		}
	}
	return all
}

// suffer lets a service handle one step of each key and stop. The broker then loses the next steps. A second service
// starts, which suffer returns, and the busy keys go on.
func (s *shop) suffer(billing *service) (mailer *service) {
	stop := billing.start()
	billing.awaitJoined()
	s.ship(keys...)
	billing.awaitSteps(s.since(billing))
	stop()
	for range lostRounds {
		s.ship(keys...)
	}
	s.must(s.broker.Lose(s.t.Context(), s.topic, billing.name))

	mailer = s.newService("mailer")
	mailer.start()
	mailer.awaitJoined()
	s.ship(busy...)
	return mailer
}

// finish checks both services. A step of each key must have followed the recovery, so that nothing is still on its way.
func (s *shop) finish(billing *service, want steps, mailer *service) {
	s.t.Helper()
	billing.awaitSteps(want)
	mailer.awaitSteps(s.since(mailer))
	mailer.wantNoNotice()
}
