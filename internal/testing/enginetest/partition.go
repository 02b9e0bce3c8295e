package enginetest

import (
	"context"
	"regexp"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/operators/control"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// RunPartitioned runs the matching scenarios on a partitioned done table. None may fail, and at
// least the given number must pass.
func RunPartitioned(t *testing.T, target conformance.Target, match string, atLeast int) {
	t.Helper()
	target.Dialect, target.Short = partitioned{target.Dialect}, true
	report, err := conformance.Check(t.Context(), target, conformance.Options{Match: regexp.MustCompile("^(" + match + ")$")})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range report.Results {
		if r.Status == conformance.Failed || r.Status == conformance.Inconclusive {
			t.Errorf("%s is %s\n%v", r.Name, r.Status, r)
		}
	}
	if n := report.Counts()[conformance.Passed]; n < atLeast {
		t.Errorf("%d scenarios passed, want at least %d", n, atLeast)
	}
}

// partitioned is a dialect whose Migrate also partitions done.
type partitioned struct{ dialect.Dialect }

// Bind implements [dialect.Dialect].
func (d partitioned) Bind(tables dialect.Tables) (dialect.Store, error) {
	s, err := d.Dialect.Bind(tables)
	if err != nil {
		return nil, err
	}
	return partitionedStore{s, s.(dialect.Sweeper), s.(dialect.Partitioner)}, nil
}

type partitionedStore struct {
	dialect.Store
	dialect.Sweeper
	dialect.Partitioner
}

// Migrate implements [dialect.Schema].
func (s partitionedStore) Migrate(ctx context.Context, db dialect.DB) ([]int, error) {
	applied, err := s.Store.Migrate(ctx, db)
	if err == nil {
		_, err = s.PartitionDone(ctx, db)
	}
	if err == nil {
		_, err = s.KeepPartitions(ctx, db, time.Hour)
	}
	return applied, err
}

// Keep maintains the partitions through db, and checks what it reports.
func Keep(f *storetest.Fixture, p dialect.Partitioner, db dialect.DB, olderThan time.Duration, want dialect.Partitions) {
	f.Helper()
	kept, err := p.KeepPartitions(f.Context(), db, olderThan)
	f.OK(err)
	f.Is("result of KeepPartitions", kept, want)
}

// KeepAtOnce maintains the partitions in four sessions at once.
func KeepAtOnce(f *storetest.Fixture, p dialect.Partitioner, db dialect.DB, olderThan time.Duration) {
	f.Helper()
	var all []<-chan error
	for range 4 {
		all = append(all, storetest.Go(func() error { _, err := p.KeepPartitions(f.Context(), db, olderThan); return err }))
	}
	for _, done := range all {
		f.OK(<-done)
	}
}

// KeepBehindReader checks that a reader of the done table blocks partition maintenance only up to the
// lock timeout. The same must hold for an insert that queues behind the maintenance. The argument
// waiting is a query that counts the sessions that wait for the table.
func KeepBehindReader(f *storetest.Fixture, p dialect.Partitioner, db dialect.DB, waiting string, insert func()) {
	f.Helper()
	reader := f.Snapshot("{done}")
	// The maintenance may time out before the test sees it waiting, so repeat it until the test does.
	f.Await("an insert behind an upkeep that waits", func() (queued bool) {
		ctx, cancel := context.WithTimeout(f.Context(), time.Minute)
		defer cancel()
		done := storetest.Go(func() error { _, err := p.KeepPartitions(ctx, db, time.Hour); return err })
		f.Await("the upkeep to wait", func() bool {
			queued = f.Count(waiting) > 0
			return queued || len(done) > 0
		})
		insert() // must return while the reader's transaction is still open
		f.HasClass(<-done, dialect.Conflict)
		return queued
	})
	f.OK(reader.Rollback())
}

// DropMarks checks that only a dropped day leaves a mark. The done table must have rows in a partition that ended two days ago.
func DropMarks(f *storetest.Fixture) {
	f.Helper()
	const day = 24 * time.Hour
	keep := func(age time.Duration) (dropped int, mark int64) {
		f.Helper()
		kept, err := f.Box(f.DB).KeepPartitions(f.Context(), age)
		f.OK(err)
		gaps, err := control.ReadGaps(f.Context(), f.Store, f.DB)
		f.OK(err)
		return kept.Dropped, gaps.Purged
	}
	dropped, mark := keep(5 * day)
	f.Is("dropped days, mark and horizon", []any{dropped, mark, f.Whole()}, "[0 0 0]")
	now, err := f.Store.Clock(f.Context(), f.DB)
	f.OK(err)
	dropped, mark = keep(2 * day)
	f.Is("dropped days", dropped, 1)
	f.Is("the mark covers the day, and no later row", mark >= now.Truncate(day).Add(-2*day).UnixMicro() && mark < now.Add(-day).UnixMicro(), true)
}

// DropSparesUnread checks that a day is dropped only once a subscriber has read it, and that this moves the cut. The done
// table must have the rows 1 to 3, in a partition that ended two days ago.
func DropSparesUnread(f *storetest.Fixture) {
	f.Helper()
	box := f.Box(f.DB)
	f.OK(box.EnableSubscribers(f.Context(), 0))
	log, err := control.ReadLog(f.Context(), f.Store, f.DB)
	f.OK(err)
	keep := func(read int64) []any {
		f.Helper()
		progress := control.Progress{Name: "billing", Log: log.ID, Pos: read}
		f.OK(progress.Report(f.Context(), engine.Of(box), f.DB))
		kept, err := box.KeepPartitions(f.Context(), time.Hour)
		f.OK(err)
		cuts, err := control.ReadCuts(f.Context(), f.Store, f.DB)
		f.OK(err)
		return []any{kept.Dropped, cuts[0].Pos}
	}
	f.Is("dropped days and cut, with an unread row", keep(2), "[0 0]")
	f.Is("dropped days and cut, once all is read", keep(3), "[1 3]")
}
