package relay

import (
	"context"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/backoff"
	"github.com/outbox-suite/outbox/internal/batchsize"
)

// purge purges once per period until ctx ends.
func (r *Relay) purge(ctx context.Context) {
	for started := time.Now(); backoff.Sleep(ctx, backoff.Shared.Jitter(r.cfg.PurgeEvery)); {
		r.purgeOnce(ctx, started)
	}
}

// purgeOnce removes done messages past their retention. One relay does it per period.
func (r *Relay) purgeOnce(ctx context.Context, started time.Time) {
	retention := r.cfg.Retention
	if retention == NoRetention {
		// Published messages are not kept, but discarded ones are, and need purging.
		retention = 24 * time.Hour
	}
	mine, err := r.store.ClaimPurge(ctx, r.db, r.cfg.PurgeEvery/2)
	if err != nil {
		r.erred(ctx, "claim purge", err)
		return
	}
	if !mine {
		return
	}
	began := time.Now()
	// Use small batches, and stop before another relay may start the next purge.
	purge := func(op string, size *batchsize.Size, age time.Duration, batch func(context.Context, dialect.DB, time.Duration, int) (int, error)) (total int) {
		for more := true; more; more = more && time.Since(began) < r.cfg.PurgeEvery/2 {
			if err := size.Do(ctx, r.store, purgeBatch, func(limit int) error {
				n, err := batch(ctx, r.db, age, limit)
				total = total + n
				more = err == nil && n >= limit
				return err
			}); err != nil {
				r.erred(ctx, op, err)
			}
		}
		return total
	}
	dropped, age := r.keepPartitions(ctx, retention)
	e := Purged{Partitions: dropped, Messages: purge("purge", &r.purges, age, r.store.Purge)}
	if r.cfg.InboxRetention > 0 && time.Since(started) >= inboxGrace {
		e.Inbox = purge("purge inbox", &r.inboxPurges, r.cfg.InboxRetention, r.store.PurgeInbox)
	}
	e.Took = time.Since(began)
	r.observe(e)
}

// These match the defaults of package inbox.
const (
	minInboxRetention = 7 * 24 * time.Hour
	inboxGrace        = time.Hour
)

// keepPartitions creates and drops the partitions of the done table, if it has any. It returns the age
// from which the caller should delete single rows. With partitions, that age is a day longer than the
// retention, so that rows in a daily partition are dropped with it instead.
func (r *Relay) keepPartitions(ctx context.Context, retention time.Duration) (dropped int, age time.Duration) {
	p, ok := dialect.As[dialect.Partitioner](r.store)
	if !ok {
		return 0, retention
	}
	kept, err := p.KeepPartitions(ctx, r.db, retention)
	if err != nil {
		r.erred(ctx, "partition", err)
	}
	if kept.Partitioned {
		retention += partitionLength + time.Hour
	}
	return kept.Dropped, retention
}

// partitionLength is the time span of one partition of done.
const partitionLength = 24 * time.Hour

const purgeBatch = 1000
