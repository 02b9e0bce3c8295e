package postgres

import (
	"context"
	"database/sql"
)

// Only a transaction that has written to ready can commit a row below a floor, and the server's locks show which have.
// An insert locks the table and gets a transaction id before it takes a seq. It keeps both locks until its row is
// visible or rolled back, also through savepoints and PREPARE TRANSACTION. A transaction that inserts later gets a later seq.

// locksTellSQL reports whether this role can find the writers among the locks. An older server may give a transaction
// another virtual id when it is prepared, and show some locks under each.
const locksTellSQL = `
SELECT has_table_privilege('pg_catalog.pg_locks', 'SELECT') AND has_function_privilege('pg_catalog.pg_lock_status()', 'EXECUTE')
    AND (current_setting('server_version_num')::int >= 150000 OR current_setting('max_prepared_transactions') = '0')`

var oldestWriterSQL = `
-- The id of the oldest transaction that has written to ready. Every role sees all locks.
WITH locks AS MATERIALIZED (
    SELECT virtualtransaction, transactionid, database, relation, mode FROM pg_catalog.pg_locks
    WHERE granted AND mode IN ('ExclusiveLock', 'RowExclusiveLock')
)
SELECT (
    SELECT transactionid::text::bigint FROM locks
    WHERE transactionid IS NOT NULL AND virtualtransaction = ANY (ARRAY(
        SELECT virtualtransaction FROM locks
        WHERE relation = (SELECT pg_typeof(NULL::{ready})::text::regclass)
          AND database = (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database())))
    ORDER BY age(locks.transactionid) DESC LIMIT 1), ` + serverSQL + fromCounterSQL

// oldestWriter is the oldest open transaction that has written to ready.
type oldestWriter struct {
	id     sql.Null[int64] // in 32 bits; not valid if there is no writer
	server int64           // 0 if the locks do not tell
}

func (s *store) oldestWriter(ctx context.Context, on querier) (w oldestWriter, err error) {
	var tell bool
	if _, err := query1(ctx, on, []any{&tell}, locksTellSQL); err != nil || !tell {
		return w, err
	}
	_, err = query1(ctx, on, []any{&w.id, &w.server}, s.sql.oldestWriter)
	return w, err
}

// number extends the id to 64 bits, given a later number. Without a writer it returns that number.
func (w oldestWriter) number(later int64) int64 {
	if !w.id.Valid {
		return later
	}
	return later - (later-w.id.V)&(1<<32-1)
}

// longOpenSQL is the time before which a transaction must have begun to deserve a warning.
const longOpenSQL = `statement_timestamp() - interval '10 seconds'`

const seesTransactionsSQL = `
SELECT has_table_privilege('pg_catalog.pg_stat_activity', 'SELECT') AND has_table_privilege('pg_catalog.pg_prepared_xacts', 'SELECT')
    AND has_function_privilege('pg_catalog.pg_stat_get_activity(int)', 'EXECUTE') AND has_function_privilege('pg_catalog.pg_prepared_xact()', 'EXECUTE')
    AND has_table_privilege($1::text, 'SELECT')`

const oldTransactionsSQL = `
-- Lists the writing transactions that have long been open, oldest first. The start of another role's
-- transaction is hidden. It is old if its id precedes that of an old row of done, by the primary key.
SELECT t.id::text::bigint, t.name, t.remedy
FROM (
    SELECT backend_xid, xact_start, format('the transaction of process %s (user %s, application "%s")', pid, usename, application_name),
        format('SELECT pg_terminate_backend(%s)', pid)
    FROM pg_catalog.pg_stat_activity WHERE backend_xid IS NOT NULL
    UNION ALL
    SELECT transaction, prepared, format('a prepared transaction of user %s', owner), format('ROLLBACK PREPARED %L', gid)
    FROM pg_catalog.pg_prepared_xacts
) AS t (id, began, name, remedy)
WHERE coalesce(t.began < ` + longOpenSQL + `, age(t.id) > (
    SELECT age(d.xmin) FROM {done} AS d, ` + thousandSQL + `
    -- The ids of much older rows may have wrapped around.
    WHERE d.done_at BETWEEN statement_timestamp() - interval '1 hour' AND ` + longOpenSQL + `
    ORDER BY d.done_at DESC LIMIT 1))
ORDER BY age(t.id) DESC`

// oldWriter warns of the transaction that holds the floors back, if it has long been open.
func (in *inspector) oldWriter(ctx context.Context, on querier) error {
	if !in.variant.hasFloors() {
		return nil
	}
	var sees bool
	if _, err := query1(ctx, on, []any{&sees}, seesTransactionsSQL, in.store.name("{done}")); err != nil || !sees {
		return err
	}
	type transaction struct {
		id           int64
		name, remedy string
	}
	old, err := query(ctx, on, func(t *transaction) []any { return []any{&t.id, &t.name, &t.remedy} }, in.store.sql.oldTransactions)
	if err != nil || len(old) == 0 {
		return err
	}
	writer, err := in.store.oldestWriter(ctx, on)
	if err != nil {
		return err
	}
	for _, t := range old {
		if t.id == writer.id.V || writer.server == 0 {
			in.Warnf("%s has been open for over 10 seconds and may yet commit messages, so relays slow down with each message "+
				"that they publish: let it end, or undo it with %s", t.name, t.remedy)
			break
		}
	}
	return nil
}
