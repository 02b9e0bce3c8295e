package sqlite

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/optional"
	"github.com/outbox-suite/outbox/internal/sqlstore"
	"github.com/outbox-suite/outbox/internal/sqlstore/sqlkey"
)

const (
	erased = `'` + sqlkey.Erased + `'`
	// notErased is the condition that a row's content has not been erased.
	notErased = `headers <> ` + erased
)

// Keys implements [optional.KeySearcher].
func (s *store) Keys() optional.Keys {
	same := func(time string) string { return time }
	return optional.Keys{
		Expand:   func(text string) string { return dialect.Expand(text, s.tables, quote) },
		Classify: Dialect{}.Classify, Read: s.read, Write: s.write,
		LockLane: func(ctx context.Context, tx *sql.Tx, lane int) error {
			return sqlstore.Exec(ctx, tx, s.sql.lockLane, lane)
		},
		ID: "t.id", Key: "t.key", State: "t.state",
		Now: now, Micros: same, Time: same, Limit: "SELECT %s LIMIT %d",
		After: map[dialect.Table]string{
			dialect.ReadyTable: " INDEXED BY {name:ready_lane}", dialect.ParkedTable: " NOT INDEXED", dialect.DoneTable: " INDEXED BY {name:done_at}",
		},
		Erase: `payload = NULL, headers = ` + erased + `, reason = ` + erased, NotErased: notErased,
	}
}
