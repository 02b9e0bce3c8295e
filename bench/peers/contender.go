package main

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/internal/harness/bench/baseline"
	"github.com/outbox-suite/outbox/internal/harness/bench/trial"
	"github.com/outbox-suite/outbox/relay"
)

// A queue is one instance of a contender, with its own connections.
type queue interface {
	trial.Contender
	// create creates the tables.
	create(ctx context.Context) error
}

// tuning holds the settings that a measure gives every contender.
type tuning struct {
	batch int
	poll  time.Duration // how long a peer sleeps after it has caught up
}

type opener func(ctx context.Context, d *database, t tuning) (queue, error)

// contenders returns the contenders that support the engine.
func contenders(e *engine) []contender[opener] {
	all := []contender[opener]{
		{name: "ours", open: ours{retention: relay.NoRetention}.open},
		{name: "ours-kept", open: ours{}.open},
		{name: "ours-single", open: ours{retention: relay.NoRetention, workers: 1}.open},
		{name: "ours-polling", open: ours{apart: true}.open, pacedOnly: true},
		{name: "ours-three", open: ours{instances: 3}.open, pacedOnly: true},
		{name: "loop-update", open: openLoop(false)},
		{name: "loop-delete", open: openLoop(true)},
	}
	if e == sqliteEngine {
		all = append(all, contender[opener]{name: "ours-two-lanes", open: ours{retention: relay.NoRetention, lanes: 2}.open})
	} else {
		all = append(all,
			contender[opener]{name: "watermill", open: mill{deletes: true}.open},
			contender[opener]{name: "watermill-kept", open: mill{}.open},
			contender[opener]{name: "watermill-indexed", open: mill{indexed: true}.open},
			contender[opener]{name: "watermill-offsets", open: mill{offsets: true}.open})
	}
	if e == postgresEngine {
		all = append(all,
			contender[opener]{name: "river", open: openRiver},
			contender[opener]{name: "ours-notify", open: ours{apart: true, notify: true}.open, pacedOnly: true})
	}
	return all
}

// ours is this project's outbox, with default settings except for the batch.
type ours struct {
	retention time.Duration
	apart     bool // the producer cannot wake the relay, as if it ran in another process
	notify    bool
	instances int // if set, so many relays run, and each commit wakes one of them
	workers   int
	lanes     int

	trial.Ours
}

func (o ours) open(_ context.Context, d *database, t tuning) (queue, error) {
	db, err := d.pool("")
	if err != nil {
		return nil, err
	}
	o.InTx, o.Config = true, relay.Config{Batch: t.batch, Workers: o.workers, Retention: o.retention, Listen: o.notify}
	o.Outbox, err = outbox.New(db, d.dialect, outbox.Config{Lanes: o.lanes, Notify: o.notify})
	return o, err
}

func (o ours) create(ctx context.Context) error {
	_, err := o.Outbox.Migrate(ctx)
	return err
}

// loop is the hand-written relay, on the fastest driver.
type loop struct {
	*trial.Loop
	db *sql.DB
}

func openLoop(deletes bool) opener {
	return func(ctx context.Context, d *database, t tuning) (queue, error) {
		db, err := d.fastPool(ctx, "")
		if err != nil {
			return nil, err
		}
		return loop{&trial.Loop{
			Dialect: d.dialect, Base: baseline.Lean(d.base), Lean: true,
			Tables: baseline.Tables{Loop: "messages", Business: "business"}, Begin: trial.PoolOf(db.BeginTx),
			Batch: t.batch, Pause: t.poll, Delete: deletes,
			Level: sql.LevelReadCommitted, // MySQL's default level would lock gaps and block producers
		}, d.own}, nil
	}
}

func (l loop) create(ctx context.Context) error { return l.Tables.Create(ctx, l.db, l.Base) }
