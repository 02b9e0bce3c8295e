package mysql

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// maxInlined bounds the bytes of headers and payload that a row carries inline.
const maxInlined = 32 << 10

// inlined returns how many bytes each row may carry inline so that a batch cannot exceed
// limit.
func inlined(limit dialect.Limit) int64 {
	if limit.Bytes <= 0 {
		return maxInlined
	}
	return min(maxInlined, limit.Bytes/int64(limit.Rows))
}

// unpacker reads a lane's messages into shared chunks of memory. Retaining a key, headers
// or a payload retains its chunk.
type unpacker struct {
	lane int
	// parked reports whether the rows are parked ones, which also carry their place, attempts, due time and reason.
	parked bool
	rows   []dialect.Row
	// names interns topics, types and reasons.
	names map[string]string
	// text buffers the keys and headers of rows[fresh:], and sizes holds their lengths.
	text  []byte
	sizes [][2]int
	fresh int
	// payloads is the current chunk for payloads.
	payloads []byte
	// missing holds the indexes of rows whose headers and payload were not inline.
	missing []int
}

// chunk is the largest size of one shared allocation.
const chunk = 64 << 10

// packedRow holds a message's scan destinations. Numbers stay in the driver's form.
type packedRow struct {
	seq, blocked, replica, missing, hash, revision, replay, created, age, pos, attempts, overdue any

	headers, payload, idTopic, key, kind, content, reason sql.RawBytes
}

func (p *packedRow) columns(parked bool) []any {
	columns := []any{
		&p.seq, &p.blocked,
		&p.replica, &p.missing, &p.headers, &p.payload, &p.idTopic, &p.key, &p.hash, &p.kind, &p.content, &p.revision, &p.replay, &p.created,
		&p.age,
	}
	if parked {
		columns = append(columns, &p.pos, &p.attempts, &p.overdue, &p.reason)
	}
	return columns
}

// read runs statement and appends the messages that fit the budget. Call readBodies next.
func (u *unpacker) read(ctx context.Context, tx *sql.Tx, b *sqlstore.Budget, statement string, args ...any) (err error) {
	rows, err := tx.QueryContext(ctx, statement, args...)
	if err != nil {
		return err
	}
	defer func() {
		closing := rows.Close()
		if err == nil {
			err = closing
		}
	}()
	var row packedRow
	columns := row.columns(u.parked)
	u.names = make(map[string]string)
	for b.Left() && rows.Next() {
		if err := rows.Scan(columns...); err != nil {
			return err
		}
		size, err := u.add(&row)
		if err != nil {
			return err
		}
		b.Spend(size)
	}
	u.flush()
	return rows.Err()
}

// add appends a row and returns the size that counts against the byte limit.
func (u *unpacker) add(p *packedRow) (size int64, err error) {
	var failed error
	number := func(value any) int64 {
		if n, ok := value.(int64); ok {
			return n
		}
		var n sql.NullInt64
		if err := n.Scan(value); err != nil && failed == nil {
			failed = err
		}
		return n.Int64
	}
	if number(p.replica) != 0 {
		return 0, errReplica
	}
	u.rows = append(u.rows, dialect.Row{})
	row := &u.rows[len(u.rows)-1]
	row.Lane, row.Seq = u.lane, number(p.seq)
	row.Blocked = number(p.blocked) != 0
	row.Revision, row.Replay = number(p.revision), int(number(p.replay))
	row.CreatedAt = time.UnixMicro(number(p.created)).UTC()
	row.Age = max(0, time.Duration(number(p.age))*time.Microsecond)
	if u.parked {
		row.Pos, row.Attempts = number(p.pos), int(number(p.attempts))
		row.Overdue, row.LastReason = max(0, time.Duration(number(p.overdue))*time.Microsecond), u.name(p.reason)
	}
	if len(p.idTopic) < len(row.ID) {
		return 0, fmt.Errorf("id and topic have %d bytes, fewer than an id", len(p.idTopic))
	}
	row.Topic = u.name(p.idTopic[copy(row.ID[:], p.idTopic):])
	row.Type = u.name(p.kind)
	row.ContentType = "application/json"
	if p.content != nil {
		row.ContentType = u.name(p.content)
	}
	if p.key != nil {
		row.Key.Valid = true
		row.KeyHash = sql.Null[int64]{V: number(p.hash), Valid: true}
	}
	switch {
	case p.missing != nil:
		u.missing = append(u.missing, len(u.rows)-1)
		sizes := number(p.missing)
		size = sizes % (1 << 24)
		if !row.Blocked {
			size += sizes >> 24
		}
	case p.headers == nil:
		row.Headers = "{}"
		size = int64(len(row.Headers))
	default:
		size = int64(len(p.headers))
	}
	u.text = append(append(u.text, p.key...), p.headers...)
	u.sizes = append(u.sizes, [2]int{len(p.key), len(p.headers)})
	if p.payload != nil && !row.Blocked {
		size += int64(len(p.payload))
		row.Payload = u.keep(p.payload)
	}
	if len(u.text) >= chunk/2 {
		u.flush()
	}
	return size, failed
}

// drop forgets the last row.
func (u *unpacker) drop() {
	u.flush()
	u.rows = u.rows[:len(u.rows)-1]
	u.fresh = len(u.rows)
}

// name interns a string that many messages share.
func (u *unpacker) name(text []byte) string {
	if known, ok := u.names[string(text)]; ok {
		return known
	}
	name := string(text)
	u.names[name] = name
	return name
}

// flush sets the keys and headers of rows[fresh:] from the buffered text.
func (u *unpacker) flush() {
	text := string(u.text)
	for i, size := range u.sizes {
		row := &u.rows[u.fresh+i]
		row.Key.V, text = text[:size[0]], text[size[0]:]
		if size[1] > 0 {
			row.Headers, text = text[:size[1]], text[size[1]:]
		}
	}
	u.fresh, u.text, u.sizes = len(u.rows), u.text[:0], u.sizes[:0]
}

// keep copies a payload.
func (u *unpacker) keep(payload []byte) []byte {
	if len(payload) > chunk/4 {
		return bytes.Clone(payload)
	}
	if u.payloads == nil || len(u.payloads)+len(payload) > cap(u.payloads) {
		// Chunks start small, because without a backlog most reads find only one message.
		u.payloads = make([]byte, 0, min(chunk, 4*(cap(u.payloads)+len(payload))))
	}
	begin := len(u.payloads)
	u.payloads = append(u.payloads, payload...)
	return u.payloads[begin:len(u.payloads):len(u.payloads)]
}

// readBodies reads the missing headers and payloads. It skips the payloads of blocked rows.
func (u *unpacker) readBodies(ctx context.Context, tx *sql.Tx, statement string) error {
	if len(u.missing) == 0 {
		return nil
	}
	list := make([][2]int64, len(u.missing))
	rows := make(map[int64]*dialect.Row, len(u.missing))
	for i, n := range u.missing {
		row := &u.rows[n]
		place := row.Ref().Place
		list[i] = [2]int64{place, int64(1 - sqlstore.Bit(row.Blocked))}
		rows[place] = row
	}
	type body struct {
		place   int64
		headers string
		payload []byte
	}
	bodies, err := sqlstore.Query(ctx, tx, func(b *body) []any { return []any{&b.place, &b.headers, &b.payload} }, statement, sqlstore.JSON(list), u.lane)
	if err != nil {
		return err
	}
	if len(bodies) != len(list) {
		return fmt.Errorf("%d of %d messages disappeared during the read", len(list)-len(bodies), len(list))
	}
	for _, b := range bodies {
		rows[b.place].Headers, rows[b.place].Payload = b.headers, b.payload
	}
	return nil
}
