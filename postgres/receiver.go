package postgres

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

var _ sqlstore.Reporter = (*store)(nil)

// Report implements [sqlstore.Reporter]. It takes two statements for the same reason as [store.Announce].
func (s *store) Report(ctx context.Context, db dialect.DB, owner, text string, keep time.Duration) error {
	if err := run(ctx, s.confined(db), s.sql.report, owner, text); err != nil {
		return err
	}
	return run(ctx, s.confined(db), s.sql.purgeReports, sqlstore.Micros(keep))
}

// Reports implements [sqlstore.Reporter].
func (s *store) Reports(ctx context.Context, db dialect.DB) ([]sqlstore.Report, error) {
	return query(ctx, s.confined(db), sqlstore.ReportColumns, s.sql.reports)
}
