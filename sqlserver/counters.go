package sqlserver

import (
	"context"
	"database/sql"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// A counter is the generator of a table's identity column. TRUNCATE, a reseed or replication can leave it behind the
// numbers in use.
type counter struct {
	// tables lists the tables that hold the counter's numbers. The first one has the identity column.
	tables []string
	// sample is the query for the highest number among the newest rows, and highest is the query over all rows. lock is
	// the statement that locks the first table.
	sample, highest, lock string
}

// harmless reports whether repeated numbers do no harm. That is so in done, whose primary key begins with the time.
func (c counter) harmless() bool { return c.tables[0] == "{done}" }

// lagging returns the counters that would hand out a number in use, or a lower one. It
// skips tables that the user cannot read.
func (s *store) lagging(ctx context.Context, tx *sql.Tx) (list []counter, err error) {
	hidden := make(map[string]bool)
	for _, c := range []counter{
		{[]string{"{parked}"}, s.sql.sampleParked, s.sql.highestParked, s.sql.lockParked},
		{[]string{"{ready}", "{parked}"}, s.sql.sampleReady, s.sql.highestReady, s.sql.lockReady},
		{[]string{"{done}"}, s.sql.sampleDone, s.sql.highestDone, s.sql.lockDone},
		{[]string{"{audit}"}, s.sql.sampleAudit, s.sql.highestAudit, s.sql.lockAudit},
	} {
		readable, err := value[bool](ctx, tx, s.sql.readable, s.name(c.tables[0]), "OBJECT")
		if err != nil {
			return nil, err
		}
		hidden[c.tables[0]] = !readable.V
		if slices.ContainsFunc(c.tables, func(table string) bool { return hidden[table] }) {
			continue
		}
		// Read the rows before the counter, so that a concurrent insert cannot make the counter look behind.
		used, err := value[int64](ctx, tx, c.sample)
		if err != nil {
			return nil, err
		}
		lags, err := s.lags(ctx, tx, c, used)
		if err != nil {
			return nil, err
		}
		if lags {
			list = append(list, c)
		}
	}
	return list, nil
}

// lags reports whether the counter is still behind the given number in use.
func (s *store) lags(ctx context.Context, tx *sql.Tx, c counter, used sql.Null[int64]) (bool, error) {
	if !used.Valid {
		return false, nil
	}
	next, err := value[int64](ctx, tx, s.sql.nextNumber, s.name(c.tables[0]))
	return next.Valid && next.V <= used.V, err
}

// raise moves a counter past all numbers in use. It reads the counter again under the
// table's lock, so it never lowers one that producers have advanced.
func (s *store) raise(ctx context.Context, db dialect.DB, c counter) error {
	return write(ctx, db, func(tx *sql.Tx) error {
		used, err := value[int64](ctx, tx, c.highest)
		if err != nil {
			return err
		}
		if err := sqlstore.Exec(ctx, tx, c.lock); err != nil {
			return err
		}
		if lags, err := s.lags(ctx, tx, c, used); err != nil || !lags {
			return err
		}
		// A new or truncated table starts at the seed itself, not after it.
		return sqlstore.Exec(ctx, tx, s.sql.reseed, s.name(c.tables[0]), used.V+1)
	})
}
