package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.Rounder = (*store)(nil)

// readRoundSQL reads the lanes in ?1 along ready_lane, without the rows that ?2 names by id and seq. The last column
// says whether the connection may see uncommitted rows.
var readRoundSQL = `
SELECT
  r.seq, r.id, ` + envelopeOf(`r`) + `, r.headers,
  r.created_at, ifnull(r.revision, 0), max(0, ` + now + ` - r.ready_at),
  4 * r.replay + (r.payload IS NULL)
    + 2 * EXISTS (SELECT 1 FROM {parked} AS p WHERE p.lane = r.lane AND p.key_hash = r.key_hash AND p.blocking = 1),
  r.payload, r.lane, (SELECT read_uncommitted FROM pragma_read_uncommitted)
FROM {ready} AS r INDEXED BY {name:ready_lane}
WHERE r.lane IN (SELECT value FROM json_each(?1)) AND hex(r.id) || r.seq NOT IN (SELECT value FROM json_each(?2))
ORDER BY r.lane, r.seq`

// ReadRound implements [dialect.Rounder]. It usually takes one statement, which needs no transaction. If a
// lane reaches a limit, another statement reads the later lanes. SQLite has no floors.
func (s *store) ReadRound(ctx context.Context, db dialect.DB, r dialect.Round) (rows []dialect.Row, more []int, err error) {
	skip := make([]string, len(r.Skip))
	for i, ref := range r.Skip {
		skip[i] = fmt.Sprintf("%X%d", ref.ID[:], ref.Place)
	}
	into := newScanner()
	var dirty bool
	into.into = append(into.into, &into.row.Lane, &dirty)
	pool := s.prepare(ctx, db, s.sql.readRound).on(db)
	counts, sizes := make(map[int]int), make(map[int]int64)
	for rest := slices.Sorted(slices.Values(r.Lanes)); len(rest) > 0; {
		lanes := rest
		rest = nil
		err := query(ctx, pool, func(result *sql.Rows) (bool, error) {
			if err := into.scan(result); err != nil {
				return false, err
			}
			lane := into.row.Lane
			counts[lane]++
			sizes[lane] += sqlstore.Size(&into.row)
			if dirty || counts[lane] > r.Rows || sizes[lane] > r.Bytes { // Ready can turn off dirty reads
				more = append(more, lane)
				rest = lanes[slices.Index(lanes, lane)+1:]
				return false, nil
			}
			rows = append(rows, into.row)
			return true, nil
		}, s.sql.readRound, sqlstore.JSON(lanes), sqlstore.JSON(skip))
		if err != nil {
			return nil, nil, ended(ctx, err)
		}
	}
	return rows, more, nil
}

// roundRows finds the rows that ?1 names by lane and seq, if they have the ids in ?2.
const roundRows = `FROM {ready} WHERE seq IN (
  SELECT r.seq FROM json_each(?1) AS k CROSS JOIN {ready} AS r
  WHERE r.seq = k.value ->> 1 AND +r.lane = k.value ->> 0 AND +r.id = substr(?2, 1 + 16 * k.key, 16))`

const archiveRoundSQL = `
INSERT INTO {done} (` + content + `, attempts, outcome)
SELECT ` + content + `, 1, 'published'
` + roundRows + `
ORDER BY seq`

const deleteRoundSQL = `
DELETE ` + roundRows

// SettleRound implements [dialect.Rounder]. Like every write, it waits for the file's writer.
func (s *store) SettleRound(ctx context.Context, db dialect.DB, ttl time.Duration, archive bool, lanes []dialect.Delivered) (settled []int, err error) {
	if len(lanes) == 0 {
		return nil, nil
	}
	s.repairStatistics(ctx, db)
	statements := s.prepare(ctx, db, s.sql.settle, s.sql.archiveRound, s.sql.deleteRound)
	err = s.write(ctx, db, func(plain *sql.Tx) error {
		tx := statements.in(plain)
		var rows []dialect.Ref
		var places [][2]int64
		for _, d := range lanes {
			held, err := fence(ctx, tx, s.sql.settle, d.Lease, ttl.Microseconds())
			if err != nil {
				return err
			}
			if !held {
				continue
			}
			settled = append(settled, d.Lane)
			rows = append(rows, d.Rows...)
			for _, ref := range d.Rows {
				places = append(places, [2]int64{int64(d.Lane), ref.Place})
			}
		}
		if len(settled) == 0 {
			return nil
		}
		if err := dialect.GuardOf(ctx).Run(ctx, plain); err != nil {
			return err
		}
		args := []any{sqlstore.JSON(places), ids(rows)}
		if archive {
			if err := sqlstore.Exec(ctx, tx, s.sql.archiveRound, args...); err != nil {
				return err
			}
		}
		return sqlstore.Exec(ctx, tx, s.sql.deleteRound, args...)
	})
	if err != nil {
		return nil, settleError(err)
	}
	return settled, nil
}
