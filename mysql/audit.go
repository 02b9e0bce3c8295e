package mysql

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.Auditor = (*store)(nil)

func (s *store) WriteAudit(ctx context.Context, db dialect.DB, e dialect.AuditEntry) error {
	changed := sql.Null[int64]{V: e.Changed, Valid: e.Ended}
	var failure []byte // NULL
	if e.Failure != "" {
		failure = []byte(e.Failure)
	}
	return write(ctx, db, func(tx *sql.Tx) error {
		return sqlstore.Exec(ctx, tx, s.sql.writeAudit, e.ID[:], e.Ended,
			[]byte(e.Who), []byte(e.Action), []byte(e.Selection), []byte(e.Why), changed, failure)
	})
}

func (s *store) Audit(ctx context.Context, db dialect.DB, before int64, limit int) ([]dialect.Audited, error) {
	return sqlstore.List(ctx, db, read, sqlstore.AuditColumns, s.sql.audit, before, limit)
}
