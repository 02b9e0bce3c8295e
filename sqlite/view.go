package sqlite

import (
	"context"
	"database/sql"
	"errors"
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

// ViewLanes implements [dialect.Viewer].
func (s *store) ViewLanes(ctx context.Context, db dialect.DB) ([]dialect.LaneState, error) {
	return sqlstore.Query(ctx, db, sqlstore.LaneColumns, s.sql.viewLanes)
}

// ViewDone implements [dialect.Viewer].
func (s *store) ViewDone(ctx context.Context, db dialect.DB, limit int) ([]dialect.Settled, error) {
	return sqlstore.Query(ctx, db, sqlstore.SettledColumns, s.sql.viewDone, limit)
}

// ViewReasons implements [dialect.Viewer].
func (s *store) ViewReasons(ctx context.Context, db dialect.DB, limit int) ([]dialect.ParkedReason, error) {
	return sqlstore.Query(ctx, db, sqlstore.ReasonColumns, s.sql.viewReasons, limit)
}

// ViewMessage implements [dialect.Viewer].
func (s *store) ViewMessage(ctx context.Context, db dialect.DB, id [16]byte) ([]dialect.Standing, error) {
	return sqlstore.Query(ctx, db, sqlstore.StandingColumns, s.sql.viewMessage, id[:])
}

// ViewContent implements [dialect.ContentViewer].
func (s *store) ViewContent(ctx context.Context, db dialect.DB, id [16]byte, payload bool) (c dialect.Content, found bool, err error) {
	var size sql.Null[int64]
	err = db.QueryRowContext(ctx, s.sql.viewContent, id[:], payload).Scan(new(int), &c.ContentType, &c.Headers, &size, &c.Payload)
	if errors.Is(err, sql.ErrNoRows) {
		return c, false, nil
	}
	c.Size = size.V
	if payload && size.Valid && size.V == 0 {
		c.Payload = []byte{} // the driver may read an empty blob as nil
	}
	return c, err == nil, err
}

// ViewWaits implements [dialect.WaitViewer].
func (s *store) ViewWaits(ctx context.Context, db dialect.DB) ([]dialect.Wait, error) {
	return sqlstore.Query(ctx, db, sqlstore.WaitColumns, s.sql.viewWaits)
}

var _ dialect.Sampler = (*store)(nil)

// ViewPublished implements [dialect.Sampler].
func (s *store) ViewPublished(ctx context.Context, db dialect.DB, within time.Duration, limit int) ([][16]byte, error) {
	return sqlrepair.New(s.SQL(), db).Published(ctx, within, limit)
}
