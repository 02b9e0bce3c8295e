package postgres

import (
	"context"
	"database/sql"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// batchOf describes how to read a batch.
type batchOf struct {
	lane    int
	limit   dialect.Limit
	columns func(*dialect.Row) []any
	decode  func(*decoder, *dialect.Row)
}

// messages reads a batch. With a plain pgx pool it decodes straight from pgx's buffer, at a
// third of the cost of database/sql. With any other driver, such as a tracing wrapper, it
// uses database/sql.
func messages(ctx context.Context, db querier, b batchOf, text string, args ...any) ([]dialect.Row, error) {
	pool, ok := db.(*sql.DB)
	if !ok || !isPgx(pool) {
		return boxedRows(ctx, db, b, text, args)
	}
	var list []dialect.Row
	err := withConn(ctx, pool, func(conn *pgx.Conn) (err error) {
		list, err = binaryRows(ctx, conn, b, text, args)
		if pgconn.SafeToRetry(err) {
			return errFallback // the connection was already dead; database/sql replaces it
		}
		return err
	})
	if errors.Is(err, errFallback) {
		return boxedRows(ctx, db, b, text, args)
	}
	return list, hint(err)
}

// isPgx reports whether the pool uses pgx's driver without a wrapper.
func isPgx(pool *sql.DB) bool {
	_, ok := pool.Driver().(*stdlib.Driver)
	return ok
}

// boxedRows reads a batch through database/sql.
func boxedRows(ctx context.Context, db querier, b batchOf, text string, args []any) ([]dialect.Row, error) {
	columns := func(r *dialect.Row) []any {
		r.Lane = b.lane
		return b.columns(r)
	}
	return query(ctx, db, columns, text, args...)
}

// withConn calls do with a native pgx connection.
func withConn(ctx context.Context, pool *sql.DB, do func(conn *pgx.Conn) error) (err error) {
	conn, err := pool.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() {
		closing := conn.Close()
		if err == nil {
			err = closing
		}
	}()
	return conn.Raw(func(driven any) error {
		if c, ok := driven.(*stdlib.Conn); ok {
			return do(c.Conn())
		}
		return errFallback
	})
}

// errFallback asks the caller to read through database/sql. Either nothing was sent yet, or
// values do not arrive in binary format, as with the simple protocol.
var errFallback = errors.New("rows must be read through database/sql")

// binaryRows reads a batch in PostgreSQL's binary format.
func binaryRows(ctx context.Context, conn *pgx.Conn, b batchOf, text string, args []any) (list []dialect.Row, err error) {
	if conn.Config().DefaultQueryExecMode == pgx.QueryExecModeSimpleProtocol {
		return nil, errFallback
	}
	rows, err := conn.Query(ctx, toPrimary(text), append([]any{pgx.QueryResultFormats{pgx.BinaryFormatCode}}, args...)...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	d := decoder{texts: make(map[string]string, 8)}
	list = b.limit.Room[:0]
	for rows.Next() {
		if len(list) == 0 && rows.FieldDescriptions()[0].Format != pgx.BinaryFormatCode {
			return nil, errFallback
		}
		// Rows are large, so grow faster than append would.
		if n := len(list); n == cap(list) {
			list = slices.Grow(list, max(min(8*n+16, b.limit.Rows)-n, 1))
		}
		list = list[:len(list)+1]
		d.values = rows.RawValues()
		r := &list[len(list)-1]
		*r = dialect.Row{}
		r.Lane = b.lane
		d.message(r)
		b.decode(&d, r)
		if d.err != nil {
			return nil, d.err
		}
	}
	return list, rows.Err()
}

// decoder decodes rows whose columns begin with those of messageColumns.
type decoder struct {
	values [][]byte
	texts  map[string]string
	last   [17]string // the previous string of each column
	room   []byte
	err    error
}

// message decodes messageColumns into a zero row.
func (d *decoder) message(r *dialect.Row) {
	r.Seq = d.int(0)
	copied := copy(r.ID[:], d.values[1])
	if copied != len(r.ID) {
		d.err = fmt.Errorf("id has %d bytes, not %d", len(d.values[1]), len(r.ID))
	}
	r.Topic = d.common(2)
	if d.values[3] != nil {
		r.Key = sql.Null[string]{V: string(d.values[3]), Valid: true}
	}
	if d.values[4] != nil {
		r.KeyHash = sql.Null[int64]{V: d.int(4), Valid: true}
	}
	r.Type, r.ContentType = d.common(5), d.common(6)
	r.Payload = d.bytes(7)
	r.Headers = d.common(8)
	r.CreatedAt = time.UnixMicro(d.int(9) + postgresEpoch).UTC()
	r.Revision, r.Replay = d.int(10), int(d.int(11))
	r.Age = time.Duration(d.int(12)) * time.Microsecond
}

// decodeReady decodes the rest of readyColumns.
func decodeReady(d *decoder, r *dialect.Row) {
	r.Blocked = len(d.values[13]) == 1 && d.values[13][0] != 0
}

// decodeRound decodes the rest of roundColumns.
func decodeRound(d *decoder, r *dialect.Row) {
	decodeReady(d, r)
	r.Lane = int(d.int(14))
}

// decodeDue decodes the rest of dueColumns.
func decodeDue(d *decoder, r *dialect.Row) {
	r.Pos, r.Attempts = d.int(13), int(d.int(14))
	r.Overdue, r.LastReason = time.Duration(d.int(15))*time.Microsecond, d.common(16)
}

// postgresEpoch is 2000-01-01 UTC, the zero of timestamps, in Unix microseconds.
const postgresEpoch = 946_684_800_000_000

// int decodes an integer or a timestamp. NULL is 0.
func (d *decoder) int(column int) int64 {
	switch v := d.values[column]; len(v) {
	case 0:
		return 0
	case 4:
		return int64(int32(binary.BigEndian.Uint32(v))) //nolint:gosec // signed on the wire
	case 8:
		return int64(binary.BigEndian.Uint64(v)) //nolint:gosec // as above
	default:
		d.err = fmt.Errorf("column %d has %d bytes, not 4 or 8", column+1, len(v))
		return 0
	}
}

// To save allocations, payloads of up to smallPayload share blocks of pieceBytes. Retaining a
// payload retains its block.
const (
	smallPayload = 1 << 10
	pieceBytes   = 16 << 10
)

// bytes copies a value out of pgx's buffer. NULL is nil.
func (d *decoder) bytes(column int) []byte {
	v := d.values[column]
	if v == nil || len(v) > smallPayload {
		return slices.Clone(v)
	}
	if d.room == nil || cap(d.room)-len(d.room) < len(v) {
		d.room = make([]byte, 0, max(smallPayload, min(4*cap(d.room), pieceBytes)))
	}
	n := len(d.room)
	d.room = append(d.room, v...)
	return d.room[n:len(d.room):len(d.room)]
}

// common interns a string that many rows of a batch share.
func (d *decoder) common(column int) string {
	v, last := d.values[column], &d.last[column]
	if string(v) == *last {
		return *last
	}
	text, ok := d.texts[string(v)]
	if !ok {
		text = string(v)
		if len(d.texts) < 64 {
			d.texts[text] = text
		}
	}
	*last = text
	return text
}

// uuidColumn scans a uuid, which the driver hands over as text.
type uuidColumn struct{ id *[16]byte }

func (u uuidColumn) Scan(value any) error {
	var text string
	switch v := value.(type) {
	case string:
		text = v
	case []byte:
		text = string(v)
	default:
		return fmt.Errorf("id is a %T, not the text of a uuid", value)
	}
	digits := strings.ReplaceAll(text, "-", "")
	if hex.DecodedLen(len(digits)) != len(u.id) {
		return fmt.Errorf("id %q is not a uuid", text)
	}
	_, err := hex.Decode(u.id[:], []byte(digits))
	return err
}

// utcColumn scans a time, which the driver hands over in the local zone.
type utcColumn struct{ t *time.Time }

func (u utcColumn) Scan(value any) error {
	t, ok := value.(time.Time)
	if !ok {
		return fmt.Errorf("time is a %T", value)
	}
	*u.t = t.UTC()
	return nil
}

// zeroColumn scans NULL as zero.
type zeroColumn[T any] struct{ v *T }

func (z zeroColumn[T]) Scan(value any) error {
	var n sql.Null[T]
	err := n.Scan(value)
	*z.v = n.V
	return err
}

// messageColumns scans the first columns of readySQL, dueSQL and parkedSQL.
func messageColumns(r *dialect.Row) []any {
	return []any{
		zeroColumn[int64]{&r.Seq},
		uuidColumn{&r.ID},
		&r.Topic, &r.Key, &r.KeyHash, &r.Type, &r.ContentType,
		&r.Payload, &r.Headers,
		utcColumn{&r.CreatedAt},
		zeroColumn[int64]{&r.Revision},
		zeroColumn[int]{&r.Replay},
		sqlstore.Duration(&r.Age),
	}
}

// readyColumns scans a row of readySQL.
func readyColumns(r *dialect.Row) []any {
	return append(messageColumns(r), zeroColumn[bool]{&r.Blocked})
}

// roundColumns scans a row of readRoundSQL.
func roundColumns(r *dialect.Row) []any { return append(readyColumns(r), &r.Lane) }

// parkedColumns scans the first columns of dueSQL and parkedSQL.
func parkedColumns(r *dialect.Row) []any {
	return append(messageColumns(r), &r.Pos, &r.Attempts)
}

// dueColumns scans a row of dueSQL.
func dueColumns(r *dialect.Row) []any {
	return append(parkedColumns(r), sqlstore.Duration(&r.Overdue), zeroColumn[string]{&r.LastReason})
}
