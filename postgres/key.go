package postgres

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/optional"
	"github.com/outbox-suite/outbox/internal/sqlstore/sqlkey"
)

const erased = `'` + sqlkey.Erased + `'`

// keySettingsSQL makes a search by key scan in primary key order, whatever the table statistics say.
const keySettingsSQL = `SELECT set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true),
    set_config('enable_sort', 'off', true), set_config('jit', 'off', true), set_config('idle_in_transaction_session_timeout', '30s', true)`

// Keys implements [optional.KeySearcher].
func (s *store) Keys() optional.Keys {
	return optional.Keys{
		Expand:   func(text string) string { return toPrimary(statement(text, s.tables)) },
		Classify: engine{}.Classify, Read: s.keyTx, Write: s.keyTx,
		LockLane: func(ctx context.Context, tx *sql.Tx, lane int) error { return run(ctx, tx, s.sql.lockLane, lane) },
		Mark:     "$", ID: "uuid_send(t.id)", Key: "t.key", State: "t.state",
		Now:    "statement_timestamp()",
		Micros: func(time string) string { return "(extract(epoch FROM " + time + ") * 1000000)::bigint" },
		Time: func(mark string) string {
			return "timestamptz 'epoch' + " + mark + "::bigint * interval '1 microsecond'"
		},
		Limit: "SELECT %s LIMIT %d",
		Erase: `payload = NULL, headers = ` + erased + `, reason = ` + erased, NotErased: `headers <> ` + erased,
	}
}

func (s *store) keyTx(ctx context.Context, db dialect.DB, do func(*sql.Tx) error) error {
	return s.withSettings(ctx, db, keySettingsSQL, do)
}

// withSettings runs do in a transaction, after a statement that changes its settings.
func (s *store) withSettings(ctx context.Context, db dialect.DB, settings string, do func(*sql.Tx) error) error {
	_, err := inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		if err := s.set(ctx, tx, settings); err != nil {
			return false, err
		}
		return true, hint(do(tx))
	})
	return err
}
