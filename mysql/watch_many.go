package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore"
)

// By default MySQL keeps 250 tables open for a session, and opening another takes milliseconds. So a watch over many
// outboxes asks InnoDB for each table's last commit time, which opens no table. It then reads only the outboxes that
// changed. InnoDB may forget these times, so the watch also rereads every outbox periodically.

const (
	manyOutboxes = 64
	// readAtOnce is the number of outboxes in one read.
	readAtOnce = 10
	// A read finds messages that are due within readAhead seconds. An unchanged outbox is read again after rereadAfter
	// seconds. These rereads are limited to one statement per rereadPace seconds.
	readAhead, rereadAfter, rereadPace = 600, 300, 2
)

// commitTimesSQL returns the tables' last commit times. It is a format that takes the placeholders for the lists of
// schemas and tables.
const commitTimesSQL = `
SELECT /*+ MAX_EXECUTION_TIME(2000) */ table_schema, table_name, COALESCE(UNIX_TIMESTAMP(update_time), 0), UNIX_TIMESTAMP()
FROM information_schema.tables WHERE table_schema IN (?%s) AND table_name IN (?%s)`

// readOneSQL takes an outbox's index, its lanes and readAhead. It returns whether the outbox
// has work, and whether it soon will.
const readOneSQL = `%d, COALESCE((SELECT 1 FROM {ready} LIMIT 1), p.due <= UTC_TIMESTAMP(6), 0), p.due IS NOT NULL FROM (
    SELECT MIN(available_at) AS due FROM {parked} FORCE INDEX ({name:parked_due_at})
    WHERE lane IN (%s) AND state IN ('retry', 'scheduled') AND available_at <= UTC_TIMESTAMP(6) + INTERVAL %d SECOND) AS p`

// reading is the last read of an outbox.
type reading struct {
	at    int64 // by the server's clock, in seconds
	again bool  // the outbox had work, or a message that is due soon
}

func (w *watch) Look(ctx context.Context, outboxes []dialect.Tables) (work []int, err error) {
	if w.readings == nil {
		if !w.hasCommitTimes || len(outboxes) <= manyOutboxes {
			return w.Looks.Look(ctx, outboxes)
		}
		w.readings = make(map[dialect.Tables]reading)
	}
	commits, now, err := w.commitTimes(ctx, outboxes)
	if err != nil {
		return nil, err
	}
	type result struct {
		i          int
		work, soon bool
	}
	for part := range slices.Chunk(w.choose(outboxes, commits, now), readAtOnce) {
		var rows []string
		for _, i := range part {
			w.readings[outboxes[i]] = reading{now, true} // in case the read fails
			rows = append(rows, expand(fmt.Sprintf(readOneSQL, i, sqlstore.LaneList(outboxes[i].Lanes), readAhead), outboxes[i]))
		}
		results, err := sqlstore.Query(ctx, w.Session, func(r *result) []any { return []any{&r.i, &r.work, &r.soon} }, limitedUnion(rows))
		if err != nil {
			return nil, err
		}
		for _, r := range results {
			w.readings[outboxes[r.i]] = reading{now, r.work || r.soon}
			if r.work {
				work = append(work, r.i)
			}
		}
	}
	return work, nil
}

// commitTimes returns the last commit by schema and table, 0 if unknown, and the server's time.
func (w *watch) commitTimes(ctx context.Context, outboxes []dialect.Tables) (commits map[[2]string]int64, now int64, err error) {
	var schemas, tables []any
	for _, t := range outboxes {
		schemas = append(schemas, t.Schema)
		if !slices.Contains(tables, any(t.Prefix)) {
			tables = append(tables, t.Prefix, t.Prefix+"_parked")
		}
	}
	type row struct {
		table [2]string
		at    int64
	}
	rows, err := sqlstore.Query(ctx, w.Session, func(r *row) []any { return []any{&r.table[0], &r.table[1], &r.at, &now} },
		fmt.Sprintf(commitTimesSQL, strings.Repeat(", ?", len(schemas)-1), strings.Repeat(", ?", len(tables)-1)), append(schemas, tables...)...)
	commits = make(map[[2]string]int64, len(rows))
	for _, r := range rows {
		commits[r.table] = r.at
	}
	return commits, now, err
}

// choose returns the indexes of the outboxes to read.
func (w *watch) choose(outboxes []dialect.Tables, commits map[[2]string]int64, now int64) (chosen []int) {
	var overdue, old []int
	for i, t := range outboxes {
		ready, found := commits[[2]string{t.Schema, t.Prefix}]
		parked, foundParked := commits[[2]string{t.Schema, t.Prefix + "_parked"}]
		switch last := w.readings[t]; {
		// The times are whole seconds, and a commit may be stamped before it is visible.
		case !found || !foundParked || last.again || max(ready, parked) >= max(last.at-2, 1):
			chosen = append(chosen, i)
		case now-last.at >= readAhead-30 || now < last.at:
			overdue = append(overdue, i)
		case now-last.at >= rereadAfter:
			old = append(old, i)
		}
	}
	if len(old) > 0 && now/rereadPace != w.reread {
		w.reread, overdue = now/rereadPace, append(overdue, old...)
	}
	return append(chosen, overdue[:min(len(overdue), readAtOnce)]...)
}
