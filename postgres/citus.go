package postgres

import (
	"context"
	"database/sql"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// On Citus, the coordinator takes each statement and sends it to the node that holds the tables. That adds these rules:
//
//   - An UPDATE, a DELETE and a RETURNING clause may call no volatile function.
//   - An INSERT inside WITH must not read another part of that WITH. Citus would send those rows to every worker,
//     and fail if any is down. This file rewrites or splits the statements that do so.
//   - A message is inserted by INSERT ... SELECT, which Citus commits in two phases. After INSERT ... VALUES, the worker
//     would commit first. A crash of the coordinator could then set the sequence back, below a committed seq.
//   - If such an INSERT reads a table and has a subquery, it must read through a materialized WITH. Otherwise Citus 13.2
//     finds no rows, and reports no error.
//   - The second phase can be late; see citus_commits.go.
//
// A statement in a caller's transaction has one form with and without Citus. On plain PostgreSQL without fsync, those
// of an enqueue and of an inbox record take about 5% more server CPU than the simplest forms.

// forCitus adapts a statement to Citus.
var forCitus = strings.NewReplacer(append(
	withoutServer(),                                                         // there are no floors
	"THEN clock_timestamp() END", "THEN (SELECT statement_timestamp()) END", // a CASE may not even call a stable function
	// A relay that waited for the row has an older time than the one that changed it.
	"purge_at > clock_timestamp()", "purge_at > statement_timestamp() + interval '1 minute'",
	"clock_timestamp()", "statement_timestamp()",
	asynchronousSQL, "",
	beginCopySQL, "",
	endCopySQL, "\nRETURNING key_hash",
)...)

// citusStatements holds the SQL that only Citus gets. Each field is named after its constant.
type citusStatements struct {
	citusArchive, citusFence, citusLockDue      string
	citusCopyDue, citusDeleteDue, citusRenumber string
	preparedWriters, lateCommits, onTablesNode  string
	citusReplay                                 sqlstore.Filtered
}

func renderCitus(t dialect.Tables) citusStatements {
	x := func(text string) string { return statement(text, t) }
	return citusStatements{
		citusArchive: x(citusArchiveSQL), citusFence: x(citusFenceSQL), citusLockDue: x(citusLockDueSQL),
		citusCopyDue: x(citusCopyDueSQL), citusDeleteDue: x(citusDeleteDueSQL), citusRenumber: x(citusRenumberSQL),
		preparedWriters: x(preparedWritersSQL), lateCommits: x(lateCommitsSQL), onTablesNode: x(onTablesNodeSQL),
		citusReplay: sqlstore.Split(citusReplaySQL, x),
	}
}

// keepErrorCodeSQL ends an INSERT ... SELECT. Without it, Citus would copy the rows in, and drop the SQLSTATE of an error.
const keepErrorCodeSQL = `
RETURNING 1`

// onTablesNodeSQL ends a SELECT without tables, and makes Citus run it once on the node that holds the outbox.
const onTablesNodeSQL = ` FROM (SELECT count(*) FROM {lane}) AS here`

const citusArchiveSQL = `
-- Runs after the fence. Rows are found by ready's index on id.
WITH gone AS (
    DELETE FROM {ready}
    WHERE id = ANY (ARRAY(SELECT unnest($3::uuid[])))
      AND ((lane, seq, id) IN (SELECT unnest($1::int[]), unnest($2::bigint[]), unnest($3::uuid[]))) IS TRUE
    RETURNING ` + placed + `
)` + keepPublishedSQL + keepErrorCodeSQL

// archiveOnCitus moves the delivered rows of the fenced lanes to done.
func (v *variant) archiveOnCitus(ctx context.Context, tx *sql.Tx, lanes []dialect.Delivered, fenced []int) error {
	lanes = slices.DeleteFunc(slices.Clone(lanes), func(d dialect.Delivered) bool {
		return len(d.Rows) == 0 || !slices.Contains(fenced, d.Lane)
	})
	if len(lanes) == 0 {
		return nil
	}
	return run(ctx, tx, v.extra.citusArchive, rowArgs(lanes)...)
}

const citusFenceSQL = `
SELECT lane FROM {lane} WHERE lane = $1::int AND owner = $2::text AND epoch = $3::bigint FOR UPDATE`

const citusLockDueSQL = `
-- By parked_due_at. Rows that an open transaction has canceled are skipped.
SELECT p.pos FROM {parked} AS p
WHERE p.lane = $1::int AND p.state = 'scheduled' AND p.available_at <= statement_timestamp()
ORDER BY p.available_at, p.pos LIMIT $2::bigint
FOR UPDATE SKIP LOCKED`

const citusCopyDueSQL = `
INSERT INTO {ready} (lane, ` + content + `)
SELECT lane, ` + content + `
FROM {parked} WHERE pos = ANY ($1::bigint[]) ORDER BY available_at, pos
ON CONFLICT (id) DO NOTHING
RETURNING id`

const citusDeleteDueSQL = `
-- $2 holds the ids that were copied. The other messages die, as in surface.
WITH due AS (
    DELETE FROM {parked} WHERE pos = ANY ($1::bigint[]) RETURNING ` + placed + `, pos, available_at
)
INSERT INTO {parked} (lane, seq, ` + content + `, state, reason)
SELECT lane, nextval(pg_get_serial_sequence($3::text, 'seq')::regclass),
    ` + content + `, 'dead', $4::text
FROM due WHERE (id = ANY ($2::text[]::uuid[])) IS NOT TRUE ORDER BY available_at, pos`

// surfaceOnCitus does the work of surfaceSQL.
func (s *store) surfaceOnCitus(ctx context.Context, tx *sql.Tx, v *variant, lease dialect.Lease, limit int) (moved int, held bool, err error) {
	held, err = query1(ctx, tx, []any{new(int)}, v.extra.citusFence, lease.Lane, lease.Owner, lease.Epoch)
	if !held {
		return 0, false, err
	}
	due, err := query(ctx, tx, sqlstore.One[int64], v.extra.citusLockDue, lease.Lane, limit)
	if err != nil || len(due) == 0 {
		return 0, true, err
	}
	copied, err := query(ctx, tx, sqlstore.One[string], v.extra.citusCopyDue, due)
	if err != nil {
		return 0, false, err
	}
	err = run(ctx, tx, v.extra.citusDeleteDue, due, copied, s.name("{ready}"), sqlstore.SurfacedTwice)
	return len(copied), true, err
}

// citusReplaySQL is replaySQL without the cursor, which replayableSQL reads first. The batch may then end
// later than the cursor, but never earlier. The next batch skips what is already replayed.
var citusReplaySQL = replayBatchSQL + insertReplaySQL

// replayOnCitus copies one batch of a replay.
func (s *store) replayOnCitus(ctx context.Context, db dialect.DB, v *variant, f *sqlstore.Where, from dialect.Cursor, limit int) (replayed, error) {
	batch, err := s.replayBatch(ctx, db, s.sql.replayable, f, from, limit)
	if err != nil {
		return batch, err
	}
	err = s.orderedTx(ctx, db, func(tx *sql.Tx) error {
		n, err := exec(ctx, tx, filtered(v.extra.citusReplay, f, 6), replayArgs(f, from, limit)...)
		batch.messages = int(n)
		return err
	})
	if err != nil {
		return replayed{}, err
	}
	return batch, nil
}

const citusRenumberSQL = `
-- Like renumber. Citus cannot alter an identity to allow the update.
WITH moved AS (
    DELETE FROM {ready}` + sinceResetSQL + `
    RETURNING ` + placed + `, ready_at
)
INSERT INTO {ready} (seq, ready_at, lane, ` + content + `)
OVERRIDING SYSTEM VALUE
SELECT seq + $2::bigint, ready_at, lane, ` + content + ` FROM moved`
