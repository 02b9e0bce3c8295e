package postgres

import (
	"context"
	"sync"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// PollAbove implements [dialect.Sweeper].
func (s *store) PollAbove(ctx context.Context, db dialect.DB, owner string, floors dialect.Floors, limit int) ([]dialect.Candidate, error) {
	v, err := s.variant(ctx, db)
	if err != nil {
		return nil, err
	}
	return s.Stamped(unusable, func(stamped bool) ([]dialect.Candidate, error) {
		text := v.sql.poll
		if stamped {
			text = v.sql.pollStamped
		}
		return query(ctx, s.on(db), sqlstore.CandidateColumns, text, owner, limit, floors.Lanes, floors.Server)
	})
}

// Horizon implements [dialect.Sweeper]. It reads the sequence first. Any transaction that has taken a seq by then
// already has a transaction id, so the later statements see that transaction. It reads the rows last, so it sees those
// of every transaction that it counts as ended.
func (s *store) Horizon(ctx context.Context, db dialect.DB, floors dialect.Floors) (h dialect.Horizon, err error) {
	v, err := s.variant(ctx, db)
	if err != nil || !v.hasFloors() {
		return h, err
	}
	h.Sure = true
	var first int64
	if _, err := query1(ctx, s.on(db), []any{&h.Newest, &first}, s.sql.lastSeq); err != nil {
		return h, err
	}
	if floors.Server != 0 && floors.Server != first {
		floors.Lanes = nil
	}
	var writer oldestWriter
	if s.stall.lasts() {
		writer, err = s.oldestWriter(ctx, s.on(db))
		if err != nil {
			return h, err
		}
	}
	_, err = query1(ctx, s.on(db), []any{&h.Begun, &h.Running, &h.Server, &h.Oldest}, s.sql.horizon, floors.Lanes, first)
	if err != nil {
		return h, err
	}
	s.stall.note(h)
	if writer.server == h.Server {
		h.Running = max(h.Running, writer.number(h.Begun))
	}
	if first != h.Server {
		h.Newest = 0 // the statements reached different servers
	}
	return h, nil
}

// A stall counts the horizons that the server's oldest transaction has outlasted. Listing the locks briefly blocks other
// sessions, so it is worth it only if the stall lasts.
type stall struct {
	mu       sync.Mutex
	awaited  dialect.Horizon
	horizons int
}

func (s *stall) note(h dialect.Horizon) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.horizons++
	if h.Running >= s.awaited.Begun || h.Server != s.awaited.Server {
		s.awaited = h
		s.horizons = 0
	}
}

func (s *stall) lasts() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.horizons >= 2
}
