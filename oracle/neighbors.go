package oracle

import (
	"context"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Neighbors implements [optional.Builtin].
func (s *store) Neighbors(ctx context.Context, db dialect.DB) ([]string, error) {
	names, err := sqlstore.List(ctx, db, read, sqlstore.One[string], s.sql.neighbors, fold(s.tables.Schema))
	for i, name := range names {
		if lower := strings.ToLower(name); fold(lower) == name {
			names[i] = lower
		}
	}
	return names, err
}
