package postgres

import (
	"context"
	"database/sql"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// A session keeps a plan until the table is analyzed again. While a table is empty, a full scan looks
// free, and any index looks as good as the right one. Session settings cannot correct that, because they would reach the
// application through a shared pool or a pooler. So frequent statements leave the planner no choice:
//
//   - A query joins thousandSQL, and asks for an order that only one index has. To find one
//     row, it has BETWEEN in place of the last =, or the planner would drop the order.
//   - An UPDATE or DELETE has no order. It offers the condition of one index, and hides the others
//     behind IS TRUE. It runs after noScanSQL or, where that is not possible or needs more round trips, has costlySQL.
//   - ON CONFLICT always uses its index, so it can replace an UPDATE of a locked row.
//
// An operator's statements can afford a transaction with settings. A page runs in orderedTx. A statement
// with ids offers no other condition to an index; see [filtered].

// thousandSQL yields one row, but the planner estimates a thousand. Joined with a table, it
// makes a sort look expensive, so ORDER BY uses an index even if the table is empty.
const thousandSQL = `generate_subscripts('{1}'::int[], 1)`

// belowJITSQL ends the FROM clause of a query that returns one row. The planner then expects to stop after one of a
// billion rows, and divides their cost by that. Without it or a small known LIMIT, the estimates of thousandSQL make the
// server compile the query, which takes far longer than running it. Turning JIT off would need a transaction.
const belowJITSQL = `,
    ` + thousandSQL + ` AS t1, ` + thousandSQL + ` AS t2, ` + thousandSQL + ` AS t3
LIMIT 1`

// noScanSQL rules out table scans until the transaction ends. A scan that remains, as in a trigger, would look
// expensive enough for JIT.
const noScanSQL = `SELECT set_config('enable_seqscan', 'off', true), set_config('jit', 'off', true)`

// costlySQL makes the server plan each call for the table's present size. It follows "$n IS NOT NULL OR", so it never
// runs. Only a plan that is made without the arguments includes its cost, and the server then rejects that plan.
// The cost is half the threshold of JIT.
const costlySQL = `(SELECT count(*) FROM generate_series(1, 4000000)) = 0`

// replanSettleSQL continues settledSQL.
const replanSettleSQL = ` AND ($4::bigint IS NOT NULL OR ` + costlySQL + `)`

// byIndex runs a statement that ends in settledSQL, and returns its lanes. Only pgx can send noScanSQL in the same round trip.
func byIndex(ctx context.Context, db querier, text string, args ...any) (list []int, err error) {
	if pool, ok := db.(*sql.DB); ok && isPgx(pool) {
		var batch pgx.Batch
		batch.Queue(toPrimary(noScanSQL))
		batch.Queue(toPrimary(text), portable(args)...).Query(func(rows pgx.Rows) (err error) {
			list, err = pgx.CollectRows(rows, pgx.RowTo[int])
			return err
		})
		err = withConn(ctx, pool, func(conn *pgx.Conn) error { return conn.SendBatch(ctx, &batch).Close() })
		// Repeating a settlement is harmless, and database/sql replaces a dead connection.
		if !errors.Is(err, errFallback) && !pgconn.SafeToRetry(err) {
			return list, ended(ctx, hint(err))
		}
	}
	return query(ctx, db, sqlstore.One[int], text+replanSettleSQL, args...)
}
