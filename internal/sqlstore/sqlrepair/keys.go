package sqlrepair

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/sqlstore"
)

// This file reads only keys and seqs, so that a command can look at many rows.

// A Tally sums up some rows of a key.
type Tally struct {
	KeyHash int64
	// Seq is the highest seq.
	Seq  int64
	Rows int
}

// TallyDone sums up the matching rows with from <= done_at < until, by key.
func (t *Tables) TallyDone(ctx context.Context, f dialect.Filter, from, until int64) ([]Tally, error) {
	rest, b := t.matching(dialect.DoneTable, f)
	rest += " AND done_at >= " + b.time(from) + " AND done_at < " + b.time(until) + " AND key_hash IS NOT NULL"
	return t.tallyByKey(ctx, rest, b)
}

// TallyParked sums up the matching rows of some key hashes in a lane, by key. It skips scheduled rows.
func (t *Tables) TallyParked(ctx context.Context, f dialect.Filter, lane int, keys []int64) ([]Tally, error) {
	rest, b := t.matching(dialect.ParkedTable, f)
	rest += " AND " + b.in(lane, "key_hash", keys)
	return t.tallyByKey(ctx, rest, b)
}

// TallyReady returns a tally for each of up to limit rows of a lane with seq above after, in seq order. A row
// without a key has the hash 0.
func (t *Tables) TallyReady(ctx context.Context, lane int, after int64, limit int) ([]Tally, error) {
	rest, b := t.matching(dialect.ReadyTable, dialect.Filter{})
	rest += " AND lane = " + b.value(int64(lane)) + " AND seq > " + b.value(after) + " ORDER BY r.lane, r.seq"
	return t.tallies(ctx, fmt.Sprintf(t.e.Limit, "COALESCE(r.key_hash, 0), r.seq, 1"+rest, limit), b)
}

func (t *Tables) tallyByKey(ctx context.Context, rest string, b *binds) ([]Tally, error) {
	return t.tallies(ctx, "SELECT key_hash, MAX(seq), COUNT(*)"+rest+" AND seq IS NOT NULL GROUP BY key_hash", b)
}

func (t *Tables) tallies(ctx context.Context, query string, b *binds) (list []Tally, err error) {
	err = t.e.Read(ctx, t.db, func(tx *sql.Tx) error {
		list = nil
		return sqlstore.Each(ctx, tx, func(rows *sql.Rows) error {
			var tally Tally
			err := rows.Scan(&tally.KeyHash, &tally.Seq, &tally.Rows)
			list = append(list, tally)
			return err
		}, t.e.Expand(query), b.args...)
	})
	return list, err
}
