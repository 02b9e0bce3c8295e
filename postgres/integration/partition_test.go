package integration_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/optin"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/postgres"
)

// persistent is a Partitioner that retries after a statement timeout, as a relay does.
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

// partition partitions the done table.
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
		enginetest.Keep(&f.Fixture, p, f.DB, 0, dialect.Partitions{})

		f.done(`now() - interval '3 days'`, 3)
		f.done(`now()`, 2)
		f.partition()
		did, err := p.PartitionDone(t.Context(), f.DB)
		f.OK(err)
		f.Is("partitioned again", did, false)
		f.Is("done", f.Count(`SELECT count(*) FROM {done}`), 5)
		f.Is("partitions", f.bounds(), []string{"begin to 1", "rest"})
		// Several sessions with unusual time formats create the next days' partitions concurrently.
		odd := f.Open(with(f.DSN, "timezone", "Asia/Kolkata", "datestyle", "German", "standard_conforming_strings", "off"))
		enginetest.KeepAtOnce(&f.Fixture, p, odd, 4*day)
		f.Is("partitions", f.bounds(), []string{"1 to 2", "2 to 3", "3 to 4", "begin to 1", "rest"})
		enginetest.Keep(&f.Fixture, p, f.DB, 0, dialect.Partitions{Partitioned: true})
		f.Clear()
		f.everything()
		f.Clear()

		// Make the original table the partition for rows older than two days.
		f.Exec(`ALTER TABLE {done} DETACH PARTITION {schema}.{name:done_before}`)
		f.Exec(`DELETE FROM {schema}.{name:done_before} WHERE done_at > now() - interval '2 days'`)
		f.Exec(`ALTER TABLE {done} ATTACH PARTITION {schema}.{name:done_before} FOR VALUES FROM (MINVALUE) TO ('` + f.day(-2) + `')`)
		f.Exec(`CREATE TABLE {schema}.{name:done_yesterday} PARTITION OF {done} FOR VALUES FROM ('` + f.day(-1) + `') TO ('` + f.day(0) + `')`)
		f.done(`current_date - interval '1 second'`, 4)
		f.done(`current_date - interval '2 days'`, 1) // in the default partition
		f.done(`now()`, 2)                            // in the default partition
		enginetest.Keep(&f.Fixture, p, f.DB, day, dialect.Partitions{Partitioned: true, Dropped: 1})
		f.Is("partitions", f.bounds(), []string{"1 to 2", "2 to 3", "3 to 4", "rest", "-1 to 0"})
		f.Is("done", f.Count(`SELECT count(*) FROM {done}`), 7)
		enginetest.Keep(&f.Fixture, p, f.DB, 0, dialect.Partitions{Partitioned: true, Dropped: 1})
		f.Is("done", f.Count(`SELECT count(*) FROM {done}`), 3)
		// Rows in the default partition are replayed and purged as usual. Then today gets its
		// partition.
		n, _, err := f.Store.Replay(t.Context(), f.DB, dialect.Filter{All: true}, nil, 100)
		f.OK(err)
		f.Is("replayed", n, 3)
		n, err = f.Store.Purge(t.Context(), f.DB, 0, 100)
		f.OK(err)
		f.Is("purged", n, 3)
		enginetest.Keep(&f.Fixture, p, f.DB, 0, dialect.Partitions{Partitioned: true, Made: 1})
	})
}

// TestPartitionsAfterAClockAhead checks that PartitionDone refuses a table with future times and says why. It must
// succeed once those rows are gone.
func TestPartitionsAfterAClockAhead(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.utc()
		p := persistent{f.Store.(dialect.Partitioner)}
		f.done(`current_date + interval '1 day'`, 1)
		f.done(`current_date + interval '1 day' - interval '1 microsecond'`, 1)
		did, err := p.PartitionDone(t.Context(), f.DB)
		if did || err == nil || !strings.Contains(err.Error(), "a clock that was ahead, the last at "+f.day(1)) || postgres.New().Classify(err) != dialect.Other {
			t.Errorf("got (%t, %v), want a refusal that names the latest time", did, err)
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
		tx := f.Begin()
		_, err := tx.ExecContext(t.Context(), p.PartitionSQL())
		f.OK(err)
		f.OK(tx.Commit())
		enginetest.Keep(&f.Fixture, p, f.DB, 0, dialect.Partitions{Partitioned: true, Made: 3})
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
			t.Errorf("done has %d bytes before and %d after dropping 20,000 of 20,010 rows, want at least 4 MiB before and at most a tenth of that after", before, after)
		}
		f.Is("files of the day", f.Count(`SELECT count(*) FROM pg_stat_file($1, true) AS s WHERE s.size > 0`, path), 0)
		f.Is("done", f.Count(`SELECT count(*) FROM {done}`), 10)
	})
}

func TestPartitionsDoNotWait(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.utc()
		p := f.partition()
		_, err := p.KeepPartitions(t.Context(), f.DB, time.Hour)
		f.OK(err)
		f.Exec(`ALTER TABLE {done} DETACH PARTITION {schema}.{name:done_before}`)
		f.Exec(`ALTER TABLE {done} ATTACH PARTITION {schema}.{name:done_before} FOR VALUES FROM (MINVALUE) TO ('` + f.day(-1) + `')`)
		const waiting = `SELECT count(*) FROM pg_locks WHERE NOT granted AND relation = '{done}'::regclass`
		enginetest.KeepBehindReader(&f.Fixture, p, f.DB, waiting, func() { f.done(`now()`, 1) })
		kept, err := p.KeepPartitions(t.Context(), f.DB, time.Hour)
		f.OK(err)
		f.Is("dropped once the reader has gone", kept.Dropped, 1)
	})
}

// Partitioning gives done another counter, between the statement that finds the counter and the one that reads it.
func TestInspectOutlastsPartitioning(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		partitioned := false
		db := sqlhook.Open(f.DB, sqlhook.Hooks{Before: func(s sqlhook.Statement) (err error) {
			if strings.HasSuffix(s.SQL, "_done_pos_seq") && !partitioned {
				partitioned, err = f.Store.(dialect.Partitioner).PartitionDone(t.Context(), f.DB)
			}
			return err
		}})
		defer db.Close()
		f.Is("problems", f.inspectThrough(db).Problems, "[]")
		f.Is("partitioned meanwhile", partitioned, true)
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
		enginetest.Keep(&f.Fixture, p, conn, 0, dialect.Partitions{Partitioned: true, Denied: true})
		f.done(`now() - interval '2 days'`, 3)
		n, err := f.Store.Purge(t.Context(), conn, 24*time.Hour, 100)
		f.OK(err)
		f.Is("purged by a user who is not the owner", n, 3)
		_, err = conn.ExecContext(t.Context(), "RESET ROLE")
		f.OK(err)
	})
}

func TestConformancePartitioned(t *testing.T) {
	level.Long(t, "repeats scenarios of the conformance suite")
	enginetest.RunPartitioned(t, target(t, optin.Servers(t, "postgres")[0]),
		"Settle/ExactlyTheRowsNamed|Operator/.*|Relay/(ReplaySameID|DiscardIsRecorded)|Purge/OnlyDone", 6)
}

func TestPartitionsKeepTheLog(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		f.utc()
		f.done(`now() - interval '3 days'`, 3)
		f.Exec(`DELETE FROM {done} WHERE pos = 3`)
		f.partition()
		f.done(`now()`, 1)
		f.Is("numbers", f.List(`SELECT pos FROM {done} ORDER BY done_at, pos`), "[1 2 4]")

		f.Exec(`ALTER TABLE {done} DETACH PARTITION {schema}.{name:done_before}`)
		f.Exec(`DELETE FROM {schema}.{name:done_before} WHERE pos = 4`)
		f.Exec(`ALTER TABLE {done} ATTACH PARTITION {schema}.{name:done_before} FOR VALUES FROM (MINVALUE) TO ('` + f.day(-2) + `')`)
		enginetest.DropMarks(&f.Fixture)

		f.Exec(`ALTER TABLE {done} ALTER pos SET CACHE 20`)
		f.RefusesLog("takes 20 numbers", "CACHE 1")
	})
}

func TestNewPartitionsAreWhole(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		f.partition()
		f.done(`now()`, 1)
		f.Is("horizon", f.Whole(), 0)
	})
}

func TestPartitionsSpareUnread(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		f.utc()
		f.done(`now() - interval '3 days'`, 3)
		f.partition()
		f.Exec(`ALTER TABLE {done} DETACH PARTITION {schema}.{name:done_before}`)
		f.Exec(`ALTER TABLE {done} ATTACH PARTITION {schema}.{name:done_before} FOR VALUES FROM (MINVALUE) TO ('` + f.day(-2) + `')`)
		enginetest.DropSparesUnread(&f.Fixture)
	})
}

// TestEnableChecksTheCounter restarts the counter of pos, as a partitioning by 0.8.0 has done.
func TestEnableChecksTheCounter(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		ctx, box := f.Context(), f.Box(f.DB)
		f.done(`now() - interval '3 days'`, 3)
		const restart = `ALTER TABLE {done} ALTER COLUMN pos RESTART`
		f.Exec(restart)
		f.Says(box.EnableSubscribers(ctx, 0), "has started again")
		_, err := box.Purge(ctx, 0, 0)
		f.OK(err)
		f.OK(box.EnableSubscribers(ctx, 0))

		f.done(`now()`, 3)
		f.Exec(restart) // now the rows are in order, as in a copy
		f.OK(box.EnableSubscribers(ctx, 0))
		f.done(`now()`, 1)
		f.Is("the next pos", f.Count(`SELECT max(pos) FROM {done}`), 4)
	})
}
