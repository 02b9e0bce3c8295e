package debezium

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/consumer"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/publish/kafka"
)

const producers, accounts = 3, 8

// A step is the nth change of an account.
type step struct{ Account, N int }

var (
	stepped     = outbox.Event[step]{Topic: orders, Type: "stepped"}
	sampled     = outbox.Event[struct{}]{Type: "sample.é", Codec: anything{}}
	errRollback = errors.New("roll back")
)

// anything accepts any payload.
type anything struct{ outbox.Codec[struct{}] }

func (anything) Decode([]byte) (struct{}, error) { return struct{}{}, nil }

// produce commits steps until stop is called. The producers compete for the accounts, and roll some transactions back.
func (s *shop) produce() (stop func()) {
	s.exec(s.db, "CREATE TABLE accounts (id int PRIMARY KEY, n int NOT NULL)")
	for id := range accounts {
		s.exec(s.db, fmt.Sprintf("INSERT INTO accounts VALUES (%d, 0)", id))
	}
	var running sync.WaitGroup
	stopped := make(chan struct{})
	seed := level.Seed(s.t)
	for i := range uint64(producers) {
		dice := rand.New(rand.NewPCG(seed, i))
		change := func(ctx context.Context, tx *sql.Tx) error { return s.change(ctx, tx, dice) }
		running.Go(func() {
			for {
				select {
				case <-stopped:
					return
				case <-time.After(s.pause()):
				}
				if err := s.box.InTx(context.Background(), nil, change); err != nil && !errors.Is(err, errRollback) {
					s.t.Errorf("produce: %v", err)
					return
				}
			}
		})
	}
	stop = sync.OnceFunc(func() { close(stopped); running.Wait() })
	s.t.Cleanup(stop)
	return stop
}

// pause returns a producer's time between transactions. While the test waits for Kafka Connect, a full load would only slow that down.
func (s *shop) pause() time.Duration {
	if s.hurry.Load() {
		return 60 * time.Millisecond
	}
	return 600 * time.Millisecond
}

// change takes one to three steps on an account.
func (s *shop) change(ctx context.Context, tx *sql.Tx, dice *rand.Rand) error {
	id, steps, last := dice.IntN(accounts), 1+dice.IntN(3), 0
	if _, err := tx.ExecContext(ctx, fmt.Sprintf("UPDATE accounts SET n = n + %d WHERE id = %d", steps, id)); err != nil {
		return err
	}
	if err := tx.QueryRowContext(ctx, fmt.Sprint("SELECT n FROM accounts WHERE id = ", id)).Scan(&last); err != nil {
		return err
	}
	for n := last - steps + 1; n <= last; n++ {
		if _, err := stepped.Enqueue(ctx, s.box, tx, fmt.Sprint("account-", id), step{id, n}); err != nil {
			return err
		}
	}
	if dice.IntN(10) == 0 {
		return errRollback
	}
	return nil
}

// consume runs our consumer until the test ends. It writes each step to the table effects, and returns the samples by id.
func (s *shop) consume() *sync.Map {
	s.exec(s.db, "CREATE TABLE effects (pos serial PRIMARY KEY, account int NOT NULL, n int NOT NULL)")
	source, err := kafka.NewSource(s.broker, kafka.SourceConfig{Topics: []string{orders, samples}})
	ok(s.t, err)
	logger := slog.New(slog.NewTextHandler(s.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	billing, err := consumer.Open(s.t.Context(), s.db, s.dialect(), consumer.Config{Name: "billing", Source: source, Logger: logger})
	ok(s.t, err)
	consumer.Handle(billing, stepped, func(ctx context.Context, tx *sql.Tx, v step) error {
		_, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO effects (account, n) VALUES (%d, %d)", v.Account, v.N))
		return err
	})
	var handled sync.Map
	consumer.Handle(billing, sampled, func(ctx context.Context, _ *sql.Tx, _ struct{}) error {
		m := consumer.Message(ctx).Message
		m.Payload = bytes.Clone(m.Payload)
		handled.Store(m.ID, m)
		return nil
	})
	done := make(chan error)
	go func() { done <- billing.Run(s.t.Context()) }()
	s.t.Cleanup(func() { ok(s.t, <-done) })
	return &handled
}

func (s *shop) committed() int { return s.count("SELECT sum(n) FROM accounts") }

// flow waits until the producers have committed a good many more steps.
func (s *shop) flow() {
	s.t.Helper()
	s.hurry.Store(true)
	defer s.hurry.Store(false)
	want := s.committed() + 200
	s.await("more steps", func() bool { return s.committed() >= want })
}

// checkEffects lets the producers go on, and then checks all steps so far.
func (s *shop) checkEffects(after string) {
	s.t.Helper()
	s.flow()
	s.checkSteps(after)
}

// checkSteps waits until the consumer has applied as many steps as are committed now. Each account's
// effects must count 1, 2, 3.
func (s *shop) checkSteps(after string) {
	s.t.Helper()
	want := s.committed()
	s.await(fmt.Sprintf("%d effects after %s", want, after), func() bool { return s.count("SELECT count(*) FROM effects") >= want })
	rows, err := s.db.QueryContext(s.t.Context(), "SELECT account, n FROM effects ORDER BY pos")
	ok(s.t, err)
	defer func() { _ = rows.Close() }()
	var last [accounts]int
	for rows.Next() {
		var v step
		ok(s.t, rows.Scan(&v.Account, &v.N))
		if last[v.Account]++; v.N != last[v.Account] {
			s.t.Fatalf("after %s, effect %d of account %d is step %d", after, last[v.Account], v.Account, v.N)
		}
	}
	ok(s.t, rows.Err())
	s.t.Logf("after %s: %d effects, once and in order", after, want)
}

func (s *shop) checkNoneDead() {
	s.t.Helper()
	if dead := s.count("SELECT count(*) FROM billing_parked WHERE state = 'dead'"); dead > 0 {
		s.t.Fatalf("the consumer has %d dead messages", dead)
	}
}
