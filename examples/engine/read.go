package engine

import (
	"context"
	"database/sql"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// blocked is true if a parked row blocks the key of row m.
const blocked = `EXISTS (SELECT 1 FROM {parked} AS b WHERE b.lane = m.lane AND b.key_hash = m.key_hash AND b.blocking = 1)`

// readySQL uses ready_by_lane, with one lookup in parked_heads per row. A blocked row's
// payload is not needed.
const readySQL = `SELECT m.seq, 0, 0, {now} - m.ready_at, ` + blocked + `, ` + row + `, iif(` + blocked + `, NULL, m.payload), 0, ''
	FROM {ready} AS m WHERE m.lane = ?1 AND m.seq > ?2 ORDER BY m.seq LIMIT ?3`

// Ready implements [dialect.Turn].
func (s *store) Ready(ctx context.Context, db dialect.DB, lane int, after int64, limit dialect.Limit) ([]dialect.Row, error) {
	ready := reader{limit: limit}
	err := ready.read(ctx, db, s.expand(readySQL), lane, after, limit.Rows)
	return ready.rows, err
}

// dueHeadsSQL uses parked_by_time. ?3 lists the paused topics, and ?4 the paused types with their topics.
const dueHeadsSQL = `SELECT m.pos, m.key_hash FROM {parked} AS m
	WHERE m.lane = ?1 AND m.state = 'retry' AND m.available_at <= {now}
	  AND m.topic NOT IN (SELECT value FROM json_each(?3))
	  AND (m.topic, m.type) NOT IN (SELECT value ->> 'Topic', value ->> 'Type' FROM json_each(?4))
	ORDER BY m.available_at, m.pos LIMIT ?2`

const parkedRowSQL = `SELECT ifnull(m.seq, 0), m.pos, m.attempts, {now} - m.created_at, 0, ` + row + `, m.payload,
		{now} - m.available_at, ifnull(m.reason, '')
	FROM {parked} AS m WHERE m.pos = ?1`

// heldBehindSQL reads the held rows behind a key's head, using parked_by_key. It stops at the next blocking row,
// such as a dead message after the head.
const heldBehindSQL = `SELECT m.seq, m.pos, m.attempts, {now} - m.created_at, 0, ` + row + `, m.payload, 0, ifnull(m.reason, '')
	FROM {parked} AS m
	WHERE m.lane = ?1 AND m.key_hash = ?2 AND m.state = 'held'
	  AND NOT EXISTS (SELECT 1 FROM {parked} AS b
	                  WHERE b.lane = ?1 AND b.key_hash = ?2 AND b.blocking = 1 AND b.pos <> ?3 AND b.seq < m.seq)
	ORDER BY m.seq LIMIT ?4`

// Due implements [dialect.Turn]. It ignores the limit's Except, Depth and Shelf, which only add speed.
func (s *store) Due(ctx context.Context, db dialect.DB, lane int, limit dialect.Limit) ([]dialect.Row, error) {
	type head struct {
		pos     int64
		keyHash sql.Null[int64]
	}
	due := reader{limit: limit}
	err := read(ctx, db, func(tx *sql.Tx) error {
		heads, err := query(ctx, tx, func(rows *sql.Rows) (h head, err error) {
			err = rows.Scan(&h.pos, &h.keyHash)
			return h, err
		}, s.expand(dueHeadsSQL), lane, limit.Rows, list(limit.Paused), list(limit.PausedTypes))
		if err != nil {
			return err
		}
		for _, h := range heads {
			if err := due.read(ctx, tx, s.expand(parkedRowSQL), h.pos); err != nil {
				return err
			}
			if !h.keyHash.Valid {
				continue
			}
			if err := due.read(ctx, tx, s.expand(heldBehindSQL), lane, h.keyHash.V, h.pos, limit.Rows); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return due.rows, nil
}

// reader reads messages up to a limit.
type reader struct {
	limit dialect.Limit
	bytes int64
	rows  []dialect.Row
}

func (r *reader) full() bool {
	return len(r.rows) >= r.limit.Rows || (r.limit.Bytes > 0 && r.bytes >= r.limit.Bytes)
}

// read adds the rows of a statement until the reader is full.
func (r *reader) read(ctx context.Context, q querier, text string, args ...any) error {
	if r.full() {
		return nil
	}
	rows, err := q.QueryContext(ctx, text, args...)
	if err != nil {
		return err
	}
	defer rows.Close() //nolint:errcheck // rows.Err reports any error
	for !r.full() && rows.Next() {
		var m dialect.Row
		if err := scanRow(rows, &m, (*span)(&m.Overdue), &m.LastReason); err != nil {
			return err
		}
		r.bytes += int64(len(m.Payload) + len(m.Headers))
		r.rows = append(r.rows, m)
	}
	return rows.Err()
}

// scanRow scans a message's columns into m, and any further columns into more.
func scanRow(rows *sql.Rows, m *dialect.Row, more ...any) error {
	var id []byte
	var createdAt int64
	var revision sql.Null[int64]
	err := rows.Scan(append([]any{
		&m.Seq, &m.Pos, &m.Attempts, (*span)(&m.Age), &m.Blocked,
		&m.Lane, &id, &m.Topic, &m.Key, &m.KeyHash, &m.Type, &m.ContentType, &m.Headers, &revision, &m.Replay, &createdAt,
		(*blob)(&m.Payload),
	}, more...)...)
	copy(m.ID[:], id)
	m.CreatedAt = time.UnixMicro(createdAt).UTC()
	m.Revision = revision.V
	return err
}

// A blob scans a payload. The driver would turn an empty one into nil, which means none.
type blob []byte

func (b *blob) Scan(value any) error {
	var column sql.Null[[]byte]
	err := column.Scan(value)
	if *b = column.V; column.Valid && column.V == nil {
		*b = []byte{}
	}
	return err
}
