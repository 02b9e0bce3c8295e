package mysql

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"math"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// InnoDB keeps each AUTO_INCREMENT counter above the rows of its own table. But the ready table's rows keep their seq when
// they move to parked and done, and subscribers remember the pos of purged rows. So those two counters can fall behind,
// when a table is truncated, or the rows are copied into a new schema.

const (
	// sampledRows bounds the search for the highest seq, which has no index outside the
	// ready table.
	sampledRows = 200
	// counterGap is added to a repaired counter, so that it also exceeds the done rows outside the sample.
	counterGap = 1_000_000_000
)

// counter is the ready table's next seq, the highest seq found elsewhere, and the highest
// in parked alone.
type counter struct{ next, highest, parked int64 }

func (c counter) behind() bool  { return c.highest > 0 && c.next <= c.highest }
func (c counter) harmful() bool { return c.parked > 0 && c.next <= c.parked }

const highestSeqSQL = `
-- Samples the newest parked rows, the heads of blocked keys (the newest may all be
-- scheduled and have no seq), and the newest done rows.
SELECT COALESCE(MAX(n.seq), 0), COALESCE(MAX(n.parked), 0) FROM (
    (SELECT seq, seq AS parked FROM {parked} FORCE INDEX (PRIMARY) ORDER BY pos DESC LIMIT ?)
    UNION ALL (SELECT seq, seq FROM {parked} FORCE INDEX ({name:parked_blocked}) WHERE blocking = 1 LIMIT ?)
    UNION ALL (SELECT seq, 0 FROM {done} FORCE INDEX (PRIMARY) ORDER BY done_at DESC, pos DESC LIMIT ?)
) AS n`

// counter samples up to parkedRows parked rows and the newest done rows. It finds
// nothing for a user who may not read them.
func (s *store) counter(ctx context.Context, tx *sql.Tx, parkedRows int64) (c counter, err error) {
	// The counter only rises, so reading it last rules out a false alarm.
	_, err = sqlstore.QueryRow(ctx, tx, []any{&c.highest, &c.parked}, s.sql.highestSeq, parkedRows, sampledRows, sampledRows)
	if err == nil && c.highest > 0 {
		var create string
		create, err = s.definition(ctx, tx)
		c.next = nextSeq(create)
	}
	if isDenied(err) || isMissing(err) {
		return counter{}, nil
	}
	return c, err
}

// definition returns the CREATE TABLE statement of the ready table.
func (s *store) definition(ctx context.Context, tx *sql.Tx) (string, error) {
	return showCreate(ctx, tx, s.sql.newest)
}

// showCreate returns the result of a SHOW CREATE TABLE, with the table's options.
func showCreate(ctx context.Context, tx *sql.Tx, query string) (create string, err error) {
	show := func(tx *sql.Tx) error {
		_, err := sqlstore.QueryRow(ctx, tx, []any{new(string), &create}, query)
		return err
	}
	err = show(tx)
	if err == nil && !strings.Contains(create, " ENGINE=") {
		err = inDDLMode(ctx, tx, tableWait, show) // modes such as ANSI hide the options
	}
	return create, err
}

const renumberSQL = `
-- Uses the index on seq. At READ COMMITTED, a table scan would skip uncommitted rows.
UPDATE {ready} FORCE INDEX ({name:seq}) SET seq = seq + ? WHERE seq < ?`

// raiseCounter repairs a counter that is behind. If parked messages have a higher seq than the counter, it renumbers
// the ready messages to follow them, keeping their order.
func (s *store) raiseCounter(ctx context.Context, tx *sql.Tx) error {
	c, err := s.counter(ctx, tx, math.MaxInt64)
	if err != nil || !c.behind() {
		return err
	}
	shift := c.highest + counterGap
	if !c.harmful() {
		return skipTo(ctx, tx, s.sql.raiseCounter, shift)
	}
	// Once the counter is raised, the next Migrate no longer sees the fault. So first try the update with a shift of 0:
	// it can fail, because it needs a privilege and waits for producers' open transactions.
	if err := sqlstore.Exec(ctx, tx, s.sql.renumber, 0, shift); err != nil {
		return err
	}
	if err := skipTo(ctx, tx, s.sql.raiseCounter, 2*shift); err != nil {
		return err
	}
	if err := sqlstore.Exec(ctx, tx, s.sql.renumber, shift, shift); err != nil {
		return fmt.Errorf("%w: to finish the repair, run UPDATE %s SET seq = seq + %d WHERE seq < %[3]d", err, s.name("{ready}"), shift)
	}
	return sqlstore.Exec(ctx, tx, "COMMIT")
}

const raiseCounterSQL = `
-- Always rolled back.
INSERT INTO {ready} (lane, seq, id, topic, type) VALUES (0, ?, ?, 'counter', 'counter')`

const raisePosSQL = `
-- Always rolled back.
INSERT INTO {done} (pos, id, lane, topic, type, content_type, headers, created_at, replay, attempts, outcome)
VALUES (?, ?, 0, 'counter', 'counter', '', '{}', UTC_TIMESTAMP(6), 0, 0, 'discarded')`

// preparePos implements [dialect.SQL.PreparePos].
func (s *store) preparePos(ctx context.Context, db dialect.DB, above int64) error {
	if above == 0 {
		return nil
	}
	return write(ctx, db, func(tx *sql.Tx) error {
		create, err := showCreate(ctx, tx, s.name("SHOW CREATE TABLE {done}"))
		if err != nil || nextSeq(create) > above {
			return err
		}
		return skipTo(ctx, tx, s.name(raisePosSQL), above)
	})
}

// skipTo raises a counter above a number by inserting a row and rolling it back. Unlike
// ALTER TABLE, this does not block writers and cannot lower the counter.
func skipTo(ctx context.Context, tx *sql.Tx, insert string, number int64) error {
	// The row must not commit, even if earlier statements have ended tx.
	if err := sqlstore.Exec(ctx, tx, "START TRANSACTION"); err != nil {
		return err
	}
	if err := sqlstore.Exec(ctx, tx, insert, number, []byte(rand.Text()[:16])); err != nil {
		return err
	}
	return sqlstore.Exec(ctx, tx, "ROLLBACK")
}
