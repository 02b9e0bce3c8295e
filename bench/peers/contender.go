package main

import (
	"context"
	"time"

	wsql "github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"

	"github.com/outbox-suite/outbox/relay"
)

// A queue is one instance of a contender, with its own connections.
type queue interface {
	// create creates the tables.
	create(ctx context.Context) error
	// send commits messages in one transaction.
	send(ctx context.Context, messages ...event) error
	// relay publishes to b until stop is closed. It should keep its connections when it stops.
	relay(ctx context.Context, b *broker, stop <-chan struct{}) error
	// pool returns the pool that relay uses.
	pool() wsql.Beginner
}

// tuning holds the settings that a measure gives every contender.
type tuning struct {
	batch int
	poll  time.Duration // how long a peer sleeps after it has caught up
}

type opener func(ctx context.Context, d *database, t tuning) (queue, error)

type contender struct {
	name      string
	open      opener
	pacedOnly bool // it differs from another contender only in how it learns of new messages
}

// contenders returns the contenders that support the engine.
func contenders(e *engine) []contender {
	all := []contender{
		{name: "ours", open: ours{retention: relay.NoRetention}.open},
		{name: "ours-kept", open: ours{}.open},
		{name: "ours-single", open: ours{retention: relay.NoRetention, workers: 1}.open},
		{name: "ours-polling", open: ours{apart: true}.open, pacedOnly: true},
		{name: "loop-update", open: loop{mark: "UPDATE messages SET published_at = " + e.now}.open},
		{name: "loop-delete", open: loop{mark: "DELETE FROM messages"}.open},
	}
	if e == sqliteEngine {
		all = append(all, contender{name: "ours-two-lanes", open: ours{retention: relay.NoRetention, lanes: 2}.open})
	} else {
		all = append(all,
			contender{name: "watermill", open: mill{}.open},
			contender{name: "watermill-offsets", open: mill{keeps: true}.open})
	}
	if e == postgresEngine {
		all = append(all,
			contender{name: "river", open: openRiver},
			contender{name: "ours-notify", open: ours{apart: true, notify: true}.open, pacedOnly: true})
	}
	return all
}
