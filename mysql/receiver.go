package mysql

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Report implements [optional.Builtin]. It skips old reports that are locked.
func (s *store) Report(ctx context.Context, db dialect.DB, owner, text string, keep time.Duration) error {
	return deniedAsMissing(upsert(ctx, db, func(tx *sql.Tx) error {
		if err := sqlstore.Exec(ctx, tx, s.sql.report, []byte(owner), []byte(text), []byte(text)); err != nil {
			return err
		}
		return sqlstore.ExecEach(ctx, tx, s.sql.deleteReport, s.sql.oldReports, sqlstore.Micros(keep))
	}))
}

// Reports implements [optional.Builtin].
func (s *store) Reports(ctx context.Context, db dialect.DB) ([]optional.Report, error) {
	list, err := sqlstore.List(ctx, db, read, sqlstore.ReportColumns, s.sql.reports)
	return list, deniedAsMissing(err)
}
