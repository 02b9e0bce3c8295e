package main

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

const schema = `CREATE TABLE endpoints (
	topic   TEXT PRIMARY KEY,
	url     TEXT NOT NULL,
	secrets TEXT NOT NULL,
	enabled BOOLEAN NOT NULL DEFAULT TRUE
)`

// A service sends webhooks to its customers. Each has a topic.
type service struct {
	db       *sql.DB
	box      *outbox.Outbox
	departed sync.Map // the topics whose endpoints are to be disabled
}

func (s *service) lookup(ctx context.Context, topic string) (webhook.Endpoint, error) {
	var url, secrets string
	err := s.db.QueryRowContext(ctx, "SELECT url, secrets FROM endpoints WHERE topic = ? AND enabled", topic).Scan(&url, &secrets)
	if errors.Is(err, sql.ErrNoRows) {
		err = webhook.ErrGone
	}
	return webhook.Endpoint{URL: url, Secrets: strings.Fields(secrets)}, err
}

func (s *service) deliver(ctx context.Context, cfg webhook.Config) error {
	hooks, err := webhook.NewLookup(s.lookup, cfg)
	if err != nil {
		return err
	}
	defer func() { _ = hooks.Close() }()
	r, err := relay.New(s.box, hooks, relay.Config{
		Tenant:   "topic",
		Observer: relay.Observers(s, relay.NewLog(s.box, relay.LogConfig{})),
	})
	if err != nil {
		return err
	}
	return r.Run(ctx)
}

// giveUpAfter sets a TTL for the whole outbox.
func (s *service) giveUpAfter(ctx context.Context, ttl time.Duration) error {
	operator, err := s.box.As("webhooks", "customers leave without notice")
	if err != nil {
		return err
	}
	return operator.Expire(ctx, outbox.Scope{}, ttl)
}

// Observe must return quickly, so it only notes the topic.
func (s *service) Observe(e relay.Event) {
	switch e := e.(type) {
	case relay.Died:
		if errors.Is(e.Err, webhook.ErrGone) { // from the lookup, or a 410
			s.departed.Store(e.Topic, true)
		}
	case relay.Expired:
		s.departed.Store(e.Topic, true)
	}
}

func (s *service) disable(ctx context.Context, topic string) error {
	if _, err := s.db.ExecContext(ctx, "UPDATE endpoints SET enabled = FALSE WHERE topic = ?", topic); err != nil {
		return err
	}
	waiting := outbox.Filter{Topic: topic, States: []string{outbox.Dead, outbox.Held, outbox.Retry}}
	_, err := s.box.Discard(ctx, waiting, 0)
	return err
}

// disableDeparted disables the noted endpoints and discards their messages. Call it every second or so.
//
// A crash can lose a note. The alert OutboxDeadMessages then shows what is left to discard. With Config.GonePause, a 410
// makes no dead letter, so only the TTL disables that endpoint. A URL whose 502 to 504 keep delaying its host can expire
// its neighbors' messages, and so disable them too.
func (s *service) disableDeparted(ctx context.Context) {
	for topic := range s.departed.Range {
		s.departed.Delete(topic)
		if err := s.disable(ctx, topic.(string)); err != nil {
			slog.WarnContext(ctx, "cannot disable an endpoint", "topic", topic, "error", err)
			s.departed.Store(topic, true)
		}
	}
}
