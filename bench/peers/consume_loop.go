package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"hash/crc32"
	"strconv"

	wsql "github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// The headers that hold a message's id and key on NATS.
const idHeader, keyHeader = "ce-id", "ce-subject"

// peerPool opens a peer's pool. SQLite has one writer, so there the handlers queue for one connection, and never
// sleep in its busy handler.
func (t *consumerTrial) peerPool(ctx context.Context) (wsql.Beginner, error) {
	if t.db.engine != sqliteEngine {
		return t.db.fastPool(ctx, "")
	}
	db, err := t.db.pool("")
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(1)
	return wsql.BeginnerFromStdSQL(db), nil
}

// applyOnce is the peers' handler. It records the id and writes the effect in one transaction.
func (f *effects) applyOnce(ctx context.Context, pool wsql.Beginner, b *trial.Broker, id string, payload []byte) error {
	var e event
	if err := json.Unmarshal(payload, &e); err != nil {
		return err
	}
	var recorded int64
	err := trial.InTx(ctx, pool.BeginTx, sql.TxOptions{}, func(tx wsql.Tx) error {
		result, err := tx.ExecContext(ctx, f.recordID, id)
		if err != nil {
			return err
		}
		recorded, err = result.RowsAffected()
		if err != nil || recorded == 0 {
			return err
		}
		return apply(ctx, f, tx.ExecContext, e)
	})
	if err == nil && recorded > 0 {
		b.Record(e.K, e.N)
		b.Mark(1)
	}
	return err
}

// consumeLoop returns a hand-written consumer with n durables. Each has at most one unacknowledged message,
// or a newer one could pass a redelivery.
func consumeLoop(n int) consumeFunc {
	return func(ctx context.Context, t *consumerTrial, b *trial.Broker) error {
		pool, err := t.peerPool(ctx)
		if err != nil {
			return err
		}
		group, ctx := errgroup.WithContext(ctx)
		s := t.stream.(*natsStream)
		for i, subject := range s.subjects(n) {
			group.Go(func() error {
				c, err := s.js.CreateConsumer(ctx, s.name, jetstream.ConsumerConfig{
					Durable: "loop" + strconv.Itoa(i), FilterSubject: subject, MaxAckPending: 1,
				})
				if err != nil {
					return err
				}
				return eachMessage(ctx, c, func(m jetstream.Msg) error {
					if t.effects.applyOnce(ctx, pool, b, m.Headers().Get(idHeader), m.Data()) != nil {
						return m.Nak()
					}
					return m.Ack()
				})
			})
		}
		return group.Wait()
	}
}

func eachMessage(ctx context.Context, c jetstream.Consumer, f func(jetstream.Msg) error) error {
	messages, err := c.Messages()
	if err != nil {
		return err
	}
	defer messages.Stop()
	defer context.AfterFunc(ctx, messages.Stop)()
	for {
		m, err := messages.Next()
		if err == nil {
			err = f(m)
		}
		if err != nil {
			return err
		}
	}
}

// consumeWorkers is a hand-written consumer for one instance. It reads the stream in order from a
// checkpoint, without acknowledgements, and has a worker for each group of keys. A worker retries a failing
// message until it succeeds.
func consumeWorkers(ctx context.Context, t *consumerTrial, b *trial.Broker) error {
	pool, err := t.peerPool(ctx)
	if err != nil {
		return err
	}
	var from checkpoint
	var partition, seq int64
	if err := trial.InTx(ctx, trial.PoolOf(pool.BeginTx), sql.TxOptions{}, func(tx trial.Tx) error {
		return tx.Each(ctx, `SELECT id, seq FROM checkpoint`, func() { from[partition] = seq }, &partition, &seq)
	}); err != nil {
		return err
	}
	type job struct {
		delivery
		done chan struct{}
	}
	const window = 1000 // the most messages between the reader and the checkpoint
	group, ctx := errgroup.WithContext(ctx)
	var workers [partitions]chan job
	for i := range workers {
		workers[i] = make(chan job, window)
		group.Go(func() error {
			return each(ctx, workers[i], func(j job) error {
				for t.effects.applyOnce(ctx, pool, b, j.id, j.payload) != nil {
					if ctx.Err() != nil {
						return ctx.Err()
					}
				}
				close(j.done)
				return nil
			})
		})
	}
	begun := make(chan job, window)
	group.Go(func() error {
		return each(ctx, begun, func(j job) error {
			select {
			case <-j.done:
			case <-ctx.Done():
				return ctx.Err()
			}
			if j.seq%window != 0 {
				return nil
			}
			_, err := pool.ExecContext(ctx, t.effects.saveCheckpoint, j.seq, j.partition)
			return err
		})
	})
	group.Go(func() error {
		return t.stream.follow(ctx, from, func(d delivery) error {
			j := job{d, make(chan struct{})}
			return errors.Join(put(ctx, workers[crc32.ChecksumIEEE([]byte(d.key))%partitions], j), put(ctx, begun, j))
		})
	})
	return group.Wait()
}

// each calls f for the values from c until f fails or ctx ends.
func each[T any](ctx context.Context, c <-chan T, f func(T) error) (err error) {
	for err == nil {
		select {
		case v := <-c:
			err = f(v)
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return err
}

func put[T any](ctx context.Context, c chan<- T, v T) error {
	select {
	case c <- v:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
