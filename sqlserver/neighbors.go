package sqlserver

import (
	"context"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Neighbors implements [optional.Builtin].
func (s *store) Neighbors(ctx context.Context, db dialect.DB) ([]string, error) {
	return sqlstore.List(ctx, db, read, sqlstore.One[string], s.sql.neighbors, s.tables.Schema)
}
