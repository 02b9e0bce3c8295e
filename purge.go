package outbox

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/batchsize"
)

// Purge deletes up to limit done messages (0 means all) that were settled at least olderThan
// ago, and returns their number. It uses small transactions and never touches ready or parked
// messages.
func (o *Outbox) Purge(ctx context.Context, olderThan time.Duration, limit int) (int, error) {
	if olderThan < 0 {
		return 0, fmt.Errorf("purge: %w", &InvalidError{Field: "older than", Reason: "is an age: give a duration of 0 or more"})
	}
	n, err := o.inSteps(ctx, limit, func(n int) (int, error) { return o.store.Purge(ctx, o.db, olderThan, n) })
	return n, o.wrap("purge", err)
}

// Purgeable counts what [Outbox.Purge] would delete now, and changes nothing. The count has the
// same limit as those of [Outbox.Stats].
func (o *Outbox) Purgeable(ctx context.Context, olderThan time.Duration) (int, error) {
	if olderThan < 0 {
		return 0, fmt.Errorf("purge: %w", &InvalidError{Field: "older than", Reason: "is an age: give a duration of 0 or more"})
	}
	var n int
	err := new(batchsize.Size).Do(ctx, o.store, DefaultCount, func(limit int) (err error) {
		n, err = o.store.Purgeable(ctx, o.db, olderThan, limit)
		return err
	})
	return n, o.wrap("purge", err)
}

// PartitionDone partitions the done table by day (UTC), keeping its rows. It returns
// false if the table was already partitioned. Relays detect the change and then drop
// whole expired days, which frees their space.
//
// The database user must own the tables; see docs/engines.md for the cost. If the
// engine has no partitions, the error matches [errors.ErrUnsupported].
func (o *Outbox) PartitionDone(ctx context.Context) (bool, error) {
	p, ok := dialect.As[dialect.Partitioner](o.store)
	if !ok {
		return false, fmt.Errorf("partition done: %s keeps done in one table: %w", o.dialect.Name(), errors.ErrUnsupported)
	}
	did, err := p.PartitionDone(ctx, o.db)
	if err != nil {
		return did, o.wrap("partition done", err)
	}
	_, err = p.KeepPartitions(ctx, o.db, forever)
	return did, o.wrap("partition done", err)
}

// KeepPartitions creates the done table's partitions for the coming days, and drops
// those whose rows were all settled at least olderThan ago. It does nothing if the
// table is not partitioned or the user lacks the privilege. Relays do this
// automatically, using their retention.
func (o *Outbox) KeepPartitions(ctx context.Context, olderThan time.Duration) (dialect.Partitions, error) {
	if olderThan < 0 {
		return dialect.Partitions{}, fmt.Errorf("keep partitions: %w", &InvalidError{Field: "older than", Reason: "is an age: give a duration of 0 or more"})
	}
	p, ok := dialect.As[dialect.Partitioner](o.store)
	if !ok {
		return dialect.Partitions{}, nil
	}
	kept, err := p.KeepPartitions(ctx, o.db, olderThan)
	return kept, o.wrap("keep partitions", err)
}

// forever exceeds the age of any row.
const forever = 100 * 365 * 24 * time.Hour
