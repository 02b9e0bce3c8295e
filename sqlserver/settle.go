package sqlserver

import (
	"context"
	"database/sql"
	"iter"
	"math"
	"slices"
	"time"

	mssql "github.com/microsoft/go-mssqldb"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

func (s *store) Settle(ctx context.Context, db dialect.DB, lease dialect.Lease, ttl time.Duration, t dialect.Settlement) (bool, error) {
	return s.fenced(ctx, db, lease, func(tx *sql.Tx) error {
		if err := sqlstore.Exec(ctx, tx, s.sql.settle, sqlstore.Micros(ttl), number(lease.Lane)); err != nil {
			return err
		}
		if err := dialect.GuardOf(ctx).Run(ctx, tx); err != nil {
			return err
		}
		return markConstraint(s.move(ctx, tx, lease.Lane, t))
	})
}

// move applies a settlement to one lane.
func (s *store) move(ctx context.Context, tx *sql.Tx, lane int, t dialect.Settlement) error {
	keys, err := s.keysOf(ctx, tx, lane, t)
	if err != nil {
		return err
	}
	// Published, expired, failed and held rows all leave the ready table.
	left := slices.Concat(t.Published, t.Expired, sqlstore.Refs(t.Failed), t.Hold)
	var archived, archivedParked []dialect.Ref
	if t.Archive {
		archived, archivedParked = t.Published, t.PublishedParked
	}
	for _, step := range []struct {
		text  string
		lists iter.Seq[mssql.NVarCharMax]
	}{
		{s.sql.archiveReady, lists(lane, archived, entries)},
		{s.sql.archiveParked, lists(lane, archivedParked, entries)},
		{s.sql.expireReady, lists(lane, t.Expired, entries)},
		{s.sql.expireParked, lists(lane, t.ExpiredParked, entries)},
		{s.sql.deleteParked, lists(lane, slices.Concat(t.PublishedParked, t.ExpiredParked), entries)},
		{s.sql.fail, lists(lane, t.Failed, failures)},
		{s.sql.failParked, lists(lane, t.FailedParked, failures)},
		{s.sql.hold, lists(lane, t.Hold, entries)},
		{s.sql.deleteReady, lists(lane, left, entries)},
	} {
		for list := range step.lists {
			if err := sqlstore.Exec(ctx, tx, step.text, list); err != nil {
				return err
			}
		}
	}
	return s.promote(ctx, tx, lane, keys)
}

// lists encodes a lane's rows, maxRows at a time. With the longest reasons a list has about 8 MiB.
// The server accepts 65,536 packets in a request, which is at least 32 MiB.
func lists[T any](lane int, rows []T, encode func(int, []T) mssql.NVarCharMax) iter.Seq[mssql.NVarCharMax] {
	return func(yield func(mssql.NVarCharMax) bool) {
		for some := range slices.Chunk(rows, maxRows) {
			if !yield(encode(lane, some)) {
				return
			}
		}
	}
}

// keysOf returns the keys whose parked rows a settlement changes.
func (s *store) keysOf(ctx context.Context, tx *sql.Tx, lane int, t dialect.Settlement) (keys []int64, err error) {
	if ready := slices.Concat(sqlstore.Refs(t.Failed), t.Hold); len(ready) > 0 {
		keys, err = sqlstore.Query(ctx, tx, sqlstore.One[int64], s.sql.keysOfReady, entries(lane, ready))
		if err != nil {
			return nil, err
		}
	}
	if parked := slices.Concat(t.PublishedParked, t.ExpiredParked, sqlstore.Refs(t.FailedParked)); len(parked) > 0 {
		more, err := sqlstore.Query(ctx, tx, sqlstore.One[int64], s.sql.keysOfParked, entries(lane, parked))
		if err != nil {
			return nil, err
		}
		keys = append(keys, more...)
	}
	return keys, nil
}

// promote makes the first row of each key its head. The caller holds the lane row's lock.
func (s *store) promote(ctx context.Context, tx *sql.Tx, lane int, keys []int64) error {
	if len(keys) == 0 {
		return nil
	}
	type firstRow struct {
		key                     int64
		blocking, held, heldPos sql.Null[int64]
		heldID                  []byte
	}
	list, err := sqlstore.Query(ctx, tx, func(r *firstRow) []any {
		return []any{&r.key, &r.blocking, &r.held, &r.heldPos, &r.heldID}
	}, s.sql.firstRows, unknownHeads(lane, keys))
	if err != nil {
		return err
	}
	var demote []headEntry
	var promote []dialect.Ref
	for _, r := range list {
		head := r.blocking.V
		if r.held.Valid && (!r.blocking.Valid || r.held.V < r.blocking.V) {
			head = r.held.V
			promote = append(promote, dialect.Ref{Place: r.heldPos.V, ID: [16]byte(r.heldID)})
		}
		if r.blocking.Valid {
			demote = append(demote, headOf(lane, r.key, head))
		}
	}
	if len(demote) > 0 {
		if err := sqlstore.Exec(ctx, tx, s.sql.demote, asJSON(demote)); err != nil {
			return err
		}
	}
	if len(promote) == 0 {
		return nil
	}
	return sqlstore.Exec(ctx, tx, s.sql.promote, entries(lane, promote))
}

// failures returns the list for failSQL and failParkedSQL.
func failures(lane int, list []dialect.Failure) mssql.NVarCharMax {
	type failure struct {
		entry
		Attempts int    `json:"a"`
		Dead     int    `json:"d"`
		Blocking int    `json:"b"`
		Wait     int64  `json:"w"`
		Reason   string `json:"r"`
	}
	rows := make([]failure, len(list))
	for i, f := range list {
		rows[i] = failure{
			entry: entryOf(i, lane, f.Ref), Attempts: min(f.Attempts, math.MaxInt32),
			Dead: sqlstore.Bit(f.Dead), Blocking: sqlstore.Bit(f.Blocking), Wait: sqlstore.Micros(f.Delay), Reason: sqlstore.Hex(f.Reason),
		}
	}
	return asJSON(rows)
}
