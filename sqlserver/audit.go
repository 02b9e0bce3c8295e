package sqlserver

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.Auditor = (*store)(nil)

func (s *store) WriteAudit(ctx context.Context, db dialect.DB, e dialect.AuditEntry) error {
	// The driver sends an invalid sql.Null[int64] as a NULL without a type.
	changed := sql.NullInt64{Int64: e.Changed, Valid: e.Ended}
	var failure []byte // a NULL of type varbinary
	if e.Failure != "" {
		failure = []byte(e.Failure)
	}
	return write(ctx, db, func(tx *sql.Tx) error {
		return sqlstore.Exec(ctx, tx, s.sql.writeAudit, e.ID[:], number(sqlstore.Bit(e.Ended)),
			[]byte(e.Who), []byte(e.Action), []byte(e.Selection), []byte(e.Why), changed, failure)
	})
}

func (s *store) Audit(ctx context.Context, db dialect.DB, before int64, limit int) ([]dialect.Audited, error) {
	return sqlstore.List(ctx, db, read, sqlstore.AuditColumns, s.sql.audit, before, int64(limit))
}
