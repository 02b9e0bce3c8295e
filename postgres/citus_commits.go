package postgres

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
	"github.com/outbox-suite/outbox/internal/helpers/backoff"
)

// Citus reports a commit as done even if its second phase fails. The worker then keeps a prepared transaction, whose
// messages stay invisible until Citus recovers it. The producer's next message must not overtake them.
//
// So a read first notes the highest visible seq, and then the prepared transactions that have written to ready. It
// waits for those to end, and returns no row above that seq. A transaction that committed before a returned message was
// enqueued was either noted or already visible.

const preparedWritersSQL = `
-- Runs on the node that holds the tables. It reads one entry of ready's primary key per lane, and returns no row
-- if all are empty. The server lists the locks after it has taken the snapshot. Those of a prepared
-- transaction have no process. Citus cannot join the catalog's views to a shard, so this calls their functions.
SELECT newest.seq, coalesce(CASE WHEN EXISTS (SELECT FROM pg_prepared_xact() AS x WHERE starts_with(x.gid, 'citus_')) THEN (
    SELECT string_agg(w.ids, ' ') FROM (
        SELECT string_agg(k.transactionid::text, ' ') AS ids FROM pg_lock_status() AS k WHERE k.pid IS NULL
        GROUP BY k.virtualtransaction HAVING bool_or(k.relation = newest.shard AND k.mode = 'RowExclusiveLock')) AS w) END, '')
FROM (
    SELECT r.seq, r.shard FROM unnest($1::int[]) AS l (lane), LATERAL (
        SELECT r.seq, r.tableoid AS shard FROM {ready} AS r, ` + thousandSQL + `
        WHERE r.lane = l.lane ORDER BY r.lane DESC, r.seq DESC LIMIT 1) AS r
    ORDER BY r.seq DESC LIMIT 1) AS newest`

// secondPhaseWait is how long a read waits for a second phase before it fails with errSecondPhase.
const secondPhaseWait = 2 * time.Second

const secondPhaseRemedy = "wait for citus.recover_2pc_interval, or run SELECT recover_prepared_transactions() on the coordinator"

var errSecondPhase = errors.New("a commit to the outbox has not finished on its Citus worker, and later messages must not overtake it: " + secondPhaseRemedy)

// inCommitOrder calls read for the ready rows of the lanes. On Citus, it leaves out those that could overtake a commit.
func (s *store) inCommitOrder(ctx context.Context, db dialect.DB, lanes []int, read func(*statements) ([]dialect.Row, error)) ([]dialect.Row, error) {
	v, err := s.variant(ctx, db)
	if err != nil {
		return nil, err
	}
	if !v.citus {
		return read(v.sql)
	}
	newest, err := v.awaitSecondPhases(ctx, s.on(db), lanes)
	if err != nil || newest == 0 {
		return nil, err
	}
	rows, err := read(v.sql)
	return slices.DeleteFunc(rows, func(r dialect.Row) bool { return r.Seq > newest }), err
}

// awaitSecondPhases returns the highest seq that is safe to read in the lanes, or 0 if they are empty.
func (v *variant) awaitSecondPhases(ctx context.Context, on querier, lanes []int) (int64, error) {
	newest, awaited, err := v.preparedWriters(ctx, on, lanes)
	if err != nil {
		return 0, err
	}
	for wait := time.Millisecond; len(awaited) > 0; wait *= 2 {
		if wait > secondPhaseWait {
			return 0, errSecondPhase
		}
		if !backoff.Sleep(ctx, wait) {
			return 0, ctx.Err()
		}
		seq, writers, err := v.preparedWriters(ctx, on, lanes)
		if err != nil || seq == 0 {
			return 0, err
		}
		awaited = slices.DeleteFunc(awaited, func(id string) bool { return !slices.Contains(writers, id) })
	}
	return newest, nil
}

func (v *variant) preparedWriters(ctx context.Context, on querier, lanes []int) (newest int64, ids []string, err error) {
	var list string
	_, err = query1(ctx, on, []any{&newest, &list}, v.extra.preparedWriters, laneArray(lanes))
	return newest, strings.Fields(list), err
}

const shardsSQL = `
SELECT pg_catalog.shard_name(logicalrelid, shardid) FROM pg_catalog.pg_dist_shard
WHERE logicalrelid IN (SELECT to_regclass(name) FROM unnest($1::text[]) AS name)`

const lateCommitsSQL = `
-- Counts the prepared transactions of Citus that are older than $2, and have locked one of the shards in $1 for more than reading.
SELECT (
    SELECT count(*) FROM pg_prepared_xact() AS x
    WHERE starts_with(x.gid, 'citus_') AND x.prepared < statement_timestamp() - $2::bigint * interval '1 microsecond'
      AND EXISTS (
        SELECT FROM pg_lock_status() AS k WHERE k.pid IS NULL GROUP BY k.virtualtransaction
        HAVING bool_or(k.transactionid = x.transaction)
           AND bool_or(k.mode <> 'AccessShareLock' AND k.relation IN (SELECT to_regclass(name)::oid FROM unnest($1::text[]) AS name))))` + onTablesNodeSQL

// lateCommits warns of second phases that take longer than a read waits. No count or list shows what they wrote.
func (in *inspector) lateCommits(ctx context.Context, on querier) error {
	shards, err := query(ctx, on, sqlstore.One[string], shardsSQL, in.store.names(tablesOf(in.Version)))
	if err != nil {
		return err
	}
	var late int
	_, err = query1(ctx, on, []any{&late}, in.variant.extra.lateCommits, shards, sqlstore.Micros(secondPhaseWait))
	if isDenied(err) {
		return nil // the server hides its locks from this role, and a producer can do without them
	}
	if late > 0 {
		in.Warnf("the outbox's Citus worker has unfinished commits (%d), so their changes are invisible and later messages may wait: %s", late, secondPhaseRemedy)
	}
	return err
}
