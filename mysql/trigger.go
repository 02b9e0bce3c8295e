package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// MariaDB dumps a trigger as it was written. If the trigger named its schema, a restore under another schema name would
// fail, or would put the trigger on the original table. So a move switches to the schema and creates its triggers with
// unqualified names.

// moveNames fills names into a statement of a move.
func (s *store) moveNames(text string) string {
	if strings.HasPrefix(text, "CREATE TRIGGER ") {
		return expand(text, dialect.Tables{Prefix: s.tables.Prefix, Lanes: s.tables.Lanes})
	}
	return s.name(text)
}

// inSchema returns a function that runs do with the schema as the session's database.
func (s *store) inSchema(ctx context.Context, do func(*sql.Tx) error) func(*sql.Tx) error {
	if s.tables.Schema == "" {
		return do
	}
	return func(tx *sql.Tx) error {
		var current sql.Null[string]
		if _, err := sqlstore.QueryRow(ctx, tx, []any{&current}, "SELECT DATABASE()"); err != nil || !current.Valid {
			return cmp.Or(err, errNoDatabase)
		}
		err := sqlstore.Exec(ctx, tx, "USE "+quote(s.tables.Schema))
		if err == nil {
			err = do(tx)
		}
		back, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
		defer cancel()
		return cmp.Or(err, sqlstore.Exec(back, tx, "USE "+quote(current.V)))
	}
}
