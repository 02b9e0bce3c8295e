package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"modernc.org/sqlite"

	"github.com/outbox-suite/outbox/internal/optional"
	"github.com/outbox-suite/outbox/internal/pool"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Unit implements [optional.Builtin].
func (*store) Unit() optional.Unit { return optional.Unit{Name: "pages"} }

// Reads implements [optional.Builtin]. It counts the requests to the connection's page cache.
func (*store) Reads(_ context.Context, conn *sql.Conn, _ string, do func()) (int64, error) {
	return sqlstore.Across(do, func() (pages int64, err error) {
		err = conn.Raw(func(raw any) error {
			counters, ok := pool.ConnAs[sqlite.DBStatus](raw)
			if !ok {
				return fmt.Errorf("only modernc's driver counts pages: %w", errors.ErrUnsupported)
			}
			hits, _, hitErr := counters.Status(sqlite.DBStatusCacheHit, false)
			misses, _, missErr := counters.Status(sqlite.DBStatusCacheMiss, false)
			pages = int64(hits) + int64(misses)
			return errors.Join(hitErr, missErr)
		})
		return pages, err
	})
}
