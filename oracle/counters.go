package oracle

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// A counter is the sequence of an identity column. Replication that copies only rows
// leaves it behind the numbers in use.
type counter struct {
	table, column string // the table is a placeholder
	sequence      string // qualified and quoted
	ordered       bool   // numbers rise in order across the instances of a cluster
	usable        bool   // the user may take numbers
	// highest is the highest number in use. next is a number taken from the sequence afterwards, or 0 if none was.
	next, highest int64
}

func (c counter) behind() bool { return c.next > 0 && c.next <= c.highest }

// identitiesSQL reads the identity columns and the end of each sequence's cache. The end is 0 if the user may not use
// the sequence.
const identitiesSQL = `
SELECT c.table_name, c.sequence_name, c.identity_options,
    (SELECT NVL(MAX(q.last_number), 0) FROM all_sequences q WHERE q.sequence_owner = c.owner AND q.sequence_name = c.sequence_name)
FROM all_tab_identity_cols c
WHERE c.owner = ? AND c.table_name IN ` + eachTable

// highestSeqSQL reads the last entry of each lane in ready's primary key, and the newest
// parked rows, which keep their seq.
const highestSeqSQL = `
SELECT NVL(MAX(h.seq), 0) FROM (
  SELECT (SELECT /*+ NO_UNNEST INDEX(r (lane seq)) */ MAX(r.seq) FROM {ready} r WHERE r.lane = l.lane) AS seq FROM {lane} l
  UNION ALL
  SELECT n.seq FROM (
    SELECT c.seq FROM (SELECT /*+ INDEX_DESC(p (pos)) */ p.seq FROM {parked} p ORDER BY p.pos DESC) c
    WHERE ROWNUM <= ?
  ) n
) h`

// highestPos, followed by a table, reads the last entry of its index on pos.
const highestPos = `SELECT NVL(MAX(pos), 0) FROM `

// counters reads the counters of the tables that the user can see. Unless thorough is set, it reads only the newest
// parked rows, because no index orders them by seq. It also avoids taking a number from done's sequence, because the
// web page would count the gap as a message.
func (s *store) counters(ctx context.Context, db dialect.DB, st standing, thorough bool) (list []counter, err error) {
	parkedRows := int64(1000)
	if thorough {
		parkedRows = math.MaxInt64
	}
	type identity struct {
		table, sequence, options string
		cacheEnd                 int64
	}
	identities, err := sqlstore.List(ctx, db, read, func(i *identity) []any { return []any{&i.table, &i.sequence, &i.options, &i.cacheEnd} },
		s.sql.identities, s.ownerAndTables(st.owner)...)
	if err != nil {
		return nil, err
	}
	// Use a new transaction, so that no lock on a sequence is held while waiting for its table.
	err = read(ctx, db, func(tx *sql.Tx) error {
		for _, column := range []struct {
			table, name, highest string
			args                 []any
		}{
			{"{ready}", "seq", s.sql.highestSeq, []any{parkedRows}},
			{"{parked}", "pos", s.sql.highestParked, nil},
			{"{done}", "pos", s.sql.highestDone, nil},
			{"{audit}", "pos", s.sql.highestAudit, nil},
		} {
			for _, i := range identities {
				if i.table != s.bare(column.table) {
					continue
				}
				c := counter{
					table: column.table, column: column.name, sequence: `"` + st.owner + `"."` + i.sequence + `"`,
					ordered: !strings.Contains(i.options, "ORDER_FLAG: N"), usable: i.cacheEnd > 0 && !st.standby(),
				}
				from := int64(1)
				if c.table == "{done}" && !thorough {
					from = i.cacheEnd
				}
				if c.usable {
					if err := c.compare(ctx, tx, from, column.highest, column.args...); err != nil {
						return err
					}
				}
				list = append(list, c)
			}
		}
		return nil
	})
	return list, err
}

// compare reads the highest number in use. If that is at least from, it then takes the sequence's next number. In this
// order, concurrent inserts cannot make the counter look behind.
func (c *counter) compare(ctx context.Context, tx *sql.Tx, from int64, highest string, args ...any) error {
	_, err := sqlstore.QueryRow(ctx, tx, []any{&c.highest}, highest, args...)
	if err == nil && c.highest >= from {
		err = c.draw(ctx, tx)
	}
	if class := (engine{}).Classify(err); isDenied(err) || class == dialect.Missing || class == dialect.ReadOnly {
		return nil
	}
	return err
}

// drawSQL and incrementSQL are format strings, because the server chooses the sequence's name and DDL takes no binds.
const (
	drawSQL      = `SELECT %s.NEXTVAL FROM DUAL`
	incrementSQL = `ALTER TABLE %s MODIFY (%s GENERATED ALWAYS AS IDENTITY (INCREMENT BY %d ORDER))`
)

// draw takes the sequence's next number, which leaves a harmless gap. The data dictionary cannot be used instead: it
// shows only where the sequence's cache ends.
func (c *counter) draw(ctx context.Context, tx *sql.Tx) error {
	_, err := sqlstore.QueryRow(ctx, tx, []any{&c.next}, fmt.Sprintf(drawSQL, c.sequence))
	return err
}

// increment is the statement that sets a counter's step.
func (s *store) increment(c counter, by int64) string {
	return fmt.Sprintf(incrementSQL, s.name(c.table), c.column, by)
}

// raiseCounters moves each counter past the numbers in use.
func (s *store) raiseCounters(ctx context.Context, db dialect.DB, st standing) error {
	counters, err := s.counters(ctx, db, st, true)
	if err != nil {
		return err
	}
	for i := 0; i < len(counters) && err == nil; i++ {
		err = s.raise(ctx, db, counters[i])
	}
	return err
}

// preparePos implements [dialect.SQL.PreparePos].
func (s *store) preparePos(ctx context.Context, db dialect.DB, above int64) error {
	if above == 0 {
		return nil
	}
	st, err := s.standing(ctx, db)
	if err != nil {
		return err
	}
	counters, err := s.counters(ctx, db, st, false)
	at := slices.IndexFunc(counters, func(c counter) bool { return c.table == "{done}" && c.usable && c.highest < above })
	if err != nil || at < 0 { // Migrate has raised the counter above the rows
		return err
	}
	done := counters[at]
	done.highest = above
	if err := read(ctx, db, func(tx *sql.Tx) error { return done.draw(ctx, tx) }); err != nil {
		return err
	}
	return s.raise(ctx, db, done)
}

// raise moves a counter past its highest number.
func (s *store) raise(ctx context.Context, db dialect.DB, c counter) error {
	// Loop, because another migration may reset the sequence's increment before this one takes a number.
	for c.behind() {
		if err := s.leap(ctx, db, &c); err != nil {
			return fmt.Errorf("raise the counter of %s: %w", s.name(c.table), err)
		}
	}
	return nil
}

// leap advances a counter by one large increment. START WITH could move it backwards, if producers or another migration
// had advanced it first.
func (s *store) leap(ctx context.Context, db dialect.DB, c *counter) error {
	if err := s.make(ctx, db, s.increment(*c, c.highest-c.next+1)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	drawn := read(ctx, db, func(tx *sql.Tx) error { return c.draw(ctx, tx) })
	if err := s.make(ctx, db, s.increment(*c, 1)); err != nil {
		return errors.Join(drawn, fmt.Errorf("its increment was not reset: run %s: %w", s.increment(*c, 1), err))
	}
	return drawn
}
