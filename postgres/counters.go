package postgres

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// A counter is the sequence of an identity column. Logical replication and some
// restores copy the rows and leave the sequence at its start.
type counter struct {
	table, column string
	// live is the query for the highest number that a new row could collide with or overtake. done is the query for the
	// highest number among done rows. reads lists the tables that both queries use.
	live, done string
	reads      []string
}

// highestDoneSQL selects a column's highest value among the newest done rows.
func highestDoneSQL(column string) string {
	return `SELECT max(n) FROM (SELECT ` + column + ` FROM {done}, ` + thousandSQL + ` ORDER BY done_at DESC, pos DESC LIMIT 100) AS d(n)`
}

// counters returns the counters of a schema version. highestSeq is the query for seq.
func counters(version int, highestSeq string) []counter {
	list := []counter{
		{"{ready}", "seq", highestSeq, highestDoneSQL("seq"), []string{"{ready}", "{parked}", "{done}", "{lane}"}},
		{"{parked}", "pos", "SELECT pos FROM {parked}, " + thousandSQL + " ORDER BY pos DESC LIMIT 1", "0", []string{"{parked}"}},
		{"{done}", "pos", "0", highestDoneSQL("pos"), []string{"{done}"}},
	}
	if version >= 3 {
		list = append(list, counter{"{audit}", "pos", "SELECT max(pos) FROM {audit}", "0", []string{"{audit}"}})
	}
	return list
}

// lastValueSQL precedes the name of a sequence, as the server has quoted it.
const lastValueSQL = `SELECT last_value - (NOT is_called)::int FROM `

const setCounterSQL = `SELECT setval($1::text::regclass, $2::bigint)`

// reading is the state of a counter.
type reading struct {
	sequence         string
	last, live, done int64
}

func (r reading) highest() int64 { return max(r.live, r.done) }
func (r reading) behind() bool   { return r.last < r.highest() }
func (r reading) harmful() bool  { return r.last < r.live }

const counterSQL = `
-- The sequence of a column, if this user may read it and the tables of $3. Partitioning
-- restarts the sequence of done. That is harmless, as its key begins with the time.
SELECT s.name
FROM pg_get_serial_sequence($1::text, $2::text) AS s(name)
WHERE has_sequence_privilege(s.name, 'SELECT')
  AND (SELECT bool_and(has_table_privilege(t, 'SELECT')) FROM unnest($3::text[]) AS t)
  AND (SELECT relkind <> 'p' FROM pg_catalog.pg_class WHERE oid = to_regclass($1::text))`

// read returns the state of a counter, or zero if this user may not see it. It
// reads the sequence after the rows, so concurrent inserts
// cannot make the counter look behind.
func (s *store) read(ctx context.Context, on querier, c counter) (r reading, err error) {
	ok, err := query1(ctx, on, sqlstore.One(&r.sequence), s.sql.counter, s.name(c.table), c.column, s.names(c.reads))
	if !ok {
		return r, err
	}
	_, err = query1(ctx, on, []any{&r.live, &r.done}, statement("SELECT coalesce(("+c.live+"), 0), coalesce(("+c.done+"), 0)", s.tables))
	if err != nil {
		return r, err
	}
	_, err = query1(ctx, on, []any{&r.last}, lastValueSQL+r.sequence)
	return r, err
}

const sampleSeqSQL = `
-- The highest seq in ready. No index orders parked by seq, so this reads its
-- newest rows, and a few of each state in each lane by parked_due_at.
SELECT greatest(
    (SELECT max((SELECT r.seq FROM {ready} AS r, ` + thousandSQL + ` WHERE r.lane = l.lane ORDER BY r.lane DESC, r.seq DESC LIMIT 1)) FROM {lane} AS l),
    (SELECT max(seq) FROM (SELECT seq FROM {parked}, ` + thousandSQL + ` ORDER BY pos DESC LIMIT 100) AS p),
    (SELECT max(p.seq) FROM {lane} AS l, (VALUES ('retry'), ('held'), ('dead')) AS s(state), LATERAL (
        SELECT seq FROM {parked}, ` + thousandSQL + ` WHERE lane = l.lane AND state = s.state ORDER BY available_at DESC LIMIT 4) AS p))`

// highestSeqSQL returns the exact highest seq of all ready and parked messages. It scans the whole parked table.
const highestSeqSQL = `SELECT greatest((` + sampleSeqSQL + `), (SELECT max(seq) FROM {parked}))`

// raiseCounters sets each counter that is behind to the highest number in use.
func (s *store) raiseCounters(ctx context.Context, db dialect.DB) error {
	for _, c := range counters(sqlstore.Newest, highestSeqSQL) {
		var r reading
		_, err := s.migrating(ctx, db, func(tx *sql.Tx) (_ bool, err error) {
			r, err = s.read(ctx, tx, c)
			if err != nil || !r.behind() {
				return true, err
			}
			return true, s.raise(ctx, tx, c, r.harmful() && c.column == "seq")
		})
		if !r.harmful() && isDenied(err) {
			continue // the counter does no harm, so the table's owner can repair it later
		}
		if err != nil {
			return fmt.Errorf("raise the counter of %s.%s: %w", s.name(c.table), c.column, err)
		}
	}
	return nil
}

// raise repairs a counter. If renumber is set, it first renumbers the ready messages that were enqueued while the
// counter was behind, so that they come last.
func (s *store) raise(ctx context.Context, tx *sql.Tx, c counter, renumber bool) error {
	// Without the lock, writers could pass the highest number, and setval would set the
	// counter back.
	mode := "SHARE"
	if renumber {
		mode = "ACCESS EXCLUSIVE" // for ALTER TABLE
	}
	if err := run(ctx, tx, "LOCK TABLE "+s.name(c.table)+" IN "+mode+" MODE"); err != nil {
		return err
	}
	r, err := s.read(ctx, tx, c)
	if err != nil || !r.behind() {
		return err
	}
	highest := r.highest()
	if renumber {
		highest, err = s.renumber(ctx, tx, r)
		if err != nil {
			return err
		}
	}
	// setval comes last, because a rollback does not undo it.
	return run(ctx, tx, setCounterSQL, r.sequence, highest)
}

const renumberSQL = `
-- Moves the messages enqueued since the counter was reset above $2, in seq order, and
-- returns the new highest seq. Rows above the counter, $1, predate the reset. So may some
-- below it, so only rows newer than all those above it move.
WITH moved AS (
    UPDATE {ready} SET seq = seq + $2::bigint` + sinceResetSQL + `
    RETURNING seq
)
SELECT greatest(max(seq), $2::bigint) FROM moved`

const sinceResetSQL = `
    WHERE seq <= $1::bigint AND ready_at > greatest(
        (SELECT max(ready_at) FROM {ready} WHERE seq > $1::bigint),
        (SELECT max(created_at) FROM {parked} WHERE seq > $1::bigint))`

// renumber runs renumberSQL, and returns a number that no message exceeds.
func (s *store) renumber(ctx context.Context, tx *sql.Tx, r reading) (highest int64, err error) {
	v, err := s.variant(ctx, tx)
	if err != nil {
		return 0, err
	}
	if v.citus {
		return r.last + r.highest(), run(ctx, tx, v.extra.citusRenumber, r.last, r.highest())
	}
	generated := s.name("ALTER TABLE {ready} ALTER seq SET GENERATED ")
	if err := run(ctx, tx, generated+"BY DEFAULT"); err != nil {
		return 0, err
	}
	if _, err := query1(ctx, tx, sqlstore.One(&highest), s.sql.renumber, r.last, r.highest()); err != nil {
		return 0, err
	}
	return highest, run(ctx, tx, generated+"ALWAYS")
}
