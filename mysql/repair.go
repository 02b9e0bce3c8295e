package mysql

import (
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/optional"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Repairs implements [optional.Repairer].
func (s *store) Repairs() optional.Repairs {
	return optional.Repairs{
		Keys: s.Keys(), Promote: s.promote, Denied: isDenied, BinaryReason: true,
		Hint:    repairHint,
		Content: "lane, id, topic, {key}, key_hash, type, content_type, headers, created_at, revision, payload",
		Where: func(table dialect.Table, f dialect.Filter) (string, []any) {
			w := s.filters().Of(table, f)
			return sqlstore.Filtered{}.With(w), w.After()
		},
		Held: func(insert func(columns, values string) error) error {
			err := insert("state, scheduled", "'held', NULL")
			if lacksColumn(err) { // before schema 5
				return insert("state", "'held'")
			}
			return err
		},
	}
}

func repairHint(table dialect.Table, byID bool) string {
	switch {
	case byID && table == dialect.ReadyTable:
		return " FORCE INDEX ({name:id})"
	case byID:
		return " FORCE INDEX ({name:" + string(table) + "_id})"
	case table == dialect.ParkedTable:
		return ""
	default:
		return " FORCE INDEX (PRIMARY)"
	}
}
