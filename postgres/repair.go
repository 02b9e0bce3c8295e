package postgres

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/optional"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Repairs implements [optional.Repairer].
func (s *store) Repairs() optional.Repairs {
	keys := s.Keys()
	keys.Read, keys.Write = s.repairTx, s.repairTx
	// With a known limit and old statistics, the planner would sort the rest of the table for each page.
	keys.Limit = "SELECT %s LIMIT (SELECT %d)"
	return optional.Repairs{
		Keys: keys, Promote: s.promote,
		Content: "lane, id, topic, key, key_hash, type, content_type, headers, created_at, revision, payload",
		Where: func(table dialect.Table, f dialect.Filter) (string, []any) {
			w := s.filters().Of(table, f)
			return sqlstore.Filtered{}.Numbered(w, "$", 0), portable(w.After())
		},
		// Citus needs this form; see citus.go.
		Source: func(columns, query string) string {
			return "WITH source (" + columns + ") AS MATERIALIZED (" + query + ") SELECT " + columns + " FROM source" + keepErrorCodeSQL
		},
		Held:   func(insert func(columns, values string) error) error { return insert("state", "'held'") },
		Denied: isDenied,
	}
}

// repairSettingsSQL makes a repair use indexes, whatever the table statistics say. It may sort, unlike a search by key.
const repairSettingsSQL = `SELECT set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true),
    set_config('idle_in_transaction_session_timeout', '30s', true)`

func (s *store) repairTx(ctx context.Context, db dialect.DB, do func(*sql.Tx) error) error {
	return s.withSettings(ctx, db, repairSettingsSQL, do)
}
