package postgres

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Report implements [optional.Builtin]. It takes two statements for the same reason as [store.Announce].
func (s *store) Report(ctx context.Context, db dialect.DB, owner, text string, keep time.Duration) error {
	if err := run(ctx, s.confined(db), s.sql.report, owner, text); err != nil {
		return err
	}
	return run(ctx, s.confined(db), s.sql.purgeReports, sqlstore.Micros(keep))
}

// Reports implements [optional.Builtin].
func (s *store) Reports(ctx context.Context, db dialect.DB) ([]optional.Report, error) {
	return query(ctx, s.confined(db), sqlstore.ReportColumns, s.sql.reports)
}
