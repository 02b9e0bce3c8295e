package sqlmove

import (
	"context"
	"database/sql"
	"sync/atomic"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// Placed returns e with a schema in every name, for a server that looks for a bare name in several schemas. If e has no
// schema, its first transaction calls place to get an Expand function that uses the outbox's schema.
func Placed(e Engine, place func(context.Context, *sql.Tx) (expand func(string) string, err error)) Engine {
	if e.Tables.Schema != "" {
		return e
	}
	var placed atomic.Pointer[func(string) string]
	bare := e.Expand
	e.Tables.Schema = "own" // only to make {object:x} ask for a schema
	e.Expand = func(text string) string {
		if expand := placed.Load(); expand != nil {
			return (*expand)(text)
		}
		return bare(text)
	}
	for _, field := range []*sqlstore.Reader{&e.Read, &e.Write, &e.Alter} {
		run := *field
		*field = func(ctx context.Context, db dialect.DB, do func(*sql.Tx) error) error {
			return run(ctx, db, func(tx *sql.Tx) error {
				if placed.Load() == nil {
					expand, err := place(ctx, tx)
					if err != nil {
						return err
					}
					placed.Store(&expand)
				}
				return do(tx)
			})
		}
	}
	return e
}
