package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// Partitions are a choice, not a step of the schema, because only the purge must know about them. A default partition
// keeps archiving from failing when a day has no partition.

var _ dialect.Partitioner = (*store)(nil)

// daysAhead is how many days beyond today have a partition.
const daysAhead = 3

// PartitionSQL returns a script that must run in one transaction.
func (s *store) PartitionSQL() string {
	text := sqlstore.Script(files, "schema/partition_done.sql")
	// Replace all names in one pass, because a name may look like a placeholder.
	schema := sqlstore.SchemaPlaceholder(s.tables)
	return s.name(strings.NewReplacer("{before}", schema+"{name:done_before}", "{rest}", schema+"{name:done_rest}").Replace(text)) +
		makePrivate(s.name("{done}"), s.partition("rest"))
}

// partition returns the qualified name of a partition of done.
func (s *store) partition(suffix string) string {
	return sqlstore.Object(s.tables, quote, "done_"+suffix)
}

const doneSQL = `
-- Whether done is partitioned, and this user's rights to it.
SELECT c.relkind = 'p', pg_has_role(c.relowner, 'USAGE'), pg_get_userbyid(c.relowner), pg_get_userbyid(c.relowner) = current_user
FROM pg_catalog.pg_class AS c WHERE c.oid = to_regclass($1::text)`

const doneAheadSQL = `
-- The latest time in done, if it is after today (UTC). Such a row makes attaching fail.
SELECT done_at::text FROM {done}
WHERE done_at >= (date_trunc('day', statement_timestamp() AT TIME ZONE 'UTC') + interval '1 day') AT TIME ZONE 'UTC'
ORDER BY done_at DESC LIMIT 1`

const grantsSQL = `
-- The privileges on a table and its columns, as statements.
SELECT format('GRANT %s%s ON %s TO %s%s', a.privilege_type, a.of, $1::text,
    CASE WHEN a.grantee = 0 THEN 'PUBLIC' ELSE quote_ident(pg_get_userbyid(a.grantee)) END,
    CASE WHEN a.is_grantable THEN ' WITH GRANT OPTION' ELSE '' END)
FROM (
    SELECT x.privilege_type, '' AS of, x.grantee, x.is_grantable
    FROM pg_catalog.pg_class AS c, aclexplode(c.relacl) AS x
    WHERE c.oid = to_regclass($1::text) AND x.grantee <> c.relowner
    UNION ALL
    SELECT x.privilege_type, format(' (%I)', t.attname), x.grantee, x.is_grantable
    FROM pg_catalog.pg_attribute AS t, aclexplode(t.attacl) AS x
    WHERE t.attrelid = to_regclass($1::text) AND NOT t.attisdropped) AS a`

// PartitionDone runs the script in a transaction, keeping the table's owner and privileges.
// It waits up to ten seconds for other users of done.
func (s *store) PartitionDone(ctx context.Context, db dialect.DB) (bool, error) {
	return s.migrating(ctx, db, func(tx *sql.Tx) (bool, error) {
		if err := s.confine(ctx, tx); err != nil {
			return false, err
		}
		var done table
		found, err := query1(ctx, tx, done.columns(), s.sql.done, s.name("{done}"))
		switch {
		case err != nil:
			return false, err
		case !found:
			return false, fmt.Errorf("table %s is missing: migrate first", s.name("{done}"))
		case done.partitioned:
			return false, nil
		}
		managed, err := s.managedByCitus(ctx, tx, "{done}")
		if err != nil {
			return false, err
		}
		if managed {
			return false, fmt.Errorf("%w: on Citus, each day's partition would need DDL on every node: keep one table, which relays purge by row", errors.ErrUnsupported)
		}
		ahead, err := query(ctx, tx, sqlstore.One[string], s.sql.doneAhead)
		if err != nil {
			return false, err
		}
		if len(ahead) > 0 {
			return false, fmt.Errorf("table %s has messages that were settled after today (UTC), by a clock that was ahead, the last at %s: run it again on that day, or delete them first",
				s.name("{done}"), ahead[0])
		}
		grants, err := query(ctx, tx, sqlstore.One[string], s.sql.grants, s.name("{done}"))
		if err != nil {
			return false, err
		}
		if !done.mine {
			owner := " OWNER TO " + quote(done.owner)
			grants = append(grants, "ALTER TABLE "+s.name("{done}")+owner, "ALTER TABLE "+s.partition("rest")+owner)
		}
		indexed, err := s.hasPosIndex(ctx, tx)
		if err != nil {
			return false, err
		}
		texts := []string{bounded(10*time.Second, 0), s.PartitionSQL()}
		if indexed {
			texts = append(texts, s.sql.indexPos)
		}
		// Without arguments, pgx sends all statements of a text at once.
		for _, text := range append(texts, grants...) {
			if _, err := exec(ctx, tx, text); err != nil {
				return false, err
			}
		}
		return true, nil
	})
}

// table describes the done table.
type table struct {
	partitioned bool
	allowed     bool   // this user may create and drop partitions
	owner       string // of the table
	mine        bool   // this user is the owner
}

func (t *table) columns() []any { return []any{&t.partitioned, &t.allowed, &t.owner, &t.mine} }

// partitionWait is the lock timeout of a partition change. It also bounds the wait of relays queued behind the change.
// partitionWork is the timeout of the change itself, which scans up to a day's rows in the default partition.
const (
	partitionWait = 500 * time.Millisecond
	partitionWork = 3 * time.Second
)

// bounded sets a transaction's timeouts and time format. It turns JIT off, because the planner expects
// missingDaysSQL to search done for a thousand days.
func bounded(lock, work time.Duration) string {
	return fmt.Sprintf("SET LOCAL lock_timeout = %d; SET LOCAL statement_timeout = %d; SET LOCAL TimeZone = 'UTC'; SET LOCAL DateStyle = 'ISO, YMD'; SET LOCAL jit = off; %s",
		lock.Milliseconds(), work.Milliseconds(), idleTimeoutSQL)
}

// partitionsOf lists the partitions of $1 and their bounds. The default partition has no
// bounds. The session must read and write times in the same format.
const partitionsOf = `(
    SELECT format('%I.%I', n.nspname, c.relname) AS name,
        CASE WHEN b.text LIKE 'FOR VALUES FROM (MINVALUE)%' THEN '-infinity'
             ELSE substring(b.text FROM 'FROM \(.([^)]+).\)')::timestamptz END AS lower,
        CASE WHEN b.text LIKE '%TO (MAXVALUE)' THEN 'infinity'
             ELSE substring(b.text FROM 'TO \(.([^)]+).\)')::timestamptz END AS upper
    FROM pg_catalog.pg_inherits AS i
    JOIN pg_catalog.pg_class AS c ON c.oid = i.inhrelid
    JOIN pg_catalog.pg_namespace AS n ON n.oid = c.relnamespace
    CROSS JOIN LATERAL (SELECT pg_get_expr(c.relpartbound, c.oid) AS text) AS b
    WHERE i.inhparent = to_regclass($1::text))`

const oldPartitionsSQL = `
-- The partitions whose whole range is old enough.
SELECT p.name FROM ` + partitionsOf + ` AS p
WHERE p.upper <= statement_timestamp() - $2::bigint * interval '1 microsecond'
ORDER BY p.upper`

const missingDaysSQL = `
-- The days from today on that have no partition. Skips days that already have rows in the
-- default partition.
SELECT to_char(d, 'YYYYMMDD'), d::text, (d + interval '1 day')::text
FROM generate_series(date_trunc('day', statement_timestamp()),
    date_trunc('day', statement_timestamp()) + $2::int * interval '1 day', interval '1 day') AS d
WHERE NOT EXISTS (SELECT FROM ` + partitionsOf + ` AS p WHERE p.lower < d + interval '1 day' AND p.upper > d)
  AND NOT EXISTS (SELECT FROM {done} AS r WHERE r.done_at >= d.d AND r.done_at < d.d + interval '1 day')
ORDER BY d`

// KeepPartitions creates partitions in one transaction and drops each old one in its own.
// It creates a table and then attaches it, which does not block writes to other partitions.
// A drop briefly locks all of done, because DETACH CONCURRENTLY does not work with a
// default partition.
//
// It does nothing unless the user owns the table or is a member of the owning role. A table that Citus manages
// counts as unpartitioned.
func (s *store) KeepPartitions(ctx context.Context, db dialect.DB, olderThan time.Duration) (kept dialect.Partitions, err error) {
	if managed, err := s.managedByCitus(ctx, s.on(db), "{done}"); err != nil || managed {
		return kept, err
	}
	var done table
	if _, err := query1(ctx, s.on(db), done.columns(), s.sql.done, s.name("{done}")); err != nil {
		return kept, err
	}
	kept.Partitioned, kept.Denied = done.partitioned, done.partitioned && !done.allowed
	if !done.partitioned || kept.Denied {
		return kept, nil
	}
	var old []string
	made := 0
	_, err = partitionTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		if err := s.confine(ctx, tx); err != nil {
			return false, err
		}
		old, err = query(ctx, tx, sqlstore.One[string], s.sql.oldPartitions, s.name("{done}"), sqlstore.Micros(olderThan))
		if err != nil {
			return false, err
		}
		type day struct{ name, from, to string }
		days, err := query(ctx, tx, func(d *day) []any { return []any{&d.name, &d.from, &d.to} }, s.sql.missingDays, s.name("{done}"), daysAhead)
		if err != nil {
			return false, err
		}
		for _, d := range days {
			if err := s.makePartition(ctx, tx, done, s.partition(d.name), d.from, d.to); err != nil {
				return false, fmt.Errorf("make partition %s: %w", s.partition(d.name), err)
			}
		}
		made = len(days)
		return true, nil
	})
	if err == nil {
		kept.Made = made
	}
	for _, name := range old {
		dropped, dropping := partitionTx(ctx, db, func(tx *sql.Tx) (bool, error) {
			_, err := exec(ctx, tx, "DROP TABLE IF EXISTS "+name)
			return err == nil, err
		})
		if dropping != nil {
			return kept, errors.Join(err, fmt.Errorf("drop partition %s: %w", name, dropping))
		}
		if dropped {
			kept.Dropped++
		}
	}
	return kept, err
}

const tryMigrateLockSQL = `
-- The same lock, unless somebody has it.
SELECT pg_try_advisory_xact_lock(7238421590116455)`

// partitionTx is like inTx, with the timeouts for a partition change. It does nothing while another change runs in this
// database. The other change may be doing the same work; if not, a later call does it.
func partitionTx(ctx context.Context, db dialect.DB, do func(tx *sql.Tx) (bool, error)) (bool, error) {
	return inTx(ctx, db, func(tx *sql.Tx) (bool, error) {
		if _, err := exec(ctx, tx, bounded(partitionWait, partitionWork)); err != nil {
			return false, err
		}
		var alone bool
		if _, err := query1(ctx, tx, []any{&alone}, tryMigrateLockSQL); err != nil || !alone {
			return false, err
		}
		return do(tx)
	})
}

// makePartition creates the partition for [from, to), both formatted by the server. It
// blocks writes to the default partition meanwhile.
func (s *store) makePartition(ctx context.Context, tx *sql.Tx, done table, name, from, to string) error {
	texts := []string{
		"CREATE TABLE " + name + " (LIKE " + s.name("{done}") + " INCLUDING ALL EXCLUDING IDENTITY)",
		makePrivate(name),
		"ALTER TABLE " + s.name("{done}") + " ATTACH PARTITION " + name + " FOR VALUES FROM ('" + from + "') TO ('" + to + "')",
	}
	if !done.mine {
		texts = append(texts, "ALTER TABLE "+name+" OWNER TO "+quote(done.owner))
	}
	for _, text := range texts {
		if _, err := exec(ctx, tx, text); err != nil {
			return err
		}
	}
	return nil
}
