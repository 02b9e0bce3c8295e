package sqlrepair

import (
	"context"
	"database/sql"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// An Entry is the little that a reader of the log needs to know about a row.
type Entry struct {
	ID           [16]byte
	Lane, Replay int
	Seq          int64
	Revision     int64
	Topic, Type  string
	Key          sql.Null[string]
	// At is when a done row was settled, or a waiting one enqueued, in Unix microseconds. Only a done row has a Pos.
	At, Pos   int64
	Published bool
}

// Log returns up to limit done rows between the cursor and its Until, in order. Unlike [Tables.Done], it includes erased rows.
func (t *Tables) Log(ctx context.Context, at dialect.Cursor, limit int) ([]Entry, error) {
	t = t.pinned(dialect.DoneTable, dialect.Filter{})
	b := t.binds()
	rest := t.hinted(dialect.DoneTable, false) + " WHERE done_at >= " + b.time(at.DoneAt)
	if at.Until != 0 {
		rest += " AND done_at < " + b.time(at.Until)
	}
	rest += " AND (done_at > " + b.time(at.DoneAt) + " OR pos > " + b.value(at.Pos) + ") ORDER BY d.done_at, d.pos"
	return t.entries(ctx, t.e.Expand(t.limited(t.entryColumns()+rest, limit)), b.args)
}

// LogOf returns the done rows of the ids that are not erased, in any order.
func (t *Tables) LogOf(ctx context.Context, ids [][16]byte) ([]Entry, error) {
	query, args := t.byIDs(dialect.DoneTable, ids, t.entryColumns())
	return t.entries(ctx, query, args)
}

func (t *Tables) entryColumns() string {
	return aliased(strings.Join([]string{
		t.e.ID, "t.lane", "t.replay", "t.seq", "t.revision", "t.topic", "t.type", t.e.Key, "t.key_hash", t.e.Micros("t.done_at"), "t.pos", "t.outcome",
	}, ", "), dialect.DoneTable)
}

func (t *Tables) entries(ctx context.Context, query string, args []any) (list []Entry, err error) {
	var e Entry
	var id, topic, kind, key, outcome sql.RawBytes
	var seq, revision, hash sql.NullInt64
	into := []any{&id, &e.Lane, &e.Replay, &seq, &revision, &topic, &kind, &key, &hash, &e.At, &e.Pos, &outcome}
	err = t.e.Read(ctx, t.db, func(tx *sql.Tx) error {
		list = nil
		return sqlstore.Each(ctx, tx, func(rows *sql.Rows) error {
			err := rows.Scan(into...)
			copy(e.ID[:], id)
			e.Seq, e.Revision, e.Published = seq.Int64, revision.Int64, string(outcome) == dialect.Published
			e.Topic, e.Type, e.Key = string(topic), string(kind), sql.Null[string]{V: string(key), Valid: hash.Valid}
			list = append(list, e)
			return err
		}, query, args...)
	})
	return list, err
}

// LastBefore returns the last done row before a time. Its Pos is 0 if there is none.
func (t *Tables) LastBefore(ctx context.Context, before int64) (Entry, error) {
	b := t.binds()
	return t.last(ctx, " WHERE d.done_at < "+b.time(before), b)
}

// Latest returns the done row with the latest time. Its Pos is 0 if there is none.
func (t *Tables) Latest(ctx context.Context) (Entry, error) { return t.last(ctx, "", t.binds()) }

func (t *Tables) last(ctx context.Context, where string, b *binds) (Entry, error) {
	ordered := *t // without the hints, which may ask for the ascending order
	ordered.e.Read = t.e.Ordered
	rest := t.from(dialect.DoneTable) + where + " ORDER BY d.done_at DESC, d.pos DESC"
	rows, err := ordered.entries(ctx, t.e.Expand(t.limited(t.entryColumns()+rest, 1)), b.args)
	if err != nil || len(rows) == 0 {
		return Entry{}, err
	}
	return rows[0], nil
}

// EarliestAfter returns the earliest time of the done rows above pos, if there are any. Without an index on pos, it reads
// the index entries of all earlier rows.
func (t *Tables) EarliestAfter(ctx context.Context, pos int64) (at sql.Null[int64], err error) {
	b := t.binds()
	query := "SELECT " + t.e.Micros("MIN(d.done_at)") + t.from(dialect.DoneTable) + " WHERE d.pos > " + b.value(pos)
	err = sqlstore.Row(ctx, t.db, t.e.Read, []any{&at}, t.e.Expand(query), b.args...)
	return at, err
}

// OldestRecord returns the time of the inbox's oldest record, if it has any.
func (t *Tables) OldestRecord(ctx context.Context) (at sql.Null[int64], err error) {
	query := t.limited(t.e.Micros("i.recorded_at")+" FROM {inbox} i ORDER BY i.recorded_at", 1)
	times, err := sqlstore.List(ctx, t.db, t.e.Ordered, sqlstore.One[int64], t.e.Expand(query))
	if len(times) > 0 {
		at.V, at.Valid = times[0], true
	}
	return at, err
}

// HasProgress reports whether a consumer has handled any message by its revision.
func (t *Tables) HasProgress(ctx context.Context) (bool, error) {
	rows, err := sqlstore.List(ctx, t.db, t.e.Read, sqlstore.One[int64], t.e.Expand(t.limited("key_hash FROM {progress}", 1)))
	return len(rows) > 0, err
}

// Consumers returns the first and the last consumer's name in the inbox, and on request those in the progress table. They are sorted and distinct.
func (t *Tables) Consumers(ctx context.Context, progress bool) (names []string, _ error) {
	tables := []string{"{inbox}"}
	if progress {
		tables = append(tables, "{progress}")
	}
	for _, table := range tables {
		for _, order := range []string{"", " DESC"} {
			query := t.limited("c.consumer FROM "+table+" c ORDER BY c.consumer"+order, 1)
			found, err := sqlstore.List(ctx, t.db, t.e.Read, sqlstore.One[string], t.e.Expand(query))
			if err != nil {
				return nil, err
			}
			names = append(names, found...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// A Lease is a lane's row. Its times are Unix microseconds.
type Lease struct {
	Lane       int
	Owner      []byte
	Epoch      int64
	Until, Now int64
}

// Leases returns the rows of all lanes.
func (t *Tables) Leases(ctx context.Context) (list []Lease, err error) {
	err = t.e.Read(ctx, t.db, func(tx *sql.Tx) error {
		list, err = t.leases(ctx, tx)
		return err
	})
	return list, err
}

func (t *Tables) leases(ctx context.Context, tx *sql.Tx) ([]Lease, error) {
	query := "SELECT l.lane, l.owner, l.epoch, " + t.e.Micros("l.lease_until") + ", " + t.e.Micros(t.e.Now) + " FROM {lane} l"
	into := func(l *Lease) []any { return []any{&l.Lane, &l.Owner, &l.Epoch, &l.Until, &l.Now} }
	return sqlstore.Query(ctx, tx, into, t.e.Expand(query))
}
