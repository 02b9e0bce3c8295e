package integration_test

import (
	"context"
	"database/sql"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

// persistent repeats upkeep that ran into its statement timeout, as a relay does.
type persistent struct{ dialect.Partitioner }

func (p persistent) KeepPartitions(ctx context.Context, db dialect.DB, olderThan time.Duration) (kept dialect.Partitions, err error) {
	for range 5 {
		before := kept
		kept, err = p.Partitioner.KeepPartitions(ctx, db, olderThan)
		kept.Made += before.Made
		kept.Dropped += before.Dropped
		if postgres.New().Classify(err) != dialect.Transient {
			break
		}
	}
	return kept, err
}

// partition partitions the done table and adds the coming days.
func (f *fixture) partition() dialect.Partitioner {
	f.Helper()
	p := persistent{f.Store.(dialect.Partitioner)}
	did, err := p.PartitionDone(f.Context(), f.DB)
	f.OK(err)
	f.Is("partitioned", did, true)
	return p
}

// bounds lists the bounds of the partitions, in days from today.
func (f *fixture) bounds() []string {
	f.Helper()
	return f.List(`SELECT CASE b WHEN 'DEFAULT' THEN 'rest' ELSE
			coalesce(substring(b FROM $q$FROM \('([^']+)'\)$q$)::timestamptz::date - current_date || '', 'begin') || ' to ' ||
			(substring(b FROM $q$TO \('([^']+)'\)$q$)::timestamptz::date - current_date) END
		FROM (SELECT pg_get_expr(c.relpartbound, c.oid) AS b FROM pg_inherits AS i JOIN pg_class AS c ON c.oid = i.inhrelid
			WHERE i.inhparent = $1::regclass ORDER BY c.relname) AS x`, f.SQL("{done}"))
}

// utc makes the pool's sessions print times in UTC.
func (f *fixture) utc() {
	f.DB = f.Open(with(f.DSN, "timezone", "UTC"))
}

// TestPartitions partitions a plain done table, then drops whole days.
func TestPartitions(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.utc()
		day := 24 * time.Hour
		p := persistent{f.Store.(dialect.Partitioner)}
		kept, err := p.KeepPartitions(t.Context(), f.DB, 0)
		f.OK(err)
		f.Is("kept of a plain table", kept, dialect.Partitions{})

		f.done(`now() - interval '3 days'`, 3)
		f.done(`now()`, 2)
		f.partition()
		did, err := p.PartitionDone(t.Context(), f.DB)
		f.OK(err)
		f.Is("partitioned again", did, false)
		f.Is("done", f.Count(`SELECT count(*) FROM {done}`), 5)
		f.Is("partitions", f.bounds(), []string{"begin to 1", "rest"})
		// Several sessions at once, with odd time formats.
		odd := f.Open(with(with(f.DSN, "timezone", "Asia/Kolkata"), "datestyle", "German"))
		all := make(chan error)
		for range 4 {
			go func() {
				_, err := p.KeepPartitions(t.Context(), odd, 4*day)
				all <- err
			}()
		}
		for range 4 {
			f.OK(<-all)
		}
		f.Is("partitions", f.bounds(), []string{"1 to 2", "2 to 3", "3 to 4", "begin to 1", "rest"})
		kept, err = p.KeepPartitions(t.Context(), f.DB, 0)
		f.OK(err)
		f.Is("kept", kept, dialect.Partitions{Partitioned: true})
		f.Clear()
		f.everything()
		f.Clear()

		// Past days: the original table holds everything older than two days.
		f.Exec(`ALTER TABLE {done} DETACH PARTITION {schema}.{name:done_before}`)
		f.Exec(`DELETE FROM {schema}.{name:done_before} WHERE done_at > now() - interval '2 days'`)
		f.Exec(`ALTER TABLE {done} ATTACH PARTITION {schema}.{name:done_before} FOR VALUES FROM (MINVALUE) TO ('` + f.day(-2) + `')`)
		f.Exec(`CREATE TABLE {schema}.{name:done_yesterday} PARTITION OF {done} FOR VALUES FROM ('` + f.day(-1) + `') TO ('` + f.day(0) + `')`)
		f.done(`current_date - interval '1 second'`, 4)
		f.done(`current_date - interval '2 days'`, 1) // in the default partition
		f.done(`now()`, 2)                            // in the default partition
		kept, err = p.KeepPartitions(t.Context(), f.DB, day)
		f.OK(err)
		f.Is("kept", kept, dialect.Partitions{Partitioned: true, Dropped: 1})
		f.Is("partitions", f.bounds(), []string{"1 to 2", "2 to 3", "3 to 4", "rest", "-1 to 0"})
		f.Is("done", f.Count(`SELECT count(*) FROM {done}`), 7)
		kept, err = p.KeepPartitions(t.Context(), f.DB, 0)
		f.OK(err)
		f.Is("kept", kept, dialect.Partitions{Partitioned: true, Dropped: 1})
		f.Is("done", f.Count(`SELECT count(*) FROM {done}`), 3)
		// Rows in the default partition are replayed and purged as usual. Then today gets its
		// partition.
		n, _, err := f.Store.Replay(t.Context(), f.DB, dialect.Filter{All: true}, nil, 100)
		f.OK(err)
		f.Is("replayed", n, 3)
		n, err = f.Store.Purge(t.Context(), f.DB, 0, 100)
		f.OK(err)
		f.Is("purged", n, 3)
		kept, err = p.KeepPartitions(t.Context(), f.DB, 0)
		f.OK(err)
		f.Is("kept", kept, dialect.Partitions{Partitioned: true, Made: 1})
	})
}

// TestPartitionsAfterAClockAhead checks that a table with future times is refused with a
// reason, and partitioned once they are gone.
func TestPartitionsAfterAClockAhead(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.utc()
		p := persistent{f.Store.(dialect.Partitioner)}
		f.done(`current_date + interval '1 day'`, 1)
		f.done(`current_date + interval '1 day' - interval '1 microsecond'`, 1)
		did, err := p.PartitionDone(t.Context(), f.DB)
		if did || err == nil || !strings.Contains(err.Error(), "a clock that was ahead, the last at "+f.day(1)) || postgres.New().Classify(err) != dialect.Other {
			t.Errorf("got (%t, %v)", did, err)
		}
		f.Exec(`DELETE FROM {done} WHERE done_at >= current_date + interval '1 day'`)
		f.partition()
		f.Is("done", f.Count(`SELECT count(*) FROM {done}`), 1)
	})
}

// day formats the start of a day, counted from today.
func (f *fixture) day(n int) string {
	f.Helper()
	return f.List(`SELECT (current_date + $1::int)::text || ' 00:00:00+00'`, n)[0]
}

// done adds n done rows with the given time.
func (f *fixture) done(at string, n int) {
	f.Helper()
	f.Exec(`INSERT INTO {done} (done_at, lane, id, topic, type, content_type, headers, created_at, replay, attempts, outcome, payload)
		SELECT `+at+`, 1, {uuid}, 't', 't', 'c', '{}', now(), 0, 1, 'published', decode(repeat(md5(random()::text), 8), 'hex')
		FROM generate_series(1, $1::int)`, n)
}

// TestPartitionsByDBA runs the DDL by hand.
func TestPartitionsByDBA(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.utc()
		p := persistent{f.Store.(dialect.Partitioner)}
		tx, err := f.DB.BeginTx(t.Context(), nil)
		f.OK(err)
		_, err = tx.ExecContext(t.Context(), p.PartitionSQL())
		f.OK(err)
		f.OK(tx.Commit())
		kept, err := p.KeepPartitions(t.Context(), f.DB, 0)
		f.OK(err)
		f.Is("kept", kept, dialect.Partitions{Partitioned: true, Made: 3})
		f.everything()
	})
}

// TestPartitionsReturnSpace checks that dropping a partition frees disk space.
func TestPartitionsReturnSpace(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.utc()
		f.done(`now() - interval '2 days'`, 20_000)
		p := f.partition()
		f.Exec(`ALTER TABLE {done} DETACH PARTITION {schema}.{name:done_before}`)
		f.Exec(`ALTER TABLE {done} ATTACH PARTITION {schema}.{name:done_before} FOR VALUES FROM (MINVALUE) TO ('` + f.day(-1) + `')`)
		f.done(`now()`, 10)
		size := func() int64 {
			return f.Count(`SELECT sum(pg_total_relation_size(relid)) FROM pg_partition_tree($1::regclass)`, f.SQL("{done}"))
		}
		// Measure the files: deleting the same rows would free nothing.
		before := size()
		path := f.List(`SELECT pg_relation_filepath($1::regclass)`, f.SQL("{schema}.{name:done_before}"))[0]
		kept, err := p.KeepPartitions(t.Context(), f.DB, 24*time.Hour)
		f.OK(err)
		f.Is("dropped", kept.Dropped, 1)
		if after := size(); before < 4<<20 || after > before/10 {
			t.Errorf("done had %d bytes, and %d after a day of 20,000 rows of 20,010 was dropped", before, after)
		}
		f.Is("files of the day", f.Count(`SELECT count(*) FROM pg_stat_file($1, true) AS s WHERE s.size > 0`, path), 0)
		f.Is("done", f.Count(`SELECT count(*) FROM {done}`), 10)
	})
}

// TestPartitionsDoNotWait checks that a reader of done delays partition upkeep, and the
// sessions queued after it, only up to the timeout.
func TestPartitionsDoNotWait(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.utc()
		p := f.partition()
		_, err := p.KeepPartitions(t.Context(), f.DB, time.Hour)
		f.OK(err)
		f.Exec(`ALTER TABLE {done} DETACH PARTITION {schema}.{name:done_before}`)
		f.Exec(`ALTER TABLE {done} ATTACH PARTITION {schema}.{name:done_before} FOR VALUES FROM (MINVALUE) TO ('` + f.day(-1) + `')`)
		reader, err := f.DB.BeginTx(t.Context(), &sql.TxOptions{ReadOnly: true})
		f.OK(err)
		defer func() { _ = reader.Rollback() }()
		f.OK(reader.QueryRowContext(t.Context(), f.SQL(`SELECT count(*) FROM {done}`)).Scan(new(int)))

		// The drop may give up before it is seen, so repeat it until it is.
		f.Await("an insert behind a drop that waits", func() (queued bool) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			waits := make(chan error, 1)
			go func() {
				_, err := p.KeepPartitions(ctx, f.DB, time.Hour)
				waits <- err
			}()
			f.Await("the drop to wait", func() bool {
				queued = f.Count(`SELECT count(*) FROM pg_locks WHERE NOT granted AND relation = $1::regclass`, f.SQL("{done}")) > 0
				return queued || len(waits) > 0
			})
			f.done(`now()`, 1) // returns while the reader is still there
			if err := <-waits; postgres.New().Classify(err) != dialect.Conflict {
				t.Fatalf("the drop ended with %v, want a conflict", err)
			}
			return queued
		})
		f.OK(reader.Rollback())
		kept, err := p.KeepPartitions(t.Context(), f.DB, time.Hour)
		f.OK(err)
		f.Is("dropped behind the reader", kept.Dropped, 1)
	})
}

// TestPartitionsKeepGrants checks that grants survive partitioning, and that only the owner
// maintains partitions.
func TestPartitionsKeepGrants(t *testing.T) {
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		f := unmigrated(t, server.DSN)
		f.Migrate()
		f.utc()
		role := "role " + storetest.Random()
		f.Exec(`CREATE ROLE ` + quote(role))
		t.Cleanup(func() {
			_, err := f.DB.ExecContext(context.Background(), "DROP OWNED BY "+quote(role)+"; DROP ROLE "+quote(role))
			if err != nil {
				t.Error(err)
			}
		})
		f.Exec(`GRANT USAGE ON SCHEMA {schema} TO ` + quote(role))
		f.Exec(`GRANT SELECT, INSERT, UPDATE (reason), DELETE ON {done} TO ` + quote(role))
		f.Exec(`GRANT SELECT (topic) ON {done} TO PUBLIC`)
		acl := func() []string {
			return f.List(`SELECT relacl::text || ' ' || coalesce((SELECT string_agg(attname || attacl::text, ' ' ORDER BY attname)
					FROM pg_attribute WHERE attrelid = oid AND attacl IS NOT NULL), '') FROM pg_class WHERE oid = $1::regclass`, f.SQL("{done}"))
		}
		before := acl()
		p := f.partition()
		f.Is("grants", acl(), before)
		// A user with only the grants can purge, but does not maintain partitions.
		conn, err := f.DB.Conn(t.Context())
		f.OK(err)
		defer func() { _ = conn.Close() }()
		_, err = conn.ExecContext(t.Context(), "SET ROLE "+quote(role))
		f.OK(err)
		kept, err := p.KeepPartitions(t.Context(), conn, 0)
		f.OK(err)
		f.Is("kept by another", kept, dialect.Partitions{Partitioned: true, Denied: true})
		f.done(`now() - interval '2 days'`, 3)
		n, err := f.Store.Purge(t.Context(), conn, 24*time.Hour, 100)
		f.OK(err)
		f.Is("purged by another", n, 3)
		_, err = conn.ExecContext(t.Context(), "RESET ROLE")
		f.OK(err)
	})
}

// TestConformancePartitioned runs the archive, replay and purge scenarios on a partitioned
// done table.
func TestConformancePartitioned(t *testing.T) {
	in := target(t, containers.Servers(t, "postgres")[0])
	in.Dialect, in.Short = partitioned{postgres.New()}, true
	report, err := conformance.Check(t.Context(), in, conformance.Options{Match: regexp.MustCompile(
		`^(Settle/ExactlyTheRowsNamed|Operator/.*|Relay/(ReplaySameID|DiscardIsRecorded)|Purge/OnlyDone)$`)})
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range report.Failed() {
		t.Errorf("%v", r)
	}
	if n := report.Counts()[conformance.Passed]; n < 6 {
		t.Errorf("%d scenarios passed", n)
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
