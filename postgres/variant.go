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
	// extra is empty except on Citus.
	extra citusStatements
	// citus reports whether the database has the Citus extension. It does not depend on where the tables are, so they
	// can be distributed while programs run.
	citus    bool
	relative relative
}

// hasFloors reports whether the server's transaction ids cover all writers.
func (v *variant) hasFloors() bool { return !v.citus && !v.relative.found() }

// unchanged leaves a statement as it is, for plain PostgreSQL.
var unchanged = strings.NewReplacer()

// withoutFloors leaves out the server's identity, which only floors need.
var withoutFloors = strings.NewReplacer(withoutServer()...)

const (
	hasRelationSQL = `EXISTS (SELECT 1 FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace WHERE `
	hasCitusSQL    = hasRelationSQL + `n.nspname = 'pg_catalog' AND c.relname = 'pg_dist_partition')`
	// detectSQL uses only what every relative has. Aurora DSQL does not name itself, but has a view of its own.
	detectSQL = `SELECT pg_catalog.version(), ` + hasRelationSQL + `n.nspname = 'sys' AND c.relname = 'iam_pg_role_mappings'), ` + hasCitusSQL
)

// variant returns the server's variant. It asks the server only if it is not yet known.
func (s *store) variant(ctx context.Context, on querier) (*variant, error) {
	if v := s.detected.Load(); v != nil {
		return v, nil
	}
	return s.detect(ctx, on)
}

// detect asks the server for its variant, and remembers it.
func (s *store) detect(ctx context.Context, on querier) (*variant, error) {
	v := &variant{sql: &s.sql}
	var version string
	var hasDSQLView bool
	if _, err := query1(ctx, on, []any{&version, &hasDSQLView, &v.citus}, detectSQL); err != nil {
		return nil, err
	}
	v.relative = relativeOf(version, hasDSQLView)
	switch old := s.detected.Load(); {
	case old != nil && old.citus == v.citus && old.relative == v.relative:
		return old, nil
	case v.citus:
		v.sql = new(render(s.tables, forCitus))
		v.extra = renderCitus(s.tables)
	case v.relative.found():
		v.sql = new(render(s.tables, withoutFloors))
	}
	s.detected.Store(v)
	return v, nil
}

// set runs a query that changes the settings of tx. On Citus it also runs it on the node that holds the tables.
func (s *store) set(ctx context.Context, tx *sql.Tx, settings string) error {
	if err := s.setFormats(ctx, tx); err != nil {
		return err
	}
	if err := run(ctx, tx, settings); err != nil {
		return err
	}
	v, err := s.variant(ctx, tx)
	if err != nil || !v.citus {
		return err
	}
	return run(ctx, tx, settings+v.extra.onTablesNode)
}
