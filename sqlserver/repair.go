package sqlserver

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
		Content: content,
		Where: func(table dialect.Table, f dialect.Filter) (string, []any) {
			w := s.filters().Of(table, f)
			return sqlstore.Filtered{}.Numbered(w, "@p", 0), w.After()
		},
		Held: func(insert func(columns, values string) error) error { return insert("state, twin", "'held', seq") },
	}
}

// repairHint keeps a list of ready messages from waiting for a producer's open transaction.
func repairHint(table dialect.Table, _ bool) string {
	if table == dialect.ReadyTable {
		return " WITH (" + probePast + ")"
	}
	return ""
}
