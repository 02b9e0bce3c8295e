package tail

import (
	"cmp"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/outbox-suite/outbox/dialect"
)

// Publish creates the tail's publication if it is missing. The publication covers inserts
// into the ready table. From PostgreSQL 15 on it has just one small column, since the log
// only signals when to poll.
//
// The user must own the table and have CREATE on the database. Publish is safe to call at
// every start. [Tail.Check] shows the statement to run by hand.
func Publish(ctx context.Context, db *sql.DB, tables dialect.Tables) error {
	if err := logged(ctx, db, tables); err != nil {
		return err
	}
	there, _, _, err := published(ctx, db, tables)
	if err != nil || there {
		return err
	}
	statement, err := create(ctx, db, tables)
	if err != nil {
		return err
	}
	_, err = db.ExecContext(ctx, statement)
	switch code(err) {
	case "42710", "23505": // duplicate_object, unique_violation: another process was first
		return nil
	case "42501": // insufficient_privilege
		return fmt.Errorf("make the publication: %w: run as the owner of the table: %s", err, statement)
	}
	return err
}

// Check verifies what reading the log requires: wal_level, the publication, the right to
// replicate, and a connection without a pooler. The error lists every problem with its
// remedy. If nothing is missing, it checks for [ErrSynchronous].
func (t *Tail) Check(ctx context.Context) error {
	if err := logged(ctx, t.db, t.tables); err != nil {
		return err
	}
	var problems []error
	var level, effective string
	var standby bool
	if err := t.db.QueryRowContext(ctx, levelSQL).Scan(&level, &effective, &standby); err != nil {
		return fmt.Errorf("check the tail: %w", err)
	}
	if err := decodable(level, effective, standby); err != nil {
		problems = append(problems, err)
	}
	if err := t.published(ctx); errors.Is(err, errUnpublished) {
		problems = append(problems, err)
	} else if err != nil {
		return fmt.Errorf("check the tail: %w", err)
	}
	conn, err := t.connect(ctx)
	if err != nil {
		problems = append(problems, hint(err))
	} else {
		hangUp(ctx, conn)
	}
	if len(problems) > 0 {
		return fmt.Errorf("the log cannot be read: %w", errors.Join(problems...))
	}
	return t.asynchronous(ctx)
}

// logged returns an error if inserts do not reach this server's log under the table's name.
func logged(ctx context.Context, db *sql.DB, tables dialect.Tables) error {
	var citus, managed bool
	err := db.QueryRowContext(ctx, "SELECT to_regclass('pg_catalog.pg_dist_partition') IS NOT NULL").Scan(&citus)
	if err == nil && citus {
		err = db.QueryRowContext(ctx, managedSQL, table(tables)).Scan(&managed)
	}
	if err != nil {
		return fmt.Errorf("check the tail: %w", err)
	}
	if managed {
		return errors.New("the log cannot be read, because Citus keeps the outbox's rows in a shard: run without the tail, and wake relays with --listen or Config.Listen")
	}
	return nil
}

const managedSQL = `SELECT EXISTS (SELECT FROM pg_catalog.pg_dist_partition WHERE logicalrelid = to_regclass($1))`

// levelSQL reads the server's WAL level. effective_wal_level is new in PostgreSQL 19.
const levelSQL = `
SELECT current_setting('wal_level'), coalesce(current_setting('effective_wal_level', true), ''), pg_is_in_recovery()`

// decodable returns nil if a logical slot can be created. From PostgreSQL 19 on, the
// first such slot on a primary raises the effective level from replica to logical.
func decodable(level, effective string, standby bool) error {
	switch {
	case cmp.Or(effective, level) == "logical", effective == "replica" && !standby:
		return nil
	case effective == "replica":
		return errors.New("effective_wal_level is replica on this standby: connect to the primary")
	}
	return fmt.Errorf("wal_level is %s: set it to logical in the server's configuration and restart the server", level)
}

// errUnpublished reports a missing or unsuitable publication.
var errUnpublished = errors.New("nothing is published to read")

// published returns nil if the publication is usable.
func (t *Tail) published(ctx context.Context) error {
	there, inserts, covers, err := published(ctx, t.db, t.tables)
	if err != nil || inserts && covers {
		return err
	}
	statement, err := create(ctx, t.db, t.tables)
	if err != nil {
		return err
	}
	what := "does not exist: run"
	if there {
		what = "leaves out inserts into the outbox: drop it and run"
	}
	return fmt.Errorf("%w: publication %s %s as the owner of the table: %s", errUnpublished, quote(publication(t.tables)), what, statement)
}

// published reports whether the publication exists, covers inserts, and covers the table.
func published(ctx context.Context, db *sql.DB, tables dialect.Tables) (there, inserts, covers bool, err error) {
	err = db.QueryRowContext(ctx, publishedSQL, publication(tables), table(tables)).Scan(&inserts, &covers)
	if errors.Is(err, sql.ErrNoRows) {
		return false, false, false, nil
	}
	return err == nil, inserts, covers, err
}

// publishedSQL reads one publication.
const publishedSQL = `
SELECT p.pubinsert, EXISTS (
    SELECT FROM pg_publication_tables AS t
    JOIN pg_namespace AS n ON n.nspname = t.schemaname
    JOIN pg_class AS c ON c.relnamespace = n.oid AND c.relname = t.tablename
    WHERE t.pubname = p.pubname AND c.oid = to_regclass($2))
FROM pg_publication AS p WHERE p.pubname = $1`

// create returns the CREATE PUBLICATION statement for the server's version.
func create(ctx context.Context, db *sql.DB, tables dialect.Tables) (string, error) {
	var version int
	if err := db.QueryRowContext(ctx, "SELECT current_setting('server_version_num')::int").Scan(&version); err != nil {
		return "", err
	}
	columns := ""
	if version >= 150000 {
		columns = " (lane)"
	}
	return "CREATE PUBLICATION " + quote(publication(tables)) + " FOR TABLE " + table(tables) + columns + " WITH (publish = 'insert')", nil
}

// publication returns the publication's name, which must be unique across schemas.
func publication(tables dialect.Tables) string {
	name := tables.Prefix + "_tail"
	if tables.Schema != "" {
		name = tables.Schema + "." + name
	}
	if len(name) <= longestName {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return "outbox_tail_" + hex.EncodeToString(sum[:16])
}

const longestName = 63

// table returns the qualified, quoted name of the ready table.
func table(tables dialect.Tables) string {
	if tables.Schema == "" {
		return quote(tables.Prefix)
	}
	return quote(tables.Schema) + "." + quote(tables.Prefix)
}

func quote(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }

func literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

// code returns the SQLSTATE of err, or "".
func code(err error) string {
	if pg := new(pgconn.PgError); errors.As(err, &pg) {
		return pg.Code
	}
	return ""
}

// hint adds a remedy to the errors that have one.
func hint(err error) error {
	remedy := ""
	switch code(err) {
	case "42501", "28000": // insufficient_privilege, or no match in pg_hba.conf
		remedy = "give the user the right to replicate: ALTER ROLE ... REPLICATION, or your hosting provider's equivalent"
	case "08P01": // protocol_violation: PgBouncer refuses the startup parameter
		remedy = "a pooler between here and the server does not forward replication: connect to the server itself"
	case "55000": // object_not_in_prerequisite_state
		remedy = "the server needs wal_level = logical (or replica, from PostgreSQL 19 on), and must not be a standby before PostgreSQL 16"
	case "53400": // configuration_limit_exceeded
		remedy = "raise max_replication_slots: each relay that reads the log takes one"
	case "53300": // too_many_connections
		remedy = "raise max_wal_senders, or the CONNECTION LIMIT that the error names: each relay that reads the log takes one"
	default:
		return err
	}
	return fmt.Errorf("%w: %s", err, remedy)
}
