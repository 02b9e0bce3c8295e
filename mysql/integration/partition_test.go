package integration_test

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/enginetest"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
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

func TestPartitioningKeepsUsersColumns(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		// MySQL has invisible columns since 8.0.23.
		f.Exec(`ALTER TABLE {done} ADD tenant INT, ADD twice INT AS (tenant * 2), ADD note INT /*!80023 INVISIBLE */ /*M! INVISIBLE */`)
		f.done(`UTC_TIMESTAMP(6)`, 1)
		f.Exec(`UPDATE {done} SET tenant = 2, note = 3`)
		f.partition()
		f.Is("the user's columns", f.List(`SELECT tenant, twice, note FROM {done}`), "[2 4 3]")
	})
}

// TestPartitions partitions a plain done table, then drops whole days.
func TestPartitions(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		day := 24 * time.Hour
		p := f.Store.(dialect.Partitioner)
		enginetest.Keep(&f.Fixture, p, f.DB, 0, dialect.Partitions{})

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
		enginetest.Keep(&f.Fixture, p, f.DB, 0, dialect.Partitions{Partitioned: true})
		f.Clear()
		f.everything()
		f.Clear()

		// Several sessions at once drop past days and add missing ones.
		f.Exec(`ALTER TABLE {done} PARTITION BY RANGE COLUMNS (done_at) (PARTITION a VALUES LESS THAN ('` + f.day(-1) + `'),
			PARTITION b VALUES LESS THAN ('` + f.day(0) + `'), PARTITION z VALUES LESS THAN (MAXVALUE))`)
		f.done(`UTC_DATE() - INTERVAL 2 DAY`, 1)
		f.done(`UTC_DATE() - INTERVAL 1 SECOND`, 4)
		f.done(`UTC_TIMESTAMP(6)`, 2)
		enginetest.KeepAtOnce(&f.Fixture, p, f.DB, day)
		f.Is("partitions", f.bounds(), []string{"0", "1", "2", "3", "4", "5", "6", "7", "8", "rest"})
		f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), 6)
		enginetest.Keep(&f.Fixture, p, f.DB, 0, dialect.Partitions{Partitioned: true, Dropped: 1})
		f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), 2)

		// The catch-all partition holds too many rows to move while relays wait.
		f.Exec(`ALTER TABLE {done} PARTITION BY RANGE COLUMNS (done_at) (PARTITION z VALUES LESS THAN (MAXVALUE))`)
		f.done(`UTC_TIMESTAMP(6)`, 10_000)
		kept, err := p.KeepPartitions(t.Context(), f.DB, day)
		if err == nil || kept != (dialect.Partitions{Partitioned: true}) {
			t.Errorf("with 10,002 rows in the last partition: got %+v, %v, want an error and no change", kept, err)
		}
		f.Is("partitions", f.bounds(), []string{"rest"})
		f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), 10_002)
	})
}

// splitAtYesterday gives the done table two partitions: "a" for the days before yesterday, and "z" for the rest.
func (f *fixture) splitAtYesterday() {
	f.Exec(`ALTER TABLE {done} PARTITION BY RANGE COLUMNS (done_at) (PARTITION a VALUES LESS THAN ('` + f.day(-1) + `'),
		PARTITION z VALUES LESS THAN (MAXVALUE))`)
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
		f.Exec(`CREATE TABLE {schema}.outbox_done_before LIKE {done}`)
		f.Exec(`ALTER TABLE {schema}.outbox_done_before REMOVE PARTITIONING`)
		f.Exec(`INSERT INTO {schema}.outbox_done_before SELECT * FROM {done} ORDER BY pos LIMIT 2`)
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
		f.splitAtYesterday()
		f.done(`UTC_DATE() - INTERVAL 2 DAY`, 20_000)
		f.done(`UTC_TIMESTAMP(6)`, 10)
		tablespaces := "innodb_tablespaces"
		if f.isMariaDB() {
			tablespaces = "innodb_sys_tablespaces"
		}
		// files measures the table's files, except those of future days.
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
			t.Errorf("done had %d bytes, %d of them in the dropped day, and has %d; want at least 4 MiB dropped and at most a quarter left", all, day, left)
		}
		f.Is("done", f.Count(`SELECT COUNT(*) FROM {done}`), 10)
	})
}

func TestPartitionsDoNotWait(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		p := f.partition()
		f.splitAtYesterday()
		conn, err := f.DB.Conn(t.Context())
		f.OK(err)
		defer func() { _ = conn.Close() }()
		session := func() string {
			var s string
			f.OK(conn.QueryRowContext(t.Context(), "SELECT CONCAT(@@SESSION.lock_wait_timeout, ' ', @@SESSION.sql_mode)").Scan(&s))
			return s
		}
		was := session()
		const waiting = `SELECT COUNT(*) FROM information_schema.processlist WHERE state LIKE 'Waiting for table metadata lock'`
		enginetest.KeepBehindReader(&f.Fixture, p, conn, waiting, func() { f.done(`UTC_TIMESTAMP(6)`, 1) })
		f.Is("the session's settings", session(), was)
		enginetest.Keep(&f.Fixture, p, f.DB, time.Hour, dialect.Partitions{Partitioned: true, Made: 8, Dropped: 1})
	})
}

// TestPartitionsByDBA runs the DDL by hand.
func TestPartitionsByDBA(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		p := f.Store.(dialect.Partitioner)
		_, err := f.Plain.ExecContext(t.Context(), p.PartitionSQL())
		f.OK(err)
		enginetest.Keep(&f.Fixture, p, f.DB, 0, dialect.Partitions{Partitioned: true, Made: 8})
		f.everything()
	})
}

func TestConformancePartitioned(t *testing.T) {
	level.Long(t, "repeats scenarios of the conformance suite")
	for _, engine := range []string{"mysql", "mariadb"} {
		newest(t, engine, func(t *testing.T, server *containers.Server) {
			enginetest.RunPartitioned(t, target(t, server.DSN, server), "Settle/ExactlyTheRowsNamed|Relay/ReplaySameID|Purge/OnlyDone", 3)
		})
	}
}

// TestPartitionsDenied checks that upkeep leaves partitions alone if its user may not change them.
func TestPartitionsDenied(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		p := f.partition()
		f.splitAtYesterday()
		user, dsn := f.newUser("")
		f.Exec(`GRANT SELECT, INSERT, DELETE ON {done} TO ` + user)
		db := f.Open(dsn)
		enginetest.Keep(&f.Fixture, p, db, time.Hour, dialect.Partitions{Partitioned: true, Denied: true})
		f.Exec(`GRANT ALTER, CREATE, DROP ON {done} TO ` + user)
		enginetest.Keep(&f.Fixture, p, db, time.Hour, dialect.Partitions{Partitioned: true, Made: 8, Dropped: 1})
	})
}

// A step that times out after its insert must leave no copy behind.
func TestPartitionDoneInSmallerSteps(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.InsertRun("k", 20)
		lane := dialect.LaneOfKey(dialect.KeyHash("k"), lanes)
		s := dialect.Settlement{Archive: true, Published: storetest.RefsOf(f.Ready(lane, 0, dialect.Limit{Rows: 20}))}
		f.Settle(f.Claim(lane, "me"), s)
		// The trigger stays on the old table after the rename. It counts the rows of one statement.
		f.Exec(`CREATE TRIGGER {schema}.slow BEFORE DELETE ON {done} FOR EACH ROW BEGIN
			SET @n = IF(@at <=> NOW(6), @n + 1, 1), @at = NOW(6);
			IF @n > 5 THEN SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 3024; END IF;
			END`)
		_, err := f.Store.(dialect.Partitioner).PartitionDone(t.Context(), f.DB)
		f.OK(err)
		f.Is("rows", f.Count(`SELECT COUNT(*) FROM {done}`), 20)
	})
}

func TestPartitionsKeepTheLog(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		f.done(`UTC_TIMESTAMP(6) - INTERVAL 3 DAY`, 3)
		f.Exec(`DELETE FROM {done} WHERE pos > 1`) // so the copy cannot raise the counter far enough
		f.partition()
		f.done(`UTC_TIMESTAMP(6)`, 1)
		f.Is("rows with a new number", f.Count(`SELECT COUNT(*) FROM {done} WHERE pos > 3`), 1)

		f.Exec(`ALTER TABLE {done} PARTITION BY RANGE COLUMNS (done_at) (PARTITION a VALUES LESS THAN ('` + f.day(-2) + `'), PARTITION z VALUES LESS THAN (MAXVALUE))`)
		enginetest.DropMarks(&f.Fixture)
	})
}

func TestUnfinishedPartitionsAreNoLog(t *testing.T) {
	onEach(t, func(t *testing.T, f *fixture) {
		f.done(`UTC_TIMESTAMP(6)`, 1)
		f.Exec(`CREATE TRIGGER {schema}.stop BEFORE DELETE ON {done} FOR EACH ROW SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'interrupted'`)
		_, err := f.Store.(dialect.Partitioner).PartitionDone(t.Context(), f.DB)
		f.Says(err, "interrupted")
		f.RefusesLog("--partition-done")
		f.Exec(`DROP TRIGGER {schema}.stop`)
		f.partition()
		f.OK(f.Store.SQL().CheckLog(t.Context(), f.DB))
	})
}

func TestNewPartitionsAreWhole(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		f.partition()
		f.done(`UTC_TIMESTAMP(6)`, 1)
		f.Is("horizon", f.Whole(), 0)
	})
}

func TestPartitionsSpareUnread(t *testing.T) {
	onEach(t, func(_ *testing.T, f *fixture) {
		f.done(`UTC_TIMESTAMP(6) - INTERVAL 3 DAY`, 3)
		f.Exec(`ALTER TABLE {done} PARTITION BY RANGE COLUMNS (done_at) (PARTITION a VALUES LESS THAN ('` + f.day(-2) + `'), PARTITION z VALUES LESS THAN (MAXVALUE))`)
		enginetest.DropSparesUnread(&f.Fixture)
	})
}
