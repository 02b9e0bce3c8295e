package sqlite

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.Auditor = (*store)(nil)

// WriteAudit implements [dialect.Auditor].
func (s *store) WriteAudit(ctx context.Context, db dialect.DB, e dialect.AuditEntry) error {
	_, err := s.exec(ctx, db, s.sql.writeAudit, e.ID[:], e.Ended, e.Who, e.Action, e.Selection, e.Why,
		sql.Null[int64]{V: e.Changed, Valid: e.Ended}, sql.Null[string]{V: e.Failure, Valid: e.Failure != ""})
	return err
}

// Audit implements [dialect.Auditor].
func (s *store) Audit(ctx context.Context, db dialect.DB, before int64, limit int) ([]dialect.Audited, error) {
	return sqlstore.Query(ctx, db, sqlstore.AuditColumns, s.sql.audit, before, limit)
}
