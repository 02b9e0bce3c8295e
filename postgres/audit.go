package postgres

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.Auditor = (*store)(nil)

func (s *store) WriteAudit(ctx context.Context, db dialect.DB, e dialect.AuditEntry) error {
	_, err := exec(ctx, s.confined(db), s.sql.writeAudit, uuidText(e.ID), e.Ended, e.Who, e.Action, e.Selection, e.Why,
		sql.Null[int64]{V: e.Changed, Valid: e.Ended}, sql.Null[string]{V: e.Failure, Valid: e.Failure != ""})
	return err
}

func (s *store) Audit(ctx context.Context, db dialect.DB, before int64, limit int) ([]dialect.Audited, error) {
	return query(ctx, s.confined(db), func(a *dialect.Audited) []any {
		return []any{
			&a.Pos,
			uuidColumn{&a.ID},
			&a.Who, &a.Action, &a.Selection, &a.Why,
			utcColumn{&a.BegunAt},
			sqlstore.Ended(a, utcColumn{&a.EndedAt.V}),
			&a.Changed, &a.Failure,
		}
	}, s.sql.audit, before, limit)
}
