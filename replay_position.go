package outbox

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/selection"
)

// firstCursor fixes a filter's times, and returns the position before its first message.
func (o *Outbox) firstCursor(ctx context.Context, f selection.Filter) (*dialect.Cursor, error) {
	_, cursor, err := o.store.Replayable(ctx, o.db, f.Filter, nil, 0)
	if cursor == nil {
		cursor = new(dialect.Cursor) // an empty range
	}
	return cursor, err
}

// encodeCursor returns c as text, with a checksum of the tables and the filter.
func (o *Outbox) encodeCursor(f selection.Filter, newIDs bool, c dialect.Cursor) string {
	b := make([]byte, 0, 44)
	for _, n := range []int64{c.DoneAt, c.Pos, c.From, c.Until, c.Begun} {
		b = binary.BigEndian.AppendUint64(b, uint64(n)) //nolint:gosec // the same 64 bits
	}
	return base64.RawURLEncoding.EncodeToString(append(b, o.checksum(f, newIDs)...))
}

// decodeCursor is the inverse of encodeCursor.
func (o *Outbox) decodeCursor(f selection.Filter, newIDs bool, place string) (dialect.Cursor, error) {
	b, err := base64.RawURLEncoding.DecodeString(place)
	switch {
	case err != nil || len(b) != 44:
		return dialect.Cursor{}, &InvalidError{Field: "resume", Reason: "is not a replay position: give it exactly as reported"}
	case !bytes.Equal(b[40:], o.checksum(f, newIDs)):
		return dialect.Cursor{}, &InvalidError{Field: "resume", Reason: "belongs to a replay of other messages: give the same outbox and selection again"}
	}
	var n [5]int64
	for i := range n {
		n[i] = int64(binary.BigEndian.Uint64(b[8*i:])) //nolint:gosec // the same 64 bits
	}
	return dialect.Cursor{DoneAt: n[0], Pos: n[1], From: n[2], Until: n[3], Begun: n[4]}, nil
}

// checksum hashes the tables, the filter and the kind of replay. It omits Since and Until, which the cursor holds.
func (o *Outbox) checksum(f selection.Filter, newIDs bool) []byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %x %q %q %q %q",
		o.tables.Schema, o.tables.Prefix, fmt.Sprint(f.Key), f.IDs, f.Topic, f.Type, fmt.Sprint(f.All), f.Outcome))
	if !f.Plain() {
		sum = sha256.Sum256(fmt.Appendf(sum[:], "%q %t %d %s", f.Error, f.ExactError, f.EnqueuedWithin, formatBound(f.EnqueuedSince)))
	}
	if newIDs {
		return sum[4:8]
	}
	return sum[:4]
}
