package postgres

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

const placementsSQL = `
-- Tables of one colocation group share a node, and move together. Group 0 is the coordinator.
SELECT t.name, p.logicalrelid IS NOT NULL, coalesce(p.partmethod <> 'n' OR p.repmodel = 't', false), coalesce(p.colocationid, 0)
FROM unnest($1::text[]) WITH ORDINALITY AS t (name, nth)
LEFT JOIN pg_catalog.pg_dist_partition AS p ON p.logicalrelid = to_regclass(t.name)
ORDER BY t.nth`

const clusterSQL = `
SELECT (SELECT extversion FROM pg_catalog.pg_extension WHERE extname = 'citus'),
    EXISTS (SELECT FROM pg_catalog.pg_dist_local_group WHERE groupid <> 0),
    EXISTS (SELECT FROM pg_catalog.pg_dist_partition WHERE colocationid <> 0)`

// A placement says where Citus keeps a table.
type placement struct {
	table   string
	managed bool // it is in Citus's metadata
	spread  bool // it is sharded by row, or a reference table
	group   int
}

// A layout describes a Citus cluster, and the outbox's place in it.
type layout struct {
	version     string
	onWorker    bool // the session is on a worker
	distributes bool // the database has distributed tables
	tables      []placement
}

// placeInCluster reads the layout on Citus, and bars an outbox that cannot work with it.
func (s *store) placeInCluster(ctx context.Context, on querier, st *standing) error {
	v, err := s.variant(ctx, on)
	if err != nil || !v.citus {
		return err
	}
	st.layout, err = readLayout(ctx, on, st.place)
	st.Barred = cmp.Or(st.Barred, st.layout.problem())
	return err
}

const managedSQL = `SELECT EXISTS (SELECT FROM pg_catalog.pg_dist_partition WHERE logicalrelid = to_regclass($1::text))`

// managedByCitus reports whether a table is in Citus's metadata.
func (s *store) managedByCitus(ctx context.Context, on querier, table string) (managed bool, err error) {
	v, err := s.variant(ctx, on)
	if err != nil || !v.citus {
		return false, err
	}
	_, err = query1(ctx, on, []any{&managed}, managedSQL, s.name(table))
	return managed, err
}

func readLayout(ctx context.Context, on querier, p place) (l layout, err error) {
	if _, err := query1(ctx, on, []any{&l.version, &l.onWorker, &l.distributes}, clusterSQL); err != nil {
		return l, err
	}
	var names []string
	for _, table := range tablesOf(sqlstore.Newest) {
		if r := p.get(table); p.ours(r, table) {
			names = append(names, r.String())
		}
	}
	l.tables, err = readPlacements(ctx, on, p.store.tables, names)
	return l, err
}

// readPlacements returns a placement for each of the names.
func readPlacements(ctx context.Context, on querier, t dialect.Tables, names []string) ([]placement, error) {
	return query(ctx, on, func(p *placement) []any { return []any{&p.table, &p.managed, &p.spread, &p.group} }, statement(placementsSQL, t), names)
}

const (
	workerRemedy = "each Citus node numbers messages from its own range, so keys would lose their order: connect to the coordinator"
	layoutRemedy = "keep all of the outbox's tables in one distributed schema (citus_schema_distribute), or all on the coordinator"
)

// problem returns why the layout cannot keep the guarantees, or "".
func (l layout) problem() string {
	for _, t := range l.tables {
		switch {
		case t.managed && l.onWorker:
			return "the server is a worker, and " + workerRemedy
		case t.spread:
			return fmt.Sprintf("Citus spreads %s over several nodes, which share no snapshot, so keys could lose their order: "+
				"undo that as docs/reference/engines/citus.md shows, and %s", t.table, layoutRemedy)
		}
	}
	for _, t := range l.tables {
		if first := l.tables[0]; t.group != first.group {
			return fmt.Sprintf("Citus may put %s and %s on different nodes, which share no snapshot: %s", first.table, t.table, layoutRemedy)
		}
	}
	return ""
}

// unmanaged returns the tables that are not in Citus's metadata.
func (l layout) unmanaged() (tables []string) {
	for _, t := range l.tables {
		if !t.managed {
			tables = append(tables, t.table)
		}
	}
	return tables
}

// callForEach returns a statement for an operator, which calls a function with each table.
func callForEach(function string, tables []string) string {
	var literals []string
	for _, table := range tables {
		literals = append(literals, "'"+strings.ReplaceAll(table, "'", "''")+"'")
	}
	return "SELECT " + function + "(t) FROM unnest(ARRAY[" + strings.Join(literals, ", ") + "]::regclass[]) AS t;"
}

// cluster reports what endangers an outbox on Citus.
func (in *inspector) cluster(ctx context.Context, on querier) error {
	l := in.found.layout
	plain := l.unmanaged()
	if len(plain) > 0 && l.distributes && !l.onWorker {
		in.Warnf("Citus does not commit plain tables atomically with distributed ones, so a crash can keep a change to those and lose its message or inbox record: "+
			"if this is a tenant's schema, call citus_schema_distribute for it; otherwise stop all of the outbox's programs, run %s "+
			"that resets the counters and their grants, so run `outbox migrate` and apply `outbox schema --grants` before you start them again",
			callForEach("citus_add_local_table_to_metadata", plain))
	}
	if len(plain) == len(l.tables) {
		return nil
	}
	in.advise("tables that accept writes through Citus workers", in.workerGuards)
	in.advise("Citus nodes whose clocks differ", in.clocks)
	in.advise("unfinished commits on the Citus worker", in.lateCommits)
	in.advise("old copies of messages on the Citus coordinator", in.oldCopies)
	return in.sequenceRights(ctx, on)
}

const deniedSequencesSQL = `
SELECT s.name FROM unnest($1::text[], ARRAY['seq', 'pos', 'pos']) AS t (name, counter), pg_get_serial_sequence(t.name, t.counter) AS s (name)
WHERE has_table_privilege(t.name, 'INSERT') AND NOT has_sequence_privilege(s.name, 'USAGE, UPDATE')`

// sequenceRights checks that the role may use the sequences of the tables that it inserts into. Only Citus demands that.
func (in *inspector) sequenceRights(ctx context.Context, on querier) error {
	denied, err := query(ctx, on, sqlstore.One[string], deniedSequencesSQL, in.store.names([]string{"{ready}", "{parked}", "{done}"}))
	if len(denied) > 0 {
		in.Problemf("on Citus, an insert needs the table's sequence: run `outbox migrate` as the tables' owner, "+
			"and then apply `outbox schema --grants` again or run GRANT USAGE ON SEQUENCE %s TO %s",
			strings.Join(denied, ", "), quote(in.session.role))
	}
	return err
}

// clocks warns if the worker's clock differs from the coordinator's. Citus evaluates the time on the coordinator for
// a write, and on the worker for a read.
func (in *inspector) clocks(ctx context.Context, on querier) error {
	here := in.store.sql.clock
	there := here + in.variant.extra.onTablesNode
	var times [3]time.Time
	for i, text := range []string{here, there, here} {
		if _, err := query1(ctx, on, []any{sqlstore.Time(&times[i])}, text); err != nil {
			return err
		}
	}
	if max(times[0].Sub(times[1]), times[1].Sub(times[2])) > time.Second {
		in.Warnf("the clocks of the Citus coordinator and of the outbox's worker differ by over a second, " +
			"so delays, retries and expiries are off by as much: synchronize them")
	}
	return nil
}

const oldCopiesSQL = `
SELECT t.name FROM unnest($1::text[]) AS t (name)
JOIN pg_catalog.pg_dist_partition AS p ON p.logicalrelid = to_regclass(t.name)
WHERE pg_relation_size(p.logicalrelid) > 0 OR EXISTS (SELECT FROM pg_partition_tree(p.logicalrelid) WHERE pg_relation_size(relid) > 0)`

// oldCopies warns of the messages that Citus leaves on the coordinator when it distributes a table.
func (in *inspector) oldCopies(ctx context.Context, on querier) error {
	tables, err := query(ctx, on, sqlstore.One[string], oldCopiesSQL, in.store.names([]string{"{ready}", "{parked}", "{done}"}))
	if len(tables) > 0 {
		in.Warnf("the Citus coordinator keeps copies of messages from before the distribution, which no purge or erase can reach: as the tables' owner, run %s",
			callForEach("truncate_local_data_after_distributing_table", tables))
	}
	return err
}
