package mysql

import (
	"context"
	"database/sql"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.Rounder = (*store)(nil)

// maxSkipped is how many skipped rows fit listBytes.
const maxSkipped = listBytes / len("X'0123456789abcdef0123456789abcdef92233720368547758079223372036854775807',")

const readRoundSQL = `
-- Reads a window of the index on seq, and fetches only the wanted rows. The others come as
-- NULL, so that the caller can tell a full window. A floor of 0 saves planning a range.
SELECT m.seq, ` + keyBlocked + `,
    ` + readyPacked + `, m.lane
FROM {ready} AS w FORCE INDEX ({name:seq})
LEFT JOIN {ready} AS m FORCE INDEX (PRIMARY) ON m.lane = w.lane AND m.seq = IF(TRUE{filter}, w.seq, NULL)
WHERE ? = 0 OR w.seq > ?
ORDER BY w.seq
LIMIT ?`

// ReadRound reads a limited range of the index on seq, which covers all lanes. If it reaches the limit, any lane may
// have more rows. A lane's result stops before the first row that is too large to return inline.
func (s *store) ReadRound(ctx context.Context, db dialect.DB, r dialect.Round) (rows []dialect.Row, more []int, err error) {
	if len(r.Lanes) == 0 || len(r.Skip) > maxSkipped {
		return nil, slices.Clone(r.Lanes), nil
	}
	u := unpacker{names: make(map[string]string)}
	window, fits := len(r.Skip)+readyAboveRows, min(maxInlined, r.Bytes)
	shares := make(map[int]*share, len(r.Lanes))
	err = read(ctx, db, func(tx *sql.Tx) error {
		floors, err := floorsHere(ctx, tx, r)
		if err != nil {
			return err
		}
		for i, lane := range r.Lanes {
			shares[lane] = &share{floor: floors[i], rows: r.Rows, bytes: r.Bytes}
		}
		var p packedRow
		var lane sql.NullInt64
		columns := append(p.columns(false), &lane)
		floor := slices.Min(floors)
		statement, args := inline(s.sql.readRound.With(wanted(r)), fits, fits, fits, floor, floor, int64(window))
		return sqlstore.Each(ctx, tx, func(result *sql.Rows) error {
			window--
			if err := result.Scan(columns...); err != nil || !lane.Valid {
				return err
			}
			u.lane = int(lane.Int64)
			return shares[u.lane].take(&u, &p)
		}, statement, args...)
	})
	if err != nil {
		return nil, nil, err
	}
	u.flush()
	for _, lane := range r.Lanes {
		if window == 0 || shares[lane].ended {
			more = append(more, lane)
		}
	}
	return u.rows, more, nil
}

// inline writes numbers into a statement's placeholders. Without interpolateParams, arguments would
// cost a round trip. They stay arguments if the name of a table has a question mark.
//
// Keeping the statement prepared would save a third of a small read, but prepared statements count
// against a server-wide limit.
func inline(statement string, numbers ...int64) (_ string, args []any) {
	named := strings.Count(statement, "?") > len(numbers)
	for _, n := range numbers {
		if named {
			args = append(args, n)
		} else {
			statement = strings.Replace(statement, "?", strconv.FormatInt(n, 10), 1)
		}
	}
	return statement, args
}

// A share is the remaining budget of one lane in a round.
type share struct {
	floor int64
	rows  int
	bytes int64
	ended bool // a row was left out
}

// take adds the lane's next row to u if it fits.
func (s *share) take(u *unpacker, p *packedRow) error {
	if s.ended {
		return nil
	}
	size, err := u.add(p)
	if err != nil {
		return err
	}
	switch {
	case u.rows[len(u.rows)-1].Seq <= s.floor:
		u.drop()
	case p.missing != nil || s.rows == 0 || size > s.bytes:
		u.drop()
		s.ended = true
	default:
		s.rows, s.bytes = s.rows-1, s.bytes-size
	}
	return nil
}

// floorsHere returns the floor of each of r.Lanes on tx's server.
func floorsHere(ctx context.Context, tx *sql.Tx, r dialect.Round) ([]int64, error) {
	floors := make([]int64, len(r.Lanes))
	for i, lane := range r.Lanes {
		if lane < len(r.Floors.Lanes) {
			floors[i] = r.Floors.Lanes[lane]
		}
	}
	highest, err := floorHere(ctx, tx, slices.Max(floors), r.Floors.Server)
	if highest == 0 {
		clear(floors)
	}
	return floors, err
}

// among returns the condition that a column's value is one of the lanes.
func among(column string, lanes []int) *sqlstore.Where {
	var w sqlstore.Where
	w.Add(column + " IN (" + strings.Trim(sqlstore.JSON(lanes), "[]") + ")")
	return &w
}

// wanted returns the conditions for the rows of a round. Like [except], it uses literals.
func wanted(r dialect.Round) *sqlstore.Where {
	w := among("w.lane", r.Lanes)
	var list []byte
	for _, ref := range r.Skip {
		name := strconv.AppendInt(append(make([]byte, 0, 40), ref.ID[:]...), ref.Place, 10)
		list = append(hex.AppendEncode(append(list, ",X'"...), name), '\'')
	}
	if len(list) > 0 {
		w.Add("CONCAT(w.id, w.seq) NOT IN (" + string(list[1:]) + ")")
	}
	return w
}

const fenceRoundSQL = `
-- Locks the lane rows whose leases hold, and skips those that another session has locked.
SELECT lane FROM {lane} FORCE INDEX (PRIMARY)
WHERE TRUE{filter}
FOR UPDATE SKIP LOCKED`

// These statements run after the fence, in its transaction, and use the primary key.

const renewRoundSQL = `
UPDATE {lane} FORCE INDEX (PRIMARY)` + renewed + `
WHERE TRUE{filter}`

// roundRefs is readyRefs for several lanes.
const roundRefs = `JSON_TABLE(?, '$[*]' COLUMNS (nth FOR ORDINALITY, lane INT PATH '$[0]', seq BIGINT PATH '$[1]')) AS n
STRAIGHT_JOIN {ready} AS r FORCE INDEX (PRIMARY) ON r.lane = n.lane AND r.seq = n.seq AND r.id = ` + nthID

var archiveRoundSQL = archiveReady + `
FROM ` + roundRefs + `
ORDER BY n.nth`

const deleteRoundSQL = `
DELETE r FROM ` + roundRefs

// SettleRound takes the same few statements for any number of lanes.
func (s *store) SettleRound(ctx context.Context, db dialect.DB, ttl time.Duration, archive bool, lanes []dialect.Delivered) (settled []int, err error) {
	if len(lanes) == 0 {
		return nil, nil
	}
	fence := leased(lanes)
	ok, err := inTx(ctx, db, func(tx *sql.Tx) (_ bool, err error) {
		settled, err = sqlstore.Query(ctx, tx, sqlstore.One[int], s.sql.fenceRound.With(fence), fence.After()...)
		if err != nil || len(settled) == 0 {
			return false, err
		}
		if err := dialect.GuardOf(ctx).Run(ctx, tx); err != nil {
			return false, err
		}
		micros := sqlstore.Micros(ttl)
		if err := sqlstore.Exec(ctx, tx, s.sql.renewRound.With(among("lane", settled)), micros, micros, micros); err != nil {
			return false, err
		}
		var places [][2]int64
		var ids []byte
		for _, d := range lanes {
			if slices.Contains(settled, d.Lane) {
				for _, ref := range sqlstore.ByPlace(d.Rows) {
					places, ids = append(places, [2]int64{int64(d.Lane), ref.Place}), hex.AppendEncode(ids, ref.ID[:])
				}
			}
		}
		for part := range slices.Chunk(places, maxRows) {
			args := []any{sqlstore.JSON(part), string(ids[:32*len(part)])}
			ids = ids[32*len(part):]
			if archive {
				if err := sqlstore.Exec(ctx, tx, s.sql.archiveRound, args...); err != nil {
					return false, settleError(err)
				}
			}
			if err := sqlstore.Exec(ctx, tx, s.sql.deleteRound, args...); err != nil {
				return false, settleError(err)
			}
		}
		return true, nil
	})
	if !ok {
		return nil, err
	}
	return settled, nil
}

// leased returns the condition that a lane row has one of the leases.
func leased(lanes []dialect.Delivered) *sqlstore.Where {
	var args []any
	for _, d := range lanes {
		args = append(args, d.Lane, []byte(d.Owner), d.Epoch)
	}
	const one = "lane = ? AND owner = ? AND epoch = ?"
	var w sqlstore.Where
	w.Add("("+one+strings.Repeat(" OR "+one, len(lanes)-1)+")", args...)
	return &w
}
