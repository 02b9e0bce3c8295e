package consumer_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/await"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/outboxtest"
	"github.com/outbox-suite/outbox/receive"
	"github.com/outbox-suite/outbox/relay"
)

const (
	backlogLimit    = 100
	payments        = 20
	mailsPerPayment = 20
)

// A mailer is a consumer of many mails and a few payments. It is also their source.
type mailer struct {
	*fixture
	keys       int // of the mails
	down       atomic.Bool
	sent, paid atomic.Int64
}

// withMailers runs a test for mails without a key, with a few keys, and with one each.
func withMailers(t *testing.T, test func(*mailer)) {
	t.Helper()
	for _, keys := range []int{0, 1, 7, payments * mailsPerPayment} {
		t.Run(fmt.Sprint(keys, " keys"), func(t *testing.T) {
			level.LongUnless(t, keys == 7)
			t.Parallel()
			test(newMailer(t, keys, backlogLimit/10))
		})
	}
}

func newMailer(t *testing.T, keys, batch int) *mailer {
	t.Helper()
	m := &mailer{fixture: &fixture{t: t}, keys: keys}
	var err error
	m.Consumer, err = consumer.New(outboxtest.New(t, outbox.Config{Lanes: 1}), consumer.Config{
		Name: "mailer", Source: m, Logger: slog.New(slog.DiscardHandler),
		Receive: receive.Config{Plain: true, MaxBacklog: backlogLimit},
		Relay:   relay.Config{Batch: batch, BreakerMin: 100 * time.Millisecond, BreakerMax: 100 * time.Millisecond},
	})
	m.must(err)
	consumer.Handle(m.Consumer, outbox.Event[int]{Type: "payment"}, func(context.Context, *sql.Tx, int) error {
		m.paid.Add(1)
		return nil
	})
	return m
}

func (*mailer) String() string { return "mails and payments" }

func (m *mailer) Receive(ctx context.Context, sink receive.Sink) error {
	for p := range payments {
		var batch []receive.Delivery
		for i := range mailsPerPayment {
			n := p*mailsPerPayment + i
			mail := receive.Delivery{Topic: "mail", ID: fmt.Sprint(n), Body: []byte("1")}
			if m.keys > 0 {
				mail.Key = fmt.Sprint(n % m.keys)
			}
			batch = append(batch, mail)
		}
		batch = append(batch, receive.Delivery{Topic: "payment", ID: fmt.Sprint(p), Body: []byte("1")})
		if err := sink.Store(ctx, batch); err != nil {
			return err
		}
	}
	<-ctx.Done()
	return ctx.Err()
}

// handleMails adds a handler that takes the given time, unless the provider is down.
func (m *mailer) handleMails(each time.Duration) {
	m.Use(func(ctx context.Context, message relay.Message, next func(context.Context) (consumer.Outcome, error)) (consumer.Outcome, error) {
		if message.Type == "mail" && !m.down.Load() {
			time.Sleep(each) // outside the transaction, so that the receiver can fill the backlog
		}
		return next(ctx)
	})
	consumer.Handle(m.Consumer, outbox.Event[int]{Type: "mail"}, func(context.Context, *sql.Tx, int) error {
		if m.down.Load() {
			return consumer.Unavailable(errors.New("the provider is down"))
		}
		m.sent.Add(1)
		return nil
	})
}

func (m *mailer) start() {
	var running sync.WaitGroup
	m.t.Cleanup(running.Wait)
	running.Go(func() {
		if err := m.Run(m.t.Context()); err != nil {
			m.t.Error(err)
		}
	})
}

func (m *mailer) awaitPayments() {
	m.t.Helper()
	await.True(m.t, "all payments", func() bool { return m.paid.Load() == payments })
}

func TestMissingHandlerStopsNoOtherType(t *testing.T) {
	withMailers(t, func(m *mailer) {
		m.start()
		m.awaitPayments()
	})
}

func TestOutageStopsNoOtherType(t *testing.T) {
	withMailers(t, func(m *mailer) {
		m.handleMails(0)
		m.down.Store(true)
		m.start()
		m.awaitPayments()
		m.down.Store(false)
		await.True(m.t, "all mails", func() bool { return m.sent.Load() >= payments*mailsPerPayment })
	})
}

// The backlog of a slow handler counts only until it has met the outage.
func TestOutageEndsAFullBacklog(t *testing.T) {
	withMailers(t, func(m *mailer) {
		m.handleMails(50 * time.Millisecond)
		m.start()
		await.True(m.t, "the first mails", func() bool { return m.sent.Load() >= 50 })
		waiting := m.Receiver().State().Stored - m.sent.Load() - m.paid.Load()
		if waiting > 2*backlogLimit {
			m.t.Errorf("%d messages wait for a handler that works, with a limit of %d", waiting, backlogLimit)
		}
		m.down.Store(true)
		m.awaitPayments()
	})
}

// The limit is below one read of the relay, which therefore sees nothing wait behind the mails.
func TestSlowFailuresStopNoOtherType(t *testing.T) {
	for name, failure := range map[string]error{
		"unavailable": consumer.Unavailable(context.DeadlineExceeded),
		"unmarked":    context.DeadlineExceeded,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newMailer(t, 0, 5*backlogLimit)
			var tries atomic.Int64
			consumer.Handle(m.Consumer, outbox.Event[int]{Type: "mail"}, func(context.Context, *sql.Tx, int) error { return failure })
			m.Use(func(ctx context.Context, message relay.Message, next func(context.Context) (consumer.Outcome, error)) (consumer.Outcome, error) {
				if message.Type == "mail" {
					tries.Add(1)
					time.Sleep(300 * time.Millisecond)
				}
				return next(ctx)
			})
			m.start()
			m.awaitPayments()
			if beyondLimit := int64(payments*mailsPerPayment - 2*backlogLimit); tries.Load() >= beyondLimit {
				t.Errorf("the payments waited for %d tries of mails", tries.Load())
			}
		})
	}
}
