package main

import (
	"bytes"
	"context"
	"log/slog"

	wsql "github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
)

// jobs is River with a job per message, and as many workers as a batch has messages.
type jobs struct {
	db       *pgxpool.Pool
	producer *river.Client[pgx.Tx]
	tuning
}

// Kind lets River use an event as a job's arguments.
func (event) Kind() string { return "publish" }

func riverConfig(t tuning) *river.Config {
	return &river.Config{FetchCooldown: river.FetchCooldownMin, FetchPollInterval: t.poll, Logger: slog.New(slog.DiscardHandler)}
}

func openRiver(ctx context.Context, d *database, t tuning) (queue, error) {
	pool, err := d.pgxPool(ctx)
	if err != nil {
		return nil, err
	}
	producer, err := river.NewClient(riverpgxv5.New(pool), riverConfig(t))
	return jobs{pool, producer, t}, err
}

func (j jobs) Pool() trial.Pool { return trial.PoolOf(wsql.BeginnerFromPgx(j.db).BeginTx) }

func (j jobs) create(ctx context.Context) error {
	migrator, err := rivermigrate.New(riverpgxv5.New(j.db), nil)
	if err != nil {
		return err
	}
	_, err = migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)
	return err
}

func (j jobs) Send(ctx context.Context, messages ...outbox.Message) error {
	params := make([]river.InsertManyParams, len(messages))
	for i, m := range messages {
		k, n := trial.Numbers(m.Payload)
		_, padding, _ := bytes.Cut(m.Payload, []byte(`"p":"`))
		params[i].Args = event{k, n, string(bytes.TrimSuffix(padding, []byte(`"}`)))}
	}
	return pgx.BeginFunc(ctx, j.db, func(tx pgx.Tx) error {
		_, err := j.producer.InsertManyTx(ctx, tx, params)
		return err
	})
}

func (j jobs) Relay(ctx context.Context, b *trial.Broker, stop <-chan struct{}) error {
	config := riverConfig(j.tuning)
	config.Queues = map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: j.batch}}
	config.Workers = river.NewWorkers()
	river.AddWorker(config.Workers, river.WorkFunc(func(_ context.Context, job *river.Job[event]) error {
		b.Record(job.Args.K, job.Args.N)
		return nil
	}))
	client, err := river.NewClient(riverpgxv5.New(j.db), config)
	if err != nil {
		return err
	}
	completed, unsubscribe := client.SubscribeConfig(&river.SubscribeConfig{
		ChanSize: max(1, b.Len()), // River drops events that do not fit
		Kinds:    []river.EventKind{river.EventKindJobCompleted},
	})
	defer unsubscribe()
	if err := client.Start(ctx); err != nil {
		return err
	}
	go func() {
		for range completed {
			b.Mark(1)
		}
	}()
	<-stop
	return client.Stop(ctx)
}
