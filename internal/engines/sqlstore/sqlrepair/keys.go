package sqlrepair

import (
	"context"
	"database/sql"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// This file reads only keys and seqs, so that a command can look at many rows.

// A Tally sums up some rows of a key.
type Tally struct {
	KeyHash int64
	// Seq is the highest seq.
	Seq int64
	// Followers counts the ready and held rows.
	Followers int
}

// TallyDone sums up the matching rows with from <= done_at < until, by key. If there are key hashes, it takes only those.
func (t *Tables) TallyDone(ctx context.Context, f dialect.Filter, keys []int64, from, until int64) ([]Tally, error) {
	rest, b := t.matching(dialect.DoneTable, f)
	rest += " AND done_at >= " + b.time(from) + " AND done_at < " + b.time(until) + b.ofKeys(keys)
	return t.tallyByKey(ctx, "0", rest, b)
}

// TallyParked sums up the rows of some key hashes in a lane, by key. It skips scheduled rows.
func (t *Tables) TallyParked(ctx context.Context, lane int, keys []int64) ([]Tally, error) {
	rest, b := t.matching(dialect.ParkedTable, dialect.Filter{})
	rest += " AND " + b.in(lane, "key_hash", keys)
	// With the state in the WHERE clause, a server may read all held rows of the lane.
	held := "SUM(CASE WHEN " + aliased(t.e.State, dialect.ParkedTable) + " = 'held' THEN 1 ELSE 0 END)"
	return t.tallyByKey(ctx, held, rest, b)
}

// TallyReady returns a tally for each of up to limit rows of a lane with seq above after, in seq order. A row
// without a key has the hash 0.
func (t *Tables) TallyReady(ctx context.Context, lane int, after int64, limit int) ([]Tally, error) {
	t = t.pinned(dialect.ReadyTable, dialect.Filter{})
	rest, b := t.matching(dialect.ReadyTable, dialect.Filter{})
	rest += " AND lane = " + b.value(int64(lane)) + " AND seq > " + b.value(after) + " ORDER BY r.lane, r.seq"
	return t.tallies(ctx, t.limited("COALESCE(r.key_hash, 0), r.seq, 1"+rest, limit), b)
}

func (t *Tables) tallyByKey(ctx context.Context, followers, rest string, b *binds) ([]Tally, error) {
	return t.tallies(ctx, "SELECT key_hash, MAX(seq), "+followers+rest+" AND seq IS NOT NULL GROUP BY key_hash", b)
}

func (t *Tables) tallies(ctx context.Context, query string, b *binds) (list []Tally, err error) {
	err = t.e.Read(ctx, t.db, func(tx *sql.Tx) error {
		list = nil
		return sqlstore.Each(ctx, tx, func(rows *sql.Rows) error {
			var tally Tally
			err := rows.Scan(&tally.KeyHash, &tally.Seq, &tally.Followers)
			list = append(list, tally)
			return err
		}, t.e.Expand(query), b.args...)
	})
	return list, err
}
