package engine

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

const writeAuditSQL = `INSERT INTO {audit} (written_at, id, ended, who, action, selection, why, changed, failure)
	VALUES ({now}, ?, ?, ?, ?, ?, ?, ?, ?)`

// WriteAudit implements [dialect.Auditor].
func (s *store) WriteAudit(ctx context.Context, db dialect.DB, entries ...dialect.AuditEntry) error {
	return write(ctx, db, func(tx *sql.Tx) error {
		for _, e := range entries {
			_, err := tx.ExecContext(ctx, s.expand(writeAuditSQL), e.ID[:], e.Ended, e.Who, e.Action, e.Selection, e.Why, e.Changed, e.Failure)
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// auditSQL joins each action's first entry, b, with its second, e.
const auditSQL = `SELECT b.pos, b.id, b.who, b.action, b.selection, b.why, b.written_at,
		e.written_at, ifnull(e.changed, 0), ifnull(e.failure, '')
	FROM {audit} AS b LEFT JOIN {audit} AS e ON e.id = b.id AND e.ended = 1
	WHERE b.pos < ?1 AND b.ended = 0 ORDER BY b.pos DESC LIMIT ?2`

// Audit implements [dialect.Auditor].
func (s *store) Audit(ctx context.Context, db dialect.DB, before int64, limit int) ([]dialect.Audited, error) {
	return query(ctx, db, func(rows *sql.Rows) (a dialect.Audited, err error) {
		var id []byte
		var begun int64
		var ended sql.Null[int64]
		err = rows.Scan(&a.Pos, &id, &a.Who, &a.Action, &a.Selection, &a.Why, &begun, &ended, &a.Changed, &a.Failure)
		copy(a.ID[:], id)
		a.BegunAt, a.Ended = time.UnixMicro(begun).UTC(), ended.Valid
		if ended.Valid {
			a.EndedAt = sql.Null[time.Time]{V: time.UnixMicro(ended.V).UTC(), Valid: true}
		}
		return a, err
	}, s.expand(auditSQL), before, limit)
}
