package postgres

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// A session on a Citus worker draws numbers from that worker's own range. Not every producer calls Check, so a
// constraint on the counter's column refuses those numbers.

const (
	// The range of worker n begins at n<<48. These bounds cover 16,383 workers.
	firstWorkerNumber int64 = 1 << 48
	lastWorkerNumber  int64 = 1 << 62
	// workerGuard is the constraint's name. It is all the advice that a producer in plain SQL gets.
	workerGuard = "connect_to_the_citus_coordinator"
)

const guardedSQL = `
SELECT EXISTS (SELECT FROM pg_catalog.pg_constraint WHERE conrelid = to_regclass($1::text) AND conname = '` + workerGuard + `')`

// countersToGuard leaves out done. It is ordered by time, and an unvalidated constraint would keep it from becoming a partition.
func countersToGuard(version int) []counter {
	return slices.DeleteFunc(counters(version, highestSeqSQL), func(c counter) bool { return c.table == "{done}" })
}

func (s *store) guarded(ctx context.Context, on querier, c counter) (guarded bool, err error) {
	_, err = query1(ctx, on, []any{&guarded}, guardedSQL, s.name(c.table))
	return guarded, err
}

// guardCounters adds the missing constraints on Citus. Plain tables get them too, because they may be distributed later.
func (s *store) guardCounters(ctx context.Context, db dialect.DB) error {
	v, err := s.variant(ctx, db)
	if err != nil || !v.citus {
		return err
	}
	for _, c := range countersToGuard(sqlstore.Newest) {
		_, err := s.migrating(ctx, db, func(tx *sql.Tx) (bool, error) { return true, s.guard(ctx, tx, c) })
		if isDenied(err) {
			return nil // Inspect warns until the owner migrates
		}
		if err != nil {
			return fmt.Errorf("guard %s against writes through Citus workers: %w", s.name(c.table), err)
		}
	}
	return nil
}

func (s *store) guard(ctx context.Context, tx *sql.Tx, c counter) error {
	guarded, err := s.guarded(ctx, tx, c)
	if err != nil || guarded {
		return err
	}
	err = run(ctx, tx, fmt.Sprintf("ALTER TABLE %s ADD CONSTRAINT %s CHECK (%s NOT BETWEEN %d AND %d) NOT VALID",
		s.name(c.table), workerGuard, c.column, firstWorkerNumber, lastWorkerNumber))
	if err != nil {
		return err
	}
	r, err := s.read(ctx, tx, c)
	if err != nil || !fromWorker(max(r.last, r.highest())) {
		return err
	}
	// New rows must come after those that a worker has numbered, and must pass the constraint.
	return run(ctx, tx, setCounterSQL, r.sequence, lastWorkerNumber)
}

// fromWorker reports whether n is in the range of a worker.
func fromWorker(n int64) bool { return firstWorkerNumber <= n && n <= lastWorkerNumber }

// workerGuards warns if nothing stops writes through workers.
func (in *inspector) workerGuards(ctx context.Context, on querier) error {
	for _, c := range countersToGuard(in.Version) {
		guarded, err := in.store.guarded(ctx, on, c)
		if err != nil {
			return err
		}
		if !guarded {
			in.Warnf("%s accepts writes through Citus workers, which would reorder keys: run `outbox migrate` as the tables' owner", in.store.name(c.table))
			break
		}
	}
	return nil
}
