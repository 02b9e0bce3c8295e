package postgres

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
)

var (
	_ dialect.Viewer        = (*store)(nil)
	_ dialect.ContentViewer = (*store)(nil)
	_ dialect.WaitViewer    = (*store)(nil)
)

func (s *store) ViewLanes(ctx context.Context, db dialect.DB) ([]dialect.LaneState, error) {
	return query(ctx, s.on(db), sqlstore.LaneColumns, s.sql.viewLanes)
}

func (s *store) ViewDone(ctx context.Context, db dialect.DB, limit int) ([]dialect.Settled, error) {
	return query(ctx, s.on(db), sqlstore.SettledColumns, s.sql.viewDone, limit)
}

func (s *store) ViewReasons(ctx context.Context, db dialect.DB, limit int) ([]dialect.ParkedReason, error) {
	return query(ctx, s.on(db), sqlstore.ReasonColumns, s.sql.viewReasons, limit)
}

func (s *store) ViewMessage(ctx context.Context, db dialect.DB, id [16]byte) ([]dialect.Standing, error) {
	return query(ctx, s.on(db), sqlstore.StandingColumns, s.sql.viewMessage, uuidText(id))
}

func (s *store) ViewContent(ctx context.Context, db dialect.DB, id [16]byte, payload bool) (c dialect.Content, found bool, err error) {
	found, err = query1(ctx, s.on(db), sqlstore.ContentColumns(&c), s.sql.viewContent, uuidText(id), payload)
	return c, found, err
}

func (s *store) ViewWaits(ctx context.Context, db dialect.DB) (waits []dialect.Wait, err error) {
	_, err = inTx(ctx, db, func(tx *sql.Tx) (_ bool, err error) {
		err = s.set(ctx, tx, s.sql.indexOrder)
		if err == nil {
			waits, err = query(ctx, tx, sqlstore.WaitColumns, s.sql.viewWaits)
		}
		return false, err
	})
	return waits, err
}

var _ dialect.Sampler = (*store)(nil)

// ViewPublished implements [dialect.Sampler].
func (s *store) ViewPublished(ctx context.Context, db dialect.DB, within time.Duration, limit int) ([][16]byte, error) {
	return sqlrepair.New(s.SQL(), db).Published(ctx, within, limit)
}
