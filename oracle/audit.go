package oracle

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.Auditor = (*store)(nil)

func (s *store) WriteAudit(ctx context.Context, db dialect.DB, e dialect.AuditEntry) error {
	return s.exec(ctx, db, s.sql.writeAudit, e.ID[:], bit(e.Ended), raw(e.Who), raw(e.Action), raw(e.Selection), raw(e.Why),
		sql.NullInt64{Int64: e.Changed, Valid: e.Ended}, raw(e.Failure))
}

func (s *store) Audit(ctx context.Context, db dialect.DB, before int64, limit int) ([]dialect.Audited, error) {
	return sqlstore.List(ctx, db, read, func(a *dialect.Audited) []any {
		return []any{
			&a.Pos,
			sqlstore.ID(&a.ID),
			textColumn{&a.Who},
			textColumn{&a.Action},
			textColumn{&a.Selection},
			textColumn{&a.Why},
			sqlstore.Time(&a.BegunAt),
			sqlstore.Ended(a, sqlstore.Time(&a.EndedAt.V)),
			&a.Changed,
			textColumn{&a.Failure},
		}
	}, s.sql.audit, before, limit)
}
