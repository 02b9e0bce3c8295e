package conformance

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/outbox-suite/outbox"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/relay"
)

var purgeOneOfMany = Scenario{
	Name:    "Purge/OneRelayOfMany",
	Promise: "one relay purges in each period",
	run: func(t *trial) {
		// If several callers claim the purge at once, exactly one succeeds.
		for range t.size(10, 3) {
			var mine atomic.Int64
			const every = 300 * time.Millisecond
			began := time.Now()
			together(5, func(int) {
				ok, err := t.store().ClaimPurge(t.ctx, t.db, every)
				if err != nil {
					t.error("claim the purge: %v", err)
				}
				if ok {
					mine.Add(1)
				}
			})
			took := time.Since(began)
			if n := mine.Load(); n < 1 || n > 1+int64(took/every) {
				t.error("ClaimPurge succeeded for %d of 5 concurrent callers, want 1", n)
			}
			t.pass(every)
		}
		// Each relay tries to claim the purge about once per period, and only one succeeds.
		began := time.Now()
		relays := t.startMany(3, func(c *relay.Config) { c.PurgeEvery, c.Retention = time.Second, time.Millisecond })
		t.produce(load{messages: 200, keys: 20})
		t.awaitPublished()
		t.await("the relays to have purged everything", func() bool { return purged(relays...) == 200 })
		t.await("three periods to be over", func() bool { return time.Since(began) > 3*time.Second })
		times := len(eventsOf[relay.Purged](relays...))
		// At least half a period lies between two purges.
		if most := 1 + int(time.Since(began)/(time.Second/2)); times > most {
			t.error("three relays purged %d times in %v, want once a second", times, time.Since(began).Round(time.Millisecond))
		}
		t.expect("messages purged", purged(relays...), 200)
		t.finishWithoutDuplicates()
	},
}

// purged returns how many messages the relays have purged.
func purged(relays ...*process) (n int) {
	for _, e := range eventsOf[relay.Purged](relays...) {
		n += e.Messages
	}
	return n
}

var purgeUnderLoad = Scenario{
	Name:    "Purge/ProgressesUnderLoad",
	Promise: "while producers write and relays publish, the purge keeps up, and producers do not wait for it",
	run: func(t *trial) {
		gone := t.produceBesideOpenPurge()
		r := t.start(func(c *relay.Config) { c.Retention, c.PurgeEvery = 100*time.Millisecond, time.Second })
		// Keep producing until a purge removes some of the new messages. The limit on transactions leaves
		// time for at least fifteen purges, and for more on a slow server.
		const perTx, delay, most = 20, 5 * time.Millisecond, 3000
		waiting := len(t.wrote) - gone
		var took []time.Duration
		for len(eventsOf[relay.Purged](r)) < 2 || purged(r) <= waiting {
			if len(took) == most {
				t.fail("while %d transactions committed, %d purges took %d messages", most, len(eventsOf[relay.Purged](r)), purged(r))
			}
			messages := t.spread(perTx, func(int) string { return fmt.Sprint("key-", t.rand.IntN(20)) })
			began := time.Now()
			t.enqueueAll(messages...)
			took = append(took, time.Since(began))
			t.pass(delay)
		}
		during, enqueued := purged(r), len(t.wrote)-gone
		t.awaitPublished()
		t.await("the purge to come to its end", func() bool { return purged(r) == enqueued })
		t.note("%d of %d messages were purged under load; producers' median was %v and their p99 %v",
			during, enqueued, quantile(took, 0.5).Round(time.Microsecond), quantile(took, 0.99).Round(time.Microsecond))
		t.finishWithoutDuplicates()
	},
}

// produceBesideOpenPurge checks that a producer commits while a purge holds all its locks. An
// engine with one writer at a time cannot do that, and relies on the limit of each purge.
func (t *trial) produceBesideOpenPurge() (purged int) {
	w := t.begin()
	w.enqueue(t.message(""))
	manyWriters := t.othersMayWrite()
	w.commit()
	if !manyWriters {
		return 0
	}
	r := t.start()
	t.produce(load{messages: 200, keys: 20, perTx: 100})
	t.awaitDelivered()
	r.stop()

	commit := t.gate()
	db := t.adopt(sqlhook.Open(t.open(), sqlhook.Hooks{Before: func(s sqlhook.Statement) error {
		if s.Kind == "commit" {
			commit.pass(t.ctx)
		}
		return nil
	}}))
	ended := make(chan error, 1)
	go func() {
		var err error
		purged, err = t.store().Purge(t.ctx, explicitCommits{db}, 0, 1000)
		ended <- err
	}()
	t.await("a purge to reach its commit", func() bool { return commit.waiting()+len(ended) > 0 })
	t.awaitCall("a producer to commit while a purge's transaction is open", func() { t.enqueue("key-0", 20) })
	commit.open()
	t.must(<-ended, "purge")
	if purged == 0 {
		t.fail("a purge took none of the published messages")
	}
	return purged
}

// explicitCommits runs each single write in a transaction, so that a hook sees its commit.
type explicitCommits struct{ *sql.DB }

// ExecContext implements [dialect.DB].
func (db explicitCommits) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	defer tx.Rollback() // after a commit it does nothing
	result, err := tx.ExecContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	return result, tx.Commit()
}

// quantile returns the q-quantile of the durations.
func quantile(list []time.Duration, q float64) time.Duration {
	sorted := slices.Sorted(slices.Values(list))
	if len(sorted) == 0 {
		return 0
	}
	return sorted[min(len(sorted)-1, int(q*float64(len(sorted))))]
}

var partitionsLoseNothing = Scenario{
	Name: "Purge/PartitionsLoseNothing",
	Promise: "concurrent callers partition the done table and create and drop partitions while producers and relays " +
		"run: nothing is lost or published twice, and retained messages can still be found",
	Needs: []Need{Partitions},
	run: func(t *trial) {
		kept := func() int {
			n, err := t.operator.ReplayWith(t.ctx, everything, outbox.ReplayOptions{DryRun: true})
			t.must(err, "count what is kept")
			return n
		}
		keep := func() {
			if _, err := t.box.KeepPartitions(t.ctx, time.Hour); err != nil && t.target.Dialect.Classify(err) != dialect.Conflict {
				t.error("keep partitions: %v", err)
			}
		}
		keep() // it must also work before the table has partitions
		relays := t.startMany(2)
		t.produce(load{messages: 200, keys: 10})
		t.awaitPublished()
		stop := t.keepProducing(10, 5)
		t.await("producers and relays to be at work", func() bool { return t.broker.count() > 250 })
		if did, err := t.partition(); err != nil || !did {
			t.fail("PartitionDone returned %v, %v; want true", did, err)
		}
		if did, err := t.partition(); err != nil || did {
			t.error("a second PartitionDone returned %v, %v; want false", did, err)
		}
		together(3, func(int) {
			for range t.size(10, 3) {
				keep()
			}
		})
		stop()
		t.awaitDelivered()
		wrote := t.broker.count()
		for _, e := range eventsOf[relay.ArchiveFailed](relays...) {
			t.error("%d messages were not archived: %v", e.Messages, e.Err)
		}
		t.expect("published messages kept", kept(), wrote)
		// Messages from before and after partitioning are found by id.
		took, _ := t.broker.history()
		ids := []uuid.UUID{took[0].id, took[len(took)-1].id}
		t.expect("messages replayed by id", t.replay(withIDs(ids...)), 2)
		t.finishWithoutDuplicates()
		// A purge still selects rows by their age, not by their partition.
		if n, err := t.operator.Purgeable(t.ctx, 0); err != nil || n != wrote+2 {
			t.error("Purgeable counts %d rows, want %d (error: %v)", n, wrote+2, err)
		}
		if n, err := t.operator.Purgeable(t.ctx, time.Hour); err != nil || n != 0 {
			t.error("Purgeable counts %d rows older than an hour, want 0 (error: %v)", n, err)
		}
		if n, err := t.operator.Purge(t.ctx, 0, 0); err != nil || n != wrote+2 {
			t.error("Purge removed %d rows, want %d (error: %v)", n, wrote+2, err)
		}
	},
}
