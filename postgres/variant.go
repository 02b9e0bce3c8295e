package postgres

import (
	"context"
	"database/sql"
	"strings"
)

// A variant is how the store works on one kind of server. Most statements suit all of them, and methods take those from
// store.sql. A statement that runs in a caller's transaction must suit all, because the store cannot ask the server first.
type variant struct {
	sql *statements
	// citus reports whether the database has the Citus extension. It does not depend on where the tables are, so they
	// can be distributed while programs run.
	citus bool
	// floors reports whether the server's transaction ids cover all writers.
	floors bool
}

// unchanged leaves a statement as it is, for plain PostgreSQL.
var unchanged = strings.NewReplacer()

const detectSQL = `SELECT EXISTS (SELECT FROM pg_catalog.pg_extension WHERE extname = 'citus')`

// variant returns the server's variant. It asks the server only if it is not yet known.
func (s *store) variant(ctx context.Context, on querier) (*variant, error) {
	if v := s.detected.Load(); v != nil {
		return v, nil
	}
	return s.detect(ctx, on)
}

// detect asks the server for its variant, and remembers it.
func (s *store) detect(ctx context.Context, on querier) (*variant, error) {
	v := &variant{sql: &s.sql, floors: true}
	if _, err := query1(ctx, on, []any{&v.citus}, detectSQL); err != nil {
		return nil, err
	}
	if v.citus {
		v.sql = s.citusSQL()
		v.floors = false
	}
	s.detected.Store(v)
	return v, nil
}

// set runs a query that changes the settings of tx. On Citus it also runs it on the node that holds the tables.
func (s *store) set(ctx context.Context, tx *sql.Tx, settings string) error {
	if err := run(ctx, tx, settings); err != nil {
		return err
	}
	v, err := s.variant(ctx, tx)
	if err != nil || !v.citus {
		return err
	}
	return run(ctx, tx, settings+statement(onTablesNodeSQL, s.tables))
}
