package sqlrepair

import (
	"bytes"
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// byIDs returns a query for the rows of some ids. It has no order and no limit, which would tempt a server to use another index.
func (t *Tables) byIDs(table dialect.Table, ids [][16]byte, what string) (query string, args []any) {
	f := dialect.Filter{IDs: ids}
	rest, b := t.matching(table, f)
	return t.e.Expand("SELECT " + t.pinned(table, f).before + aliased(what, table) + rest), b.args
}

// Sizes returns the bytes of the payloads and headers that a table has under each of the ids.
func (t *Tables) Sizes(ctx context.Context, table dialect.Table, ids [][16]byte) (map[[16]byte]int, error) {
	type size struct {
		id               []byte
		headers, payload sql.NullInt64
	}
	query, args := t.byIDs(table, ids, t.e.ID+", "+t.e.Length+"(t.headers), "+t.e.Length+"(t.payload)")
	list, err := sqlstore.List(ctx, t.db, t.e.Read, func(s *size) []any { return []any{&s.id, &s.headers, &s.payload} }, query, args...)
	sizes := make(map[[16]byte]int, len(list))
	for _, s := range list {
		sizes[[16]byte(s.id)] += int(s.headers.Int64 + s.payload.Int64)
	}
	return sizes, err
}

// Headers returns the headers that a table has under each of the ids, as JSON or nil.
func (t *Tables) Headers(ctx context.Context, table dialect.Table, ids [][16]byte) (map[[16]byte][]byte, error) {
	query, args := t.byIDs(table, ids, t.e.ID+", t.headers")
	list, err := sqlstore.List(ctx, t.db, t.e.Read, func(r *[2][]byte) []any { return []any{&r[0], &r[1]} }, query, args...)
	headers := make(map[[16]byte][]byte, len(list))
	for _, r := range list {
		headers[[16]byte(r[0])] = r[1]
	}
	return headers, err
}

// Messages returns a table's rows of some ids with their content, in any order. Unlike [dialect.Operator.Parked], it
// reads no other rows whatever the statistics say. It does not set Age, Blocking and ParkedAt.
func (t *Tables) Messages(ctx context.Context, table dialect.Table, ids [][16]byte) (list []dialect.Parked, err error) {
	e := &t.e
	pos, standing, dueIn := "t.pos", "t.attempts, t.outcome, t.reason", "NULL"
	switch table {
	case dialect.ParkedTable:
		standing, dueIn = "t.attempts, "+e.State+", t.reason", e.Micros("t.available_at")+" - "+e.Micros(e.Now)
	case dialect.ReadyTable:
		pos, standing = "0", "0, '"+dialect.Ready+"', NULL"
	default: // the done table
	}
	query, args := t.byIDs(table, ids, strings.Join([]string{
		e.ID, "t.lane", pos, "t.seq", "t.replay", "t.revision", standing, "t.topic", "t.type", e.Key, "t.key_hash",
		e.Micros("t.created_at"), dueIn, "t.content_type", "t.headers",
		"CASE WHEN " + cmp.Or(e.Payload, "t.payload") + " IS NULL THEN 0 ELSE 1 END", "t.payload",
	}, ", "))
	err = e.Read(ctx, t.db, func(tx *sql.Tx) error {
		list = make([]dialect.Parked, 0, len(ids))
		return sqlstore.Each(ctx, tx, func(rows *sql.Rows) error {
			m, err := t.scanParked(rows)
			list = append(list, m)
			return err
		}, query, args...)
	})
	return list, err
}

func (t *Tables) scanParked(rows *sql.Rows) (m dialect.Parked, err error) {
	var id, reason, topic, kind, key, contentType, headers []byte
	var seq, revision, hash, dueIn sql.NullInt64
	var created int64
	var hasPayload bool
	err = rows.Scan(&id, &m.Lane, &m.Pos, &seq, &m.Replay, &revision, &m.Attempts, &m.State, &reason, &topic, &kind, &key, &hash,
		&created, &dueIn, &contentType, &headers, &hasPayload, &m.Payload)
	copy(m.ID[:], id)
	m.Seq, m.Revision, m.CreatedAt = seq.Int64, revision.Int64, time.UnixMicro(created).UTC()
	m.Reason, m.Topic, m.Type, m.ContentType = string(reason), string(topic), string(kind), string(contentType)
	m.Key, m.KeyHash = sql.Null[string]{V: string(key), Valid: hash.Valid}, sql.Null[int64]{V: hash.Int64, Valid: hash.Valid}
	m.DueIn = sql.Null[time.Duration]{V: time.UnixMicro(dueIn.Int64).Sub(time.UnixMicro(0)), Valid: dueIn.Valid}
	m.Headers = cmp.Or(string(headers), t.e.NullHeaders)
	if hasPayload && m.Payload == nil { // a driver may read an empty payload as nil
		m.Payload = []byte{}
	}
	return m, err
}

// ComparePayloads reports, for each of the ids that is in a table, whether its newest row there has the given payload.
// It holds one stored payload at a time.
func (t *Tables) ComparePayloads(ctx context.Context, table dialect.Table, ids [][16]byte, payloads map[[16]byte][]byte) (map[[16]byte]bool, error) {
	order := "t.pos"
	if table == dialect.ReadyTable {
		order = "t.seq"
	}
	query, args := t.byIDs(table, ids, t.e.ID+", "+order+", t.payload")
	same, newest := make(map[[16]byte]bool), make(map[[16]byte]int64)
	return same, t.e.Read(ctx, t.db, func(tx *sql.Tx) error {
		return sqlstore.Each(ctx, tx, func(rows *sql.Rows) error {
			var id, payload []byte
			var place int64
			if err := rows.Scan(&id, &place, &payload); err != nil {
				return err
			}
			if id := [16]byte(id); place >= newest[id] {
				newest[id], same[id] = place, bytes.Equal(payload, payloads[id])
			}
			return nil
		}, query, args...)
	})
}

// Blockers returns the pos of the first row that blocks the key of each parked row with one of the ids, by the pos of that row.
func (t *Tables) Blockers(ctx context.Context, ids [][16]byte) (map[int64]int64, error) {
	first := fmt.Sprintf(t.e.Limit, "h.pos FROM {parked} "+t.e.As+"h WHERE "+t.e.Blocking+" AND h.lane = p.lane AND h.key_hash = p.key_hash ORDER BY h.seq", 1)
	query, args := t.byIDs(dialect.ParkedTable, ids, "t.pos, "+cmp.Or(t.e.Blocker, "("+first+")"))
	list, err := sqlstore.List(ctx, t.db, t.e.Ordered, func(r *[2]sql.NullInt64) []any { return []any{&r[0], &r[1]} }, query, args...)
	heads := make(map[int64]int64, len(list))
	for _, r := range slices.DeleteFunc(list, func(r [2]sql.NullInt64) bool { return !r[1].Valid }) {
		heads[r[0].Int64] = r[1].Int64
	}
	return heads, err
}

// ParkedAt returns the parked rows at some places, in any order.
func (t *Tables) ParkedAt(ctx context.Context, places []int64) ([]Row, error) {
	b := t.binds()
	return t.list(ctx, dialect.ParkedTable, t.from(dialect.ParkedTable)+" WHERE p.pos IN "+b.list(places), b, len(places))
}
