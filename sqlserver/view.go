package sqlserver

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
	return sqlstore.List(ctx, db, read, sqlstore.LaneColumns, s.sql.viewLanes)
}

func (s *store) ViewDone(ctx context.Context, db dialect.DB, limit int) ([]dialect.Settled, error) {
	return sqlstore.List(ctx, db, read, sqlstore.SettledColumns, s.sql.viewDone, int64(limit))
}

func (s *store) ViewReasons(ctx context.Context, db dialect.DB, limit int) ([]dialect.ParkedReason, error) {
	return sqlstore.List(ctx, db, read, sqlstore.ReasonColumns, s.sql.viewReasons, int64(limit))
}

func (s *store) ViewMessage(ctx context.Context, db dialect.DB, id [16]byte) ([]dialect.Standing, error) {
	return sqlstore.List(ctx, db, read, sqlstore.StandingColumns, s.sql.viewMessage, id[:])
}

func (s *store) ViewContent(ctx context.Context, db dialect.DB, id [16]byte, payload bool) (c dialect.Content, found bool, err error) {
	err = read(ctx, db, func(tx *sql.Tx) error {
		found, err = sqlstore.QueryRow(ctx, tx, sqlstore.ContentColumns(&c), s.sql.viewContent, id[:], number(sqlstore.Bit(payload)))
		return err
	})
	return c, found, err
}

func (s *store) ViewWaits(ctx context.Context, db dialect.DB) ([]dialect.Wait, error) {
	return sqlstore.List(ctx, db, read, sqlstore.WaitColumns, s.sql.viewWaits)
}

var _ dialect.Sampler = (*store)(nil)

// ViewPublished implements [dialect.Sampler].
func (s *store) ViewPublished(ctx context.Context, db dialect.DB, within time.Duration, limit int) ([][16]byte, error) {
	return sqlrepair.New(s.SQL(), db).Published(ctx, within, limit)
}
