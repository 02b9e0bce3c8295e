package integration_test

import (
	"context"
	"database/sql"
	"net/url"
	"regexp"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance"
	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/mysql"
)

// partition partitions the done table.
func (f *fixture) partition() dialect.Partitioner {
	f.Helper()
	p := f.Store.(dialect.Partitioner)
	did, err := p.PartitionDone(f.Context(), f.DB)
	f.OK(err)
	f.Is("partitioned", did, true)
	return p
}

// bounds returns the upper bounds of the partitions, in days from today.
func (f *fixture) bounds() []string {
	f.Helper()
	return f.List(`SELECT CASE WHEN partition_description = 'MAXVALUE' THEN 'rest'
			ELSE DATEDIFF(TRIM(BOTH '''' FROM partition_description), UTC_DATE()) END
		FROM information_schema.partitions WHERE table_schema = ? AND table_name = ? ORDER BY partition_ordinal_position`,
		f.Tables.Schema, f.Tables.Prefix+"_done")
}

// done adds n done rows with the given time.
func (f *fixture) done(at string, n int) {
	f.Helper()
	f.Exec(`INSERT INTO {done} (done_at, lane, id, topic, type, content_type, headers, created_at, replay, attempts, outcome, payload)
		WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000)
		SELECT `+at+`, 1, RANDOM_BYTES(16), 't', 't', 'c', '{}', UTC_TIMESTAMP(6), 0, 1, 'published', RANDOM_BYTES(256)
		FROM n CROSS JOIN n AS m WHERE m.i <= 1 + FLOOR((? - 1) / 1000) AND n.i <= LEAST(?, 1000)`, n, n)
}

// TestPartitions partitions a plain done table, then drops whole days.
func TestPartitions(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		day := 24 * time.Hour
		p := f.Store.(dialect.Partitioner)
		kept, err := p.KeepPartitions(t.Context(), f.DB, 0)
		f.OK(err)
		f.Is("kept of a plain table", kept, dialect.Partitions{})

		f.done(`UTC_TIMESTAMP(6) - INTERVAL 3 DAY`, 3000)
		f.done(`UTC_TIMESTAMP(6)`, 2)
		all := func() []string {
			return f.List(`SELECT CONCAT(done_at, ' ', pos, ' ', HEX(id)) FROM {done} ORDER BY 1`)
		}
		before := all()
		f.partition()
		did, err := p.PartitionDone(t.Context(), f.DB)
		f.OK(err)
		f.Is("partitioned again", did, false)
		f.Is("done", all(), before)
		f.Is("partitions", f.bounds(), []string{"1", "2", "3", "4", "5", "6", "7", "8", "rest"})
		f.Is("tables left", f.Count(`SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = ? AND table_name LIKE '%done%'`, f.Tables.Schema), 1)
		kept, err = p.KeepPartitions(t.Context(), f.DB, 0)
		f.OK(err)
		f.Is("kept", kept, dialect.Partitions{Partitioned: true})
		f.Clear()
		f.everything()
		f.Clear()

		// Several sessions at once drop past days and add missing ones.
		f.Exec(`ALTER TABLE {done} PARTITION BY RANGE COLUMNS (done_at) (PARTITION a VALUES LESS THAN ('` + f.day(-1) + `'),
			PARTITION b VALUES LESS THAN ('` + f.day(0) + `'), PARTITION z VALUES LESS THAN (MAXVALUE))`)
		f.done(`UTC_DATE() - INTERVAL 2 DAY`, 1)
		f.done(`UTC_DATE() - INTERVAL 1 SECOND`, 4)
		f.done(`UTC_TIMESTAMP(6)`, 2)
		results := make(chan error)
		for range 4 {
			go func() {
				_, err := p.KeepPartitions(t.Context(), f.DB, day)
				results <- err
			}()
		}
		for range 4 {
			f.OK(<-results)
		}
		f.Is("partitions", f.bounds(), []string{"0", "1", "2", "3", "4", "5", "6", "7", "8", "rest"})
		f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), 6)
		kept, err = p.KeepPartitions(t.Context(), f.DB, 0)
		f.OK(err)
		f.Is("kept", kept, dialect.Partitions{Partitioned: true, Dropped: 1})
		f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), 2)

		// The catch-all partition holds too many rows to move while relays wait.
		f.Exec(`ALTER TABLE {done} PARTITION BY RANGE COLUMNS (done_at) (PARTITION z VALUES LESS THAN (MAXVALUE))`)
		f.done(`UTC_TIMESTAMP(6)`, 10_000)
		kept, err = p.KeepPartitions(t.Context(), f.DB, day)
		if err == nil || kept != (dialect.Partitions{Partitioned: true}) {
			t.Errorf("with 10,002 rows in the rest it kept %+v, %v", kept, err)
		}
		f.Is("partitions", f.bounds(), []string{"rest"})
		f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), 10_002)
	})
}

// day formats the start of a day, counted from today.
func (f *fixture) day(n int) string {
	f.Helper()
	return f.List(`SELECT DATE_FORMAT(UTC_DATE() + INTERVAL ? DAY, '%Y-%m-%d')`, n)[0]
}

// TestPartitionsInterrupted resumes after an interruption while rows were moving.
func TestPartitionsInterrupted(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.done(`UTC_TIMESTAMP(6) - INTERVAL 1 DAY`, 3)
		f.partition()
		f.Exec(`CREATE TABLE ` + f.SQL("{schema}") + `.outbox_done_before LIKE {done}`)
		f.Exec(`ALTER TABLE ` + f.SQL("{schema}") + `.outbox_done_before REMOVE PARTITIONING`)
		f.Exec(`INSERT INTO ` + f.SQL("{schema}") + `.outbox_done_before SELECT * FROM {done} ORDER BY pos LIMIT 2`)
		f.Exec(`DELETE FROM {done} ORDER BY pos LIMIT 2`)
		f.Is("left", f.Count(`SELECT COUNT(*) FROM {done}`), 1)
		f.partition()
		f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), 3)
		f.Is("tables left", f.Count(`SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = ? AND table_name LIKE '%done%'`, f.Tables.Schema), 1)
	})
}

// TestPartitionsReturnSpace checks that dropping a partition frees disk space.
func TestPartitionsReturnSpace(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.Exec(`ALTER TABLE {done} PARTITION BY RANGE COLUMNS (done_at) (PARTITION a VALUES LESS THAN ('` + f.day(-1) + `'),
			PARTITION z VALUES LESS THAN (MAXVALUE))`)
		f.done(`UTC_DATE() - INTERVAL 2 DAY`, 20_000)
		f.done(`UTC_TIMESTAMP(6)`, 10)
		tablespaces := "innodb_tablespaces"
		if f.isMariaDB() {
			tablespaces = "innodb_sys_tablespaces"
		}
		// The table's files, except those of future days.
		files := func(partition string) int64 {
			return f.Count(`SELECT COALESCE(SUM(file_size), 0) FROM information_schema.`+tablespaces+`
				WHERE LOWER(name) LIKE CONCAT(?, '/', ?, '#p#', ?)`, f.Tables.Schema, f.Tables.Prefix+"_done", partition)
		}
		all, day := files("%"), files("a")
		kept, err := f.Store.(dialect.Partitioner).KeepPartitions(t.Context(), f.DB, 24*time.Hour)
		f.OK(err)
		f.Is("dropped", kept.Dropped, 1)
		f.Is("files of the day", files("a"), 0)
		if left := files("%"); day < 4<<20 || left > all/4 {
			t.Errorf("done had %d bytes, %d of them a day of 20,000 rows of 20,010, and %d after that was dropped", all, day, left)
		}
		f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), 10)
	})
}

// TestPartitionsDoNotWait checks that a reader of done delays partition upkeep, and the
// sessions queued after it, only up to the timeout.
func TestPartitionsDoNotWait(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		p := f.partition()
		f.Exec(`ALTER TABLE {done} PARTITION BY RANGE COLUMNS (done_at) (PARTITION a VALUES LESS THAN ('` + f.day(-1) + `'),
			PARTITION z VALUES LESS THAN (MAXVALUE))`)
		reader, err := f.DB.BeginTx(t.Context(), &sql.TxOptions{ReadOnly: true})
		f.OK(err)
		defer func() { _ = reader.Rollback() }()
		f.OK(reader.QueryRowContext(t.Context(), f.SQL(`SELECT COUNT(*) FROM {done}`)).Scan(new(int)))
		conn, err := f.DB.Conn(t.Context())
		f.OK(err)
		defer func() { _ = conn.Close() }()
		session := func() string {
			var s string
			f.OK(conn.QueryRowContext(t.Context(), "SELECT CONCAT(@@SESSION.lock_wait_timeout, ' ', @@SESSION.sql_mode)").Scan(&s))
			return s
		}
		was := session()

		// The change may give up before it is seen, so repeat it until it is.
		f.Await("an insert behind a change that waits", func() (queued bool) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			waits := make(chan error, 1)
			go func() {
				_, err := p.KeepPartitions(ctx, conn, time.Hour)
				waits <- err
			}()
			f.Await("the change to wait", func() bool {
				queued = f.Count(`SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE 'Waiting for table metadata lock'`) > 0
				return queued || len(waits) > 0
			})
			f.done(`UTC_TIMESTAMP(6)`, 1) // returns while the reader is still there
			if err := <-waits; mysql.New().Classify(err) != dialect.Conflict {
				t.Fatalf("the change ended with %v, want a conflict", err)
			}
			return queued
		})
		f.Is("the session's settings", session(), was)
		f.OK(reader.Rollback())
		kept, err := p.KeepPartitions(t.Context(), f.DB, time.Hour)
		f.OK(err)
		f.Is("behind the reader", kept, dialect.Partitions{Partitioned: true, Made: 8, Dropped: 1})
	})
}

// TestPartitionsByDBA runs the DDL by hand.
func TestPartitionsByDBA(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		p := f.Store.(dialect.Partitioner)
		_, err := f.Plain.ExecContext(t.Context(), p.PartitionSQL())
		f.OK(err)
		kept, err := p.KeepPartitions(t.Context(), f.DB, 0)
		f.OK(err)
		f.Is("kept", kept, dialect.Partitions{Partitioned: true, Made: 8})
		f.everything()
	})
}

// TestConformancePartitioned runs the archive, replay and purge scenarios on a partitioned
// done table.
func TestConformancePartitioned(t *testing.T) {
	for _, engine := range []string{"mysql", "mariadb"} {
		newest(t, engine, func(t *testing.T, server *containers.Server) {
			in := target(t, server.DSN, server)
			in.Dialect, in.Short = partitioned{mysql.New()}, true
			report, err := conformance.Check(t.Context(), in, conformance.Options{Match: regexp.MustCompile(
				`^(Settle/ExactlyTheRowsNamed|Relay/ReplaySameID|Purge/OnlyDone)$`)})
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range report.Failed() {
				t.Errorf("%v", r)
			}
			if n := report.Counts()[conformance.Passed]; n < 3 {
				t.Errorf("%d scenarios passed", n)
			}
		})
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

// TestPartitionsDenied leaves partitions alone as a user who may not change them.
func TestPartitionsDenied(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		p := f.partition()
		f.Exec(`ALTER TABLE {done} PARTITION BY RANGE COLUMNS (done_at) (PARTITION a VALUES LESS THAN ('` + f.day(-1) + `'),
			PARTITION z VALUES LESS THAN (MAXVALUE))`)
		user := "part" + f.Tables.Schema[max(0, len(f.Tables.Schema)-12):]
		f.Exec(`CREATE USER ` + user + ` IDENTIFIED BY 'Secret-1'`)
		t.Cleanup(func() {
			if _, err := f.Plain.ExecContext(context.Background(), "DROP USER "+user); err != nil {
				t.Error(err)
			}
		})
		f.Exec(`GRANT SELECT, INSERT, DELETE ON {done} TO ` + user)
		u, err := url.Parse(f.DSN)
		f.OK(err)
		u.User = url.UserPassword(user, "Secret-1")
		u.Path = "/" + f.Tables.Schema // a database the user may access
		db := f.Open(u.String())
		kept, err := p.KeepPartitions(t.Context(), db, time.Hour)
		f.OK(err)
		f.Is("kept by another", kept, dialect.Partitions{Partitioned: true, Denied: true})
		f.Exec(`GRANT ALTER, CREATE, DROP ON {done} TO ` + user)
		kept, err = p.KeepPartitions(t.Context(), db, time.Hour)
		f.OK(err)
		f.Is("kept by one who may", kept, dialect.Partitions{Partitioned: true, Made: 8, Dropped: 1})
	})
}
