package reception

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/engines/optional"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
)

// Recorded returns those of the ids that the inbox has under a name.
func (c *Consumer) Recorded(ctx context.Context, name string, ids []uuid.UUID) (map[uuid.UUID]bool, error) {
	return c.recordedAs(ctx, name, "", ids)
}

// recordedAs is like Recorded for records that have a prefix before the id.
func (c *Consumer) recordedAs(ctx context.Context, name, prefix string, ids []uuid.UUID) (map[uuid.UUID]bool, error) {
	ids = slices.Clone(ids)
	slices.SortFunc(ids, func(a, b uuid.UUID) int { return bytes.Compare(a[:], b[:]) }) // as their texts sort
	ids = slices.Compact(ids)
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = prefix + id.String()
	}
	recorded := make(map[uuid.UUID]bool, len(ids))
	return recorded, c.inParts(ctx, len(ids), func(from, to int) error {
		found, err := c.lookUp(ctx, name, texts[from:to])
		for i := 0; i < len(found) && err == nil; i++ {
			if found[i] {
				recorded[ids[from+i]] = true
			}
		}
		return err
	})
}

// lookUp reports which of the sorted ids are recorded. Default ids rise with time, so those of a page are often
// neighbors in the inbox. It then reads their range.
func (c *Consumer) lookUp(ctx context.Context, name string, ids []string) (found []bool, err error) {
	if c.engine.Ranger != nil && len(ids) == dialect.MaxList && !c.ranges.rests() {
		near, err := c.engine.Ranger.RecordedFrom(ctx, c.box.DB(), name, ids[0], ids[len(ids)-1])
		whole := len(near) < optional.RangeLimit
		if c.ranges.note(whole); whole || err != nil {
			return sqlstore.Among(ids, near), err
		}
	}
	err = c.engine.SQL().Read(ctx, c.box.DB(), func(tx *sql.Tx) (err error) {
		found, err = c.engine.RecordedAll(ctx, tx, name, ids)
		return err
	})
	return found, err
}

// Done returns a done row of each id that has one, unless that is erased.
func (c *Consumer) Done(ctx context.Context, ids [][16]byte) (map[[16]byte]sqlrepair.Entry, error) {
	found := make(map[[16]byte]sqlrepair.Entry, len(ids))
	return found, c.inParts(ctx, len(ids), func(from, to int) error {
		rows, err := c.tables.LogOf(ctx, ids[from:to])
		for i := range rows {
			found[rows[i].ID] = rows[i]
		}
		return err
	})
}

// SentAt returns when the producer has enqueued each done message, as far as its headers say.
func (c *Consumer) SentAt(ctx context.Context, ids [][16]byte) (map[[16]byte]time.Time, error) {
	times := make(map[[16]byte]time.Time, len(ids))
	return times, c.inParts(ctx, len(ids), func(from, to int) error {
		found, err := c.tables.Headers(ctx, dialect.DoneTable, ids[from:to])
		for id, text := range found {
			var headers struct{ OriginTime time.Time }
			_ = json.Unmarshal(text, &headers) // the time then stays zero
			times[id] = headers.OriginTime
		}
		return err
	})
}

// A rest skips ever more tries of something that fails, up to 63.
type rest struct{ failures, left int }

func (r *rest) rests() bool {
	r.left--
	return r.left >= 0
}

func (r *rest) note(success bool) {
	if r.failures = min(r.failures+1, 6); success {
		r.failures = 0
	}
	r.left = 1<<r.failures - 1
}

// inParts calls do for parts of n elements, until it has succeeded for each.
func (c *Consumer) inParts(ctx context.Context, n int, do func(from, to int) error) (err error) {
	for from := 0; from < n && err == nil; {
		err = c.size.Do(ctx, c.engine, min(n-from, dialect.MaxList), func(most int) error {
			err := batchsize.Insist(ctx, c.engine.Dialect, func() error { return do(from, from+most) })
			if err == nil {
				from += most
			}
			return err
		})
	}
	return err
}
