package oracle

import (
	"strconv"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/optional"
)

// Repairs implements [optional.Repairer].
func (s *store) Repairs() optional.Repairs {
	return optional.Repairs{
		Keys: s.Keys(), Promote: s.promote, Denied: isDenied, BinaryReason: true,
		Content: content,
		Where: func(table dialect.Table, f dialect.Filter) (string, []any) {
			w := s.filters().Of(table, f)
			return filtered{}.with(w), w.After()
		},
		Held: func(insert func(columns, values string) error) error { return insert("state", strconv.Itoa(held)) },
	}
}
