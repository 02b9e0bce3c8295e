package tail

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// ErrSynchronous reports that synchronous_standby_names matches the tail. [Tail.Check]
// and [Lost] wrap it. The tail does not read the log until the setting changes.
var ErrSynchronous = errors.New("the tail would be a synchronous standby that stores nothing")

// applicationName is the tail's name as a standby.
const applicationName = "outbox tail"

// asynchronous returns an error if the server could choose the tail as a synchronous standby.
func (t *Tail) asynchronous(ctx context.Context) error {
	var names string
	if err := t.db.QueryRowContext(ctx, "SELECT current_setting('synchronous_standby_names')").Scan(&names); err != nil {
		return err
	}
	for _, name := range standbyName.FindAllString(names, -1) {
		if name == "*" || name == `"*"` || strings.EqualFold(name, quote(applicationName)) {
			return fmt.Errorf("%w: synchronous_standby_names is %s: list only the real standbys there, by name, and reload the server", ErrSynchronous, literal(names))
		}
	}
	return nil
}

// standbyName finds the names that can match the tail: quoted ones and the star.
var standbyName = regexp.MustCompile(`"(?:[^"]|"")*"|\*`)

// report tells the server how far the log was read, and how much of it may be removed.
//
// Only a report with a flush position advances the slot. But the server may choose a client as a synchronous standby if
// its last report had a flush position. So report follows up at once with a second report that has none. pglogrepl
// cannot send such a report.
func report(conn *pgconn.PgConn, r *reader, wantReply bool) error {
	released := r.released.Swap(0)
	if released != 0 {
		conn.Frontend().Send(status(released, released, false))
	}
	conn.Frontend().Send(status(r.read.Load(), 0, wantReply))
	return conn.Frontend().Flush()
}

// status encodes a standby status update.
func status(written, flushed uint64, wantReply bool) *pgproto3.CopyData {
	clock := uint64(time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)).Microseconds()) //nolint:gosec // signed on the wire
	data := []byte{pglogrepl.StandbyStatusUpdateByteID}
	for _, field := range []uint64{written, flushed, flushed, clock} {
		data = binary.BigEndian.AppendUint64(data, field)
	}
	var reply byte
	if wantReply {
		reply = 1
	}
	return &pgproto3.CopyData{Data: append(data, reply)}
}
