package oracle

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
	return sqlstore.List(ctx, db, read, func(l *dialect.LaneState) []any {
		return []any{&l.Lane, textColumn{&l.Owner}, &l.Epoch, sqlstore.Duration(&l.Left), sqlstore.NullDuration(&l.Served)}
	}, s.sql.viewLanes)
}

func (s *store) ViewDone(ctx context.Context, db dialect.DB, limit int) ([]dialect.Settled, error) {
	return sqlstore.List(ctx, db, read, sqlstore.SettledColumns, s.sql.viewDone, limit)
}

func (s *store) ViewReasons(ctx context.Context, db dialect.DB, limit int) ([]dialect.ParkedReason, error) {
	return sqlstore.List(ctx, db, read, func(r *dialect.ParkedReason) []any {
		return []any{stateColumn{&r.State}, textColumn{&r.Topic}, textColumn{&r.Reason}}
	}, s.sql.viewReasons, limit)
}

func (s *store) ViewMessage(ctx context.Context, db dialect.DB, id [16]byte) ([]dialect.Standing, error) {
	return sqlstore.List(ctx, db, read, func(m *dialect.Standing) []any {
		return []any{
			&m.State, &m.Lane, &m.Seq,
			textColumn{&m.Topic},
			textColumn{&m.Key.V},
			&m.Key.Valid,
			textColumn{&m.Type},
			&m.Attempts, &m.Replay,
			textColumn{&m.Reason},
			sqlstore.Duration(&m.Age),
			sqlstore.Duration(&m.Since),
			sqlstore.NullDuration(&m.DueIn),
			sqlstore.Time(&m.CreatedAt),
		}
	}, s.sql.viewMessage, id[:], id[:], id[:])
}

// ViewContent queries the tables in the order in which messages pass through them.
func (s *store) ViewContent(ctx context.Context, db dialect.DB, id [16]byte, payload bool) (c dialect.Content, found bool, err error) {
	into := []any{textColumn{&c.ContentType}, &c.Size, headersColumn{&c.Headers}}
	statements := []string{s.sql.readyHeaders, s.sql.parkedHeaders, s.sql.doneHeaders}
	if payload {
		into = append(into, emptyColumn{&c.Payload}, payloadColumn{&c.Payload})
		statements = []string{s.sql.readyPayload, s.sql.parkedPayload, s.sql.donePayload}
	}
	err = read(ctx, db, func(tx *sql.Tx) error {
		for _, statement := range statements {
			found, err = sqlstore.QueryRow(ctx, tx, into, statement, id[:])
			if found || err != nil {
				break
			}
		}
		return err
	})
	return c, found, err
}

func (s *store) ViewWaits(ctx context.Context, db dialect.DB) ([]dialect.Wait, error) {
	return sqlstore.LaneWaits(ctx, db, read, s.sql.waitingLanes, s.sql.laneWaits, s.sql.firstWaits)
}

var _ dialect.Sampler = (*store)(nil)

// ViewPublished implements [dialect.Sampler].
func (s *store) ViewPublished(ctx context.Context, db dialect.DB, within time.Duration, limit int) ([][16]byte, error) {
	return sqlrepair.New(s.SQL(), db).Published(ctx, within, limit)
}
