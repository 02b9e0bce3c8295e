package sqlite

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/optional"
)

// Repairs implements [optional.Repairer].
func (s *store) Repairs() optional.Repairs {
	return optional.Repairs{
		Keys: s.Keys(), Where: s.where,
		Content: content,
		Held:    func(insert func(columns, values string) error) error { return insert("state", "'held'") },
		Denied:  func(error) bool { return false },
		Promote: func(ctx context.Context, tx *sql.Tx, lane int, hashes []int64) error {
			set := make(keys)
			for _, hash := range hashes {
				set[hash] = struct{}{}
			}
			return s.promote(ctx, tx, lane, set)
		},
	}
}

// where implements [optional.Repairs.Where].
func (s *store) where(table dialect.Table, f dialect.Filter) (string, []any) {
	var c condition
	switch table {
	case dialect.ReadyTable:
		c, _ = s.waiting(f)
	case dialect.ParkedTable:
		c, _ = s.ofParked(f)
	default:
		c, _ = s.ofDone(f)
	}
	return c.text, c.args
}
