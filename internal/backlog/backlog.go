// Package backlog measures a consumer's backlog: the messages that wait only for their handler.
//
// Those are the ready messages, and those that were parked at no cost in attempts and are due, with the messages that they hold.
// A message that has spent an attempt, is dead or is paused does not count, nor does what it holds. A key that
// waits for an outage or a deploy counts as at most a tenth of the limit. So one blocked key never stops the others.
package backlog

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engine"
	"github.com/outbox-suite/outbox/internal/sqlstore/sqlrepair"
)

// Parked counts the parked part of a backlog with the given counts and limit. For an engine that is not built in, it counts all retries.
func Parked(ctx context.Context, e *engine.Engine, db dialect.DB, s dialect.Stats, limit int) (int64, error) {
	if s.Retry == 0 || !e.Has.Builtin {
		return s.Retry, nil
	}
	return sqlrepair.New(e.SQL(), db).CountDue(ctx, limit/10)
}

// sampled is about how many messages MainType reads.
const sampled = 1000

// MainType returns the most frequent type among the backlog's first messages. It returns "" if it cannot tell.
func MainType(ctx context.Context, e *engine.Engine, db dialect.DB) (string, error) {
	if !e.Has.Builtin {
		return "", nil
	}
	rows, err := sample(ctx, e, db)
	counts := make(map[string]int)
	var most string
	for i := range rows {
		name := rows[i].Type
		counts[name]++
		if counts[name] > counts[most] {
			most = name
		}
	}
	return most, err
}

// sample returns the first retries, if most of the backlog is parked, and otherwise the first ready rows.
func sample(ctx context.Context, e *engine.Engine, db dialect.DB) ([]sqlrepair.Row, error) {
	const limit = 100 * sampled
	s, err := e.Store.Stats(ctx, db, limit)
	if err != nil {
		return nil, err
	}
	parked, err := Parked(ctx, e, db, s, limit)
	if err != nil {
		return nil, err
	}
	tables := sqlrepair.New(e.SQL(), db)
	if parked > s.Ready {
		return tables.Parked(ctx, dialect.Filter{States: []string{dialect.Retry}}, 0, sampled)
	}
	var all []sqlrepair.Row
	for lane := range s.LanesTotal {
		rows, err := tables.Ready(ctx, dialect.Filter{}, lane, 0, sampled/s.LanesTotal+1)
		if err != nil {
			return nil, err
		}
		all = append(all, rows...)
	}
	return all, nil
}
