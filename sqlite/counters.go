package sqlite

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// These limits bound the search for the highest seq in use, because no index covers it.
const (
	newestRows = 1000
	allRows    = -1
)

// A counter is the last seq of the ready table, with the highest that the other tables hold. It falls
// behind them after a test's cleanup, or a copy of only the rows.
type counter struct{ last, parked, done int64 }

func (c counter) highest() int64 { return max(c.parked, c.done) }
func (c counter) behind() bool   { return c.last < c.highest() }

// harmful reports whether new messages would overtake parked ones.
func (c counter) harmful() bool { return c.last < c.parked }

// counterSQL returns the last seq given out, and the highest seq among the newest ?2 parked and ?3 done rows. SQLite
// numbers a new row above the rows of its own table, and only seq is copied to other tables.
const counterSQL = `
SELECT
  max(ifnull((SELECT seq FROM sqlite_sequence WHERE lower(name) = lower(?1)), 0),
      ifnull((SELECT max(seq) FROM {ready}), 0)),
  ifnull((SELECT max(seq) FROM (SELECT seq FROM {parked} ORDER BY pos DESC LIMIT ?2) AS m), 0),
  ifnull((SELECT max(seq) FROM (SELECT seq FROM {done} ORDER BY pos DESC LIMIT ?3) AS m), 0)`

// counter reads up to parkedRows of the newest parked rows.
func (s *store) counter(ctx context.Context, tx *sql.Tx, parkedRows int) (c counter, err error) {
	err = tx.QueryRowContext(ctx, s.sql.counter, s.tables.Prefix, parkedRows, newestRows).Scan(&c.last, &c.parked, &c.done)
	return c, err
}

// renumberSQL shifts the seq of all ready messages above ?1, the highest number in use. Some of them may have been
// enqueued while the counter was behind.
const renumberSQL = `UPDATE {ready} SET seq = seq + ?1`

const dropCounterSQL = `DELETE FROM sqlite_sequence WHERE lower(name) = lower(?2)`

const setCounterSQL = `
INSERT INTO sqlite_sequence (name, seq)
SELECT name, max(ifnull((SELECT max(seq) FROM {ready}), 0), ?1)
FROM sqlite_schema WHERE type = 'table' AND lower(name) = lower(?2)`

// raise moves a counter past the numbers in use. If it was harmful, the ready messages move too.
func (s *store) raise(ctx context.Context, tx *sql.Tx, c counter) error {
	statements := []string{s.sql.renumber, s.sql.dropCounter, s.sql.setCounter}
	if !c.harmful() {
		statements = statements[1:]
	}
	for _, statement := range statements {
		if err := sqlstore.Exec(ctx, tx, statement, c.highest(), s.tables.Prefix); err != nil {
			return err
		}
	}
	return nil
}

const lastGivenSQL = `SELECT ifnull(max(seq), 0) FROM sqlite_sequence WHERE lower(name) = lower(?1)`

const setPosCounterSQL = `
INSERT INTO sqlite_sequence (name, seq)
SELECT name, ?1 FROM sqlite_schema WHERE type = 'table' AND lower(name) = lower(?2)`

// preparePos implements [dialect.SQL.PreparePos]. Subscribers remember the pos of purged rows.
func (s *store) preparePos(ctx context.Context, db dialect.DB, above int64) error {
	table := sqlstore.Bare("{done}", s.tables)
	behind := func(on sqlstore.Querier) (bool, error) {
		var last int64
		_, err := sqlstore.QueryRow(ctx, on, []any{&last}, lastGivenSQL, table)
		return err == nil && last < above, err
	}
	if behind, err := behind(db); !behind {
		return err
	}
	return s.write(ctx, db, func(tx *sql.Tx) error {
		if behind, err := behind(tx); !behind {
			return err
		}
		if err := sqlstore.Exec(ctx, tx, s.sql.dropCounter, above, table); err != nil {
			return err
		}
		return sqlstore.Exec(ctx, tx, setPosCounterSQL, above, table)
	})
}
