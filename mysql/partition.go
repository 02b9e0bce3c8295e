package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/batchsize"
	"github.com/outbox-suite/outbox/internal/engines/frozen"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

var _ dialect.Partitioner = (*store)(nil)

// daysAhead is how many days beyond today have a partition.
const daysAhead = 7

// maxCatchAllRows bounds the rows moved from the catch-all partition to daily ones while writers
// wait.
const maxCatchAllRows = 10_000

// movedRows is how many rows one transaction moves into the partitioned table.
const movedRows = 1000

// PartitionSQL returns a single statement.
func (s *store) PartitionSQL() string {
	return s.name(sqlstore.Script(files, "schema/partition_done.sql"))
}

// doneSibling returns the qualified and the bare name of a sibling table of done.
func (s *store) doneSibling(suffix string) (qualified, bare string) {
	return s.object("done_" + suffix), s.tables.Prefix + "_done_" + suffix
}

// PartitionDone swaps done with an empty partitioned table and moves the rows in small
// transactions, so relays wait only for the rename. Replays and purges miss rows that have
// not moved yet. If it is interrupted, the next call resumes.
func (s *store) PartitionDone(ctx context.Context, db dialect.DB) (did bool, err error) {
	// Wait long enough for ordinary transactions, but not for a dump.
	err = s.alter(ctx, db, 10, migrateWait, func(tx *sql.Tx) error {
		did, err = s.partitionDone(ctx, tx)
		return err
	})
	return did, err
}

const tableExistsSQL = `
SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ?`

const storedColumnsSQL = `
-- Lists the columns that a copy must write. A user may have added invisible ones, which * omits, and generated ones.
SELECT column_name FROM information_schema.columns
WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ? AND COALESCE(generation_expression, '') = ''`

// partitionDone does not convert the table in place: EXCHANGE PARTITION misplaces concurrent rows, and PARTITION BY
// blocks settles.
func (s *store) partitionDone(ctx context.Context, tx *sql.Tx) (did bool, err error) {
	done := s.name("{done}")
	before, bare := s.doneSibling("before")
	var left bool
	if _, err := sqlstore.QueryRow(ctx, tx, []any{&left}, tableExistsSQL, s.schema(), bare); err != nil {
		return false, err
	}
	parts, err := s.partitions(ctx, tx, 0)
	if err != nil || len(parts) > 0 && !left {
		return false, err
	}
	if len(parts) == 0 {
		if left {
			return false, fmt.Errorf("table %s is in the way: partitioning needs that name, so move it away", before)
		}
		fresh, _ := s.doneSibling("new")
		days, err := s.days(ctx, tx, 0)
		if err != nil {
			return false, err
		}
		first, err := firstPos(ctx, tx, done)
		if err != nil {
			return false, err
		}
		if err := s.noteMoving(ctx, tx, true); err != nil {
			return false, err
		}
		for _, text := range []string{
			"DROP TABLE IF EXISTS " + fresh, // unused until the rename
			"CREATE TABLE " + fresh + " LIKE " + done,
			strings.Replace(s.PartitionSQL(), "ALTER TABLE "+done, "ALTER TABLE "+fresh, 1),
			"ALTER TABLE " + fresh + " REORGANIZE PARTITION p_rest INTO (" + days + ", PARTITION p_rest VALUES LESS THAN (MAXVALUE))",
			fmt.Sprintf("ALTER TABLE %s AUTO_INCREMENT = %d", fresh, first),
			"RENAME TABLE " + done + " TO " + before + ", " + fresh + " TO " + done,
		} {
			if err := sqlstore.Exec(ctx, tx, text); err != nil {
				if s.noteMoving(ctx, tx, false) == nil { // the tables were not swapped, so subscribers may go on
					_ = sqlstore.Exec(ctx, tx, "COMMIT") // if this fails, they wait for the next call
				}
				return false, err
			}
		}
	}
	columns, err := sqlstore.Query(ctx, tx, sqlstore.One[string], storedColumnsSQL, s.schema(), bare)
	if err != nil {
		return false, err
	}
	for i, name := range columns {
		columns[i] = quote(name)
	}
	var size batchsize.Size
	for {
		var some bool
		if _, err := sqlstore.QueryRow(ctx, tx, []any{&some}, "SELECT COUNT(*) FROM (SELECT 1 FROM "+before+" LIMIT 1) AS c"); err != nil {
			return false, err
		}
		if !some {
			if err := s.noteMoving(ctx, tx, false); err != nil {
				return false, err
			}
			return true, sqlstore.Exec(ctx, tx, "DROP TABLE "+before)
		}
		if err := size.Do(ctx, s, movedRows, func(n int) error { return moveDone(ctx, tx, before, done, strings.Join(columns, ", "), n) }); err != nil {
			return false, err
		}
	}
}

// sparePos is more numbers than settles can take while the tables are swapped.
const sparePos = 1_000_000_000

// firstPos returns the pos at which the partitioned table goes on, since readers of done take pos for the order of
// arrival. An unused table still begins at 1, which shows them that nothing was purged.
func firstPos(ctx context.Context, tx *sql.Tx, done string) (int64, error) {
	var create string
	_, err := sqlstore.QueryRow(ctx, tx, []any{new(string), &create}, "SHOW CREATE TABLE "+done)
	if next := nextSeq(create); next > 1 {
		return next + sparePos, err
	}
	return 1, err
}

// movingKind is the kind and the name of the control entry that exists while rows move into the partitions. Their old
// table would not do as a sign, because a user without privileges on it cannot see it.
const movingKind = frozen.PartitioningKind

// noteMoving stores or deletes that entry. The next DDL commits it.
func (s *store) noteMoving(ctx context.Context, tx *sql.Tx, moving bool) error {
	kind := []byte(movingKind)
	if err := sqlstore.Exec(ctx, tx, s.sql.deleteEntry, kind, kind, 1); err != nil || !moving {
		return err
	}
	return sqlstore.Exec(ctx, tx, s.sql.insertEntry, kind, kind, 1, []byte("{}"))
}

// checkLog refuses a done table whose rows are still moving into its partitions.
func (s *store) checkLog(ctx context.Context, db dialect.DB) error {
	if moving, err := s.Entries(ctx, db, movingKind); err != nil || len(moving) == 0 {
		return err
	}
	return read(ctx, db, func(tx *sql.Tx) error {
		if parts, err := s.partitions(ctx, tx, 0); err != nil || len(parts) == 0 { // the tables were not swapped
			return err
		}
		return fmt.Errorf("%w: some done messages have not reached their partitions yet: wait for the migration with --partition-done, or run it again", errors.ErrUnsupported)
	})
}

// moveDone moves the oldest n rows in a transaction of their own, since DDL has ended tx. Nobody else changes the
// source table.
func moveDone(ctx context.Context, tx *sql.Tx, from, to, columns string, n int) error {
	for _, text := range []string{
		"START TRANSACTION",
		fmt.Sprintf("INSERT INTO %s (%s) SELECT %[2]s FROM %s ORDER BY done_at, pos LIMIT %d", to, columns, from, n),
		fmt.Sprintf("DELETE FROM %s ORDER BY done_at, pos LIMIT %d", from, n),
		"COMMIT",
	} {
		if err := sqlstore.Exec(ctx, tx, text); err != nil {
			// A timeout undoes only its own statement, and the next START TRANSACTION would commit the others.
			if undone := sqlstore.Exec(ctx, tx, "ROLLBACK"); undone != nil {
				return undone
			}
			return err
		}
	}
	return nil
}

// partition is a partition of done. A daily partition ends at the start of the day that is next days from today.
type partition struct {
	name, end string
	old       bool
	next      int
}

// rest reports whether this is the catch-all partition.
func (p partition) rest() bool { return p.end == "MAXVALUE" }

// schema returns the schema as an argument for catalog queries.
func (s *store) schema() sql.Null[string] {
	return sql.Null[string]{V: s.tables.Schema, Valid: s.tables.Schema != ""}
}

const partitionsSQL = `
-- Lists a table's range partitions in order, with their upper bounds. The last may be
-- unbounded.
SELECT partition_name, COALESCE(partition_description, ''),
    CASE WHEN partition_description = 'MAXVALUE' THEN 0
         ELSE CAST(TRIM(BOTH '''' FROM partition_description) AS DATETIME(6)) <= UTC_TIMESTAMP(6) - INTERVAL ? MICROSECOND END,
    CASE WHEN partition_description = 'MAXVALUE' THEN 0
         ELSE DATEDIFF(CAST(TRIM(BOTH '''' FROM partition_description) AS DATETIME(6)), UTC_DATE()) END
FROM information_schema.partitions
WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ? AND partition_method = 'RANGE COLUMNS'
  AND REPLACE(partition_expression, CHAR(96), '') = 'done_at'
ORDER BY partition_ordinal_position`

// partitions returns done's partitions in order. It returns none if done is unpartitioned,
// is partitioned differently, or has no catch-all.
func (s *store) partitions(ctx context.Context, tx *sql.Tx, olderThan time.Duration) ([]partition, error) {
	list, err := sqlstore.Query(ctx, tx, func(p *partition) []any { return []any{&p.name, &p.end, &p.old, &p.next} },
		partitionsSQL, sqlstore.Micros(olderThan), s.schema(), s.bare("{done}"))
	if err != nil || len(list) == 0 || !list[len(list)-1].rest() {
		return nil, err
	}
	return list, nil
}

const dayNamesSQL = `
-- Returns the partition name and upper bound for a day, counted from today.
SELECT DATE_FORMAT(UTC_DATE() + INTERVAL ? DAY, 'p%Y%m%d'), DATE_FORMAT(UTC_DATE() + INTERVAL ? DAY + INTERVAL 1 DAY, '%Y-%m-%d')`

// days returns the definitions of daily partitions for ALTER TABLE, up to daysAhead. from is the first day, relative to
// today. The result may be empty.
func (s *store) days(ctx context.Context, tx *sql.Tx, from int) (string, error) {
	var list []string
	for n := max(from, 0); n <= daysAhead; n++ {
		var name, end string
		if _, err := sqlstore.QueryRow(ctx, tx, []any{&name, &end}, dayNamesSQL, n, n); err != nil {
			return "", err
		}
		list = append(list, "PARTITION "+name+" VALUES LESS THAN ('"+end+"')")
	}
	return strings.Join(list, ", "), nil
}

// KeepPartitions drops old partitions in one statement and creates new ones in another.
// Each waits up to a second for the table's metadata lock and holds it briefly.
//
// It does nothing unless the user has ALTER, CREATE, DROP and INSERT on done.
func (s *store) KeepPartitions(ctx context.Context, db dialect.DB, olderThan time.Duration) (kept dialect.Partitions, err error) {
	var parts []partition
	if err := read(ctx, db, func(tx *sql.Tx) error {
		parts, err = s.partitions(ctx, tx, olderThan)
		return err
	}); err != nil || len(parts) == 0 {
		return kept, err
	}
	kept.Partitioned = true
	if !parts[0].old && newest(parts) > daysAhead {
		return kept, nil
	}
	err = s.alter(ctx, db, 1, time.Second, func(tx *sql.Tx) error {
		// Read the partitions again under the lock.
		parts, err = s.partitions(ctx, tx, olderThan)
		if err != nil || len(parts) == 0 {
			return err
		}
		dropping := s.dropOld(ctx, tx, parts, &kept)
		return errors.Join(dropping, s.makeDays(ctx, tx, parts, &kept))
	})
	kept.Denied = isDenied(err)
	if kept.Denied || errors.Is(err, errMigrating) { // not permitted, or another process is doing it
		return kept, nil
	}
	return kept, err
}

// newest returns where the last daily partition ends, in days from the start of today.
func newest(parts []partition) int {
	if len(parts) < 2 {
		return 0
	}
	return parts[len(parts)-2].next
}

func (s *store) dropOld(ctx context.Context, tx *sql.Tx, parts []partition, kept *dialect.Partitions) error {
	var old []string
	for _, p := range parts {
		if p.old {
			old = append(old, quote(p.name))
		}
	}
	if len(old) == 0 {
		return nil
	}
	if err := sqlstore.Exec(ctx, tx, "ALTER TABLE "+s.name("{done}")+" DROP PARTITION "+strings.Join(old, ", ")); err != nil {
		return fmt.Errorf("drop partitions of done: %w", err)
	}
	kept.Dropped = len(old)
	return nil
}

func (s *store) makeDays(ctx context.Context, tx *sql.Tx, parts []partition, kept *dialect.Partitions) error {
	days, err := s.days(ctx, tx, newest(parts))
	if err != nil || days == "" {
		return err
	}
	rest := quote(parts[len(parts)-1].name)
	var rows int
	if _, err := sqlstore.QueryRow(ctx, tx, []any{&rows}, fmt.Sprintf("SELECT COUNT(*) FROM (SELECT 1 FROM %s PARTITION (%s) LIMIT %d) AS c",
		s.name("{done}"), rest, maxCatchAllRows+1)); err != nil {
		return err
	}
	reorganize := "ALTER TABLE " + s.name("{done}") + " REORGANIZE PARTITION " + rest + " INTO (" + days + ", PARTITION " + rest + " VALUES LESS THAN (MAXVALUE))"
	if rows > maxCatchAllRows {
		return fmt.Errorf("partition %s of done has more than %d rows, and splitting it would block relays: "+
			"stop them, or wait for a quiet hour, and run %s", rest, maxCatchAllRows, reorganize)
	}
	if err := sqlstore.Exec(ctx, tx, reorganize); err != nil {
		return fmt.Errorf("make partitions of done: %w", err)
	}
	kept.Made = strings.Count(days, "PARTITION ")
	return nil
}
