package main

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/publish/webhook"
	"github.com/outbox-suite/outbox/relay"
)

const schema = `CREATE TABLE endpoints (
	topic        TEXT PRIMARY KEY,
	url          TEXT NOT NULL,
	secrets      TEXT NOT NULL,
	enabled      BOOLEAN NOT NULL DEFAULT TRUE,
	failed_hours INTEGER NOT NULL DEFAULT 0, -- the hours with a failure since the last success
	counted_hour INTEGER NOT NULL DEFAULT 0  -- the last of them, counted from 1970
)`

// maxFailedHours is the number of hours with a failure that disables an endpoint. It matches the TTL.
const maxFailedHours = 72

// A service sends webhooks to its customers. Each has a topic.
type service struct {
	db          *sql.DB
	box         *outbox.Outbox
	lastSuccess atomic.Int64 // of any endpoint, in Unix time
	succeeded   sync.Map     // by topic: whether any of the attempts that are not counted yet has succeeded
	departed    sync.Map     // the topics whose endpoints are to be disabled
}

func (s *service) lookup(ctx context.Context, topic string) (webhook.Endpoint, error) {
	var url, secrets string
	err := s.db.QueryRowContext(ctx, "SELECT url, secrets FROM endpoints WHERE topic = ? AND enabled", topic).Scan(&url, &secrets)
	if errors.Is(err, sql.ErrNoRows) {
		err = webhook.ErrGone
	} else if err == nil && strings.TrimSpace(secrets) == "" {
		err = errors.New("no secret")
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
	case relay.Attempted:
		for i, err := range e.Errors {
			if topic := e.Messages[i].Topic; err == nil {
				s.lastSuccess.Store(time.Now().Unix())
				s.succeeded.Store(topic, true)
			} else if s.blamesEndpoint(err) {
				s.succeeded.LoadOrStore(topic, false)
			}
		}
	}
}

// blamesEndpoint reports whether a failure counts against its endpoint. An expiry never does, because the service's own
// outage, pause or backlog also causes one.
func (s *service) blamesEndpoint(err error) bool {
	switch {
	case relay.IsPermanent(err): // the message may be at fault
		return false
	case relay.IsBackpressure(err) && !strings.Contains(err.Error(), "endpoint answered"): // such as the lookup's error
		return false
	}
	return time.Since(time.Unix(s.lastSuccess.Load(), 0)) < time.Hour // or else the service's own network may be down
}

// count stores an endpoint's success or failure in the table, so that all instances share it and a restart keeps it.
func (s *service) count(ctx context.Context, topic string, succeeded bool) error {
	if succeeded {
		_, err := s.db.ExecContext(ctx, "UPDATE endpoints SET failed_hours = 0 WHERE topic = ? AND failed_hours > 0", topic)
		return err
	}
	var failed int
	hour := time.Now().Unix() / 3600
	err := s.db.QueryRowContext(ctx, `UPDATE endpoints SET failed_hours = failed_hours + 1, counted_hour = ?
		WHERE topic = ? AND counted_hour < ? RETURNING failed_hours`, hour, topic, hour).Scan(&failed)
	if errors.Is(err, sql.ErrNoRows) {
		return nil
	}
	if failed >= maxFailedHours {
		s.departed.Store(topic, true)
	}
	return err
}

func (s *service) disable(ctx context.Context, topic string) error {
	if _, err := s.db.ExecContext(ctx, "UPDATE endpoints SET enabled = FALSE, failed_hours = 0 WHERE topic = ?", topic); err != nil {
		return err
	}
	waiting := outbox.Filter{Topic: topic, States: []string{outbox.Dead, outbox.Held, outbox.Retry}}
	_, err := s.box.Discard(ctx, waiting, 0)
	return err
}

// disableDeparted disables the endpoints that are gone or keep failing, and discards their messages. Call it every second or so.
//
// A crash can lose a note. The alert OutboxDeadMessages then shows what is left to discard. With Config.GonePause, a 410
// makes no dead letter, and counts like any other failure.
func (s *service) disableDeparted(ctx context.Context) {
	for topic := range s.succeeded.Range {
		succeeded, _ := s.succeeded.LoadAndDelete(topic)
		if err := s.count(ctx, topic.(string), succeeded == true); err != nil {
			slog.WarnContext(ctx, "cannot count an endpoint's attempt", "topic", topic, "error", err)
			if succeeded == true { // a lost success would keep old failures
				s.succeeded.Store(topic, true)
			}
		}
	}
	for topic := range s.departed.Range {
		s.departed.Delete(topic)
		if err := s.disable(ctx, topic.(string)); err != nil {
			slog.WarnContext(ctx, "cannot disable an endpoint", "topic", topic, "error", err)
			s.departed.Store(topic, true)
		}
	}
}
