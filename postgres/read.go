package postgres

import (
	"context"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

func (s *store) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) ([]dialect.Row, error) {
	return s.inCommitOrder(ctx, db, []int{lane}, func(q *statements) ([]dialect.Row, error) { return s.ready(ctx, db, q, lane, after, limit) })
}

// ready first tries a query that gives each row an equal share of the byte limit, which is cheaper than summing the
// sizes. If a row exceeds its share, it uses the query that sums them.
func (s *store) ready(ctx context.Context, db dialect.DB, q *statements, lane int, after int64, limit dialect.Limit) ([]dialect.Row, error) {
	batch, bytes := batchOf{lane, limit, readyColumns, decodeReady}, sqlstore.MaxBytes(limit)
	trySmall := false
	if len(limit.Except) == 0 {
		left := s.summing.Add(-1)
		trySmall = left < 0
	}
	if trySmall {
		share := (bytes - 1) / int64(max(1, limit.Rows))
		rows, err := messages(ctx, s.on(db), batch, q.readySmall, lane, after, limit.Rows, share, limit.Server)
		if err != nil || !slices.ContainsFunc(rows, func(r dialect.Row) bool { return r.Seq == 0 }) {
			return rows, err
		}
		s.summing.Store(64) // the next batches are likely to be similar
	}
	return messages(ctx, s.on(db), batch, q.ready,
		lane, after, limit.Rows, bytes, limit.Server, limit.Except, sqlstore.Reach(limit))
}

// Due reads the first row of each key, if it is due, and the rows held behind it. It takes one statement.
func (s *store) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) ([]dialect.Row, error) {
	var topics, types []string
	for _, paused := range limit.PausedTypes {
		topics, types = append(topics, paused.Topic), append(types, paused.Type)
	}
	var from, to int64
	if limit.Shelf.Valid {
		from = shelfStart(limit.Shelf.V)
		to = shelfStart(limit.Shelf.V + 1)
	}
	return messages(ctx, s.on(db), batchOf{lane, limit, dueColumns, decodeDue}, s.sql.due,
		lane, limit.Rows, sqlstore.MaxBytes(limit), limit.Except, limit.Paused, topics, types, limit.Depth, from, to)
}
