package selection

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

// Begin fixes the times of q, and sets its cursor before the first message.
func (s *Source) Begin(ctx context.Context, q *Request) error {
	_, cursor, err := s.engine.Replayable(ctx, s.db, q.forStore(), nil, 0)
	if err != nil {
		return err
	}
	if cursor == nil { // an empty range
		now, err := s.tables.Now(ctx)
		q.Cursor = dialect.Cursor{Begun: now + 1}
		return err
	}
	if !q.DoneSince.IsZero() {
		cursor.From = max(cursor.From, q.DoneSince.UnixMicro())
		cursor.DoneAt = cursor.From
	}
	if !q.DoneUntil.IsZero() {
		cursor.Until = min(cursor.Until, q.DoneUntil.UnixMicro()+1)
	}
	q.Cursor = *cursor
	return nil
}

// Now returns the database's time.
func (s *Source) Now(ctx context.Context) (time.Time, error) {
	now, err := s.tables.Now(ctx)
	return time.UnixMicro(now), err
}

// position returns c as text, with a checksum of the tables and the filter.
func (q *Request) position(c dialect.Cursor) string {
	b := make([]byte, 0, 44)
	for _, n := range []int64{c.DoneAt, c.Pos, c.From, c.Until, c.Begun} {
		b = binary.BigEndian.AppendUint64(b, uint64(n)) //nolint:gosec // the same 64 bits
	}
	return base64.RawURLEncoding.EncodeToString(append(b, q.checksum()...))
}

// Resume sets the cursor to a position that a replay has reported. The error's text lacks its subject, the position.
func (q *Request) Resume(position string) error {
	b, err := base64.RawURLEncoding.DecodeString(position)
	switch {
	case err != nil || len(b) != 44:
		return errors.New("is not a replay position: give it exactly as reported")
	case !bytes.Equal(b[40:], q.checksum()):
		return errors.New("belongs to a replay of other messages: give the same outbox and selection again")
	}
	var n [5]int64
	for i := range n {
		n[i] = int64(binary.BigEndian.Uint64(b[8*i:])) //nolint:gosec // the same 64 bits
	}
	q.Cursor = dialect.Cursor{DoneAt: n[0], Pos: n[1], From: n[2], Until: n[3], Begun: n[4]}
	q.resumed = true
	return nil
}

// checksum hashes the tables, the filter and the kind of replay. It omits the bounds on done_at, which the cursor holds.
// Saved positions must stay valid, so a new field may change the sum only if it is set.
func (q *Request) checksum() []byte {
	f := &q.Filter
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q %x %q %q %q %q",
		q.Tables.Schema, q.Tables.Prefix, fmt.Sprint(f.Key), f.IDs, f.Topic, f.Type, fmt.Sprint(f.All), f.Outcome))
	if !f.Plain() {
		sum = sha256.Sum256(fmt.Appendf(sum[:], "%q %t %d %s", f.Error, f.ExactError, f.EnqueuedWithin, f.EnqueuedSince.UTC().Format(time.RFC3339Nano)))
	}
	if len(f.Headers) > 0 {
		sum = sha256.Sum256(fmt.Appendf(sum[:], "%q", f.Headers)) // fmt sorts the names
	}
	if q.NewIDs {
		return sum[4:8]
	}
	return sum[:4]
}
