package integration_test

import (
	"context"
	"database/sql"
	"slices"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

// batch is 200 messages of lane 1 that were read. Seq gap, in their middle, is free.
type batch struct {
	*fixture
	lease dialect.Lease
	rows  []dialect.Ref
	gap   int64
	db    *sql.DB
}

func (f *fixture) batch() batch {
	f.Helper()
	f.Clear()
	f.Fill(1, 100)
	f.Insert(storetest.Message("gap", ""))
	f.Fill(1, 100)
	f.Fill(2, 100)
	b := batch{fixture: f, lease: f.Claim(1, "me"), gap: f.Seq("gap"), db: f.single()}
	f.Exec(`DELETE FROM {ready} WHERE topic = 'gap'`)
	f.Exec(`UPDATE {ready} SET ready_at = ready_at - INTERVAL 1 MINUTE`)
	f.Exec(`ANALYZE TABLE {ready}`)
	rows, err := f.Store.Ready(f.Context(), f.DB, 1, 0, dialect.Limit{Rows: 1000})
	f.OK(err)
	for i := range rows {
		b.rows = append(b.rows, rows[i].Ref())
	}
	return b
}

// fillGap needs a new id each time: inserting one that was just deleted locks its neighbor in the index.
const fillGap = `INSERT INTO {ready} (lane, seq, id, topic, type) VALUES (1, ?, UNHEX(LEFT(SHA2(UUID(), 256), 32)), 'late', 'y')`

func (b batch) archive(ctx context.Context) error {
	_, err := b.Store.Settle(ctx, b.db, b.lease, time.Hour, dialect.Settlement{Archive: true, Published: b.rows})
	return err
}

// settle archives the batch. It fails if that waits for a lock.
func (b batch) settle() (transactions int64) {
	b.Helper()
	return b.transactionsOf(b.db, func() { b.OK(b.archive(b.Context())) })
}

// left checks the committed rows of lane 1, and that only the batch's other rows are done.
func (b batch) left(topics string, done int) {
	b.Helper()
	b.Is("ready", b.List(`SELECT topic FROM {ready} WHERE lane = 1 ORDER BY seq`), topics)
	b.Is("ready in another lane", b.Count(`SELECT COUNT(*) FROM {ready} WHERE lane = 2`), 100)
	b.Is("done", b.List(`SELECT COUNT(*), COUNT(DISTINCT id), SUM(topic = 'late') FROM {done}`), []int{done, done, 0})
}

func TestSettleRange(t *testing.T) {
	tests := map[string]func(b batch){
		"Whole": func(b batch) {
			slices.Reverse(b.rows)
			b.Is("transactions", b.settle(), 1)
			b.left("[]", 200)
			b.Is("archived in order", b.List(`SELECT seq FROM {done} ORDER BY pos`), b.List(`SELECT seq FROM {done} ORDER BY seq`))
			b.settle() // as after an unknown outcome
			b.left("[]", 200)
		},
		"OpenProducerAfter": func(b batch) {
			tx := b.Begin()
			b.OK(b.Store.Insert(b.Context(), tx, []dialect.Message{storetest.Message("late", "")}))
			b.Is("transactions", b.settle(), 1)
			b.OK(tx.Commit())
			b.left("[late]", 200)
		},
		"OpenProducerInside": func(b batch) {
			tx := b.Begin()
			_, err := tx.ExecContext(b.Context(), b.SQL(fillGap), b.gap)
			b.OK(err)
			b.Is("transactions", b.settle(), 2)
			b.OK(tx.Commit())
			b.left("[late]", 200)
		},
		// A range would fail at the producer's row, and cost a transaction.
		"NewRowsAreNoRange": func(b batch) {
			b.Exec(`UPDATE {ready} SET ready_at = UTC_TIMESTAMP(6) + INTERVAL 1 HOUR`)
			b.Bind()
			_, err := b.Store.Ready(b.Context(), b.DB, 1, 0, dialect.Limit{Rows: 1000})
			b.OK(err)
			_, err = b.Begin().ExecContext(b.Context(), b.SQL(fillGap), b.gap)
			b.OK(err)
			b.Is("transactions", b.settle(), 1)
			b.left("[]", 200)
		},
		"LateCommit": func(b batch) {
			b.Exec(fillGap, b.gap)
			b.settle()
			b.left("[late]", 200)
		},
		"OtherMessage": func(b batch) {
			b.Exec(`UPDATE {ready} SET id = 'abcdefghijklmnop', topic = 'late' WHERE seq = ?`, b.rows[50].Place)
			b.settle()
			b.left("[late]", 199)
		},
		"LastIsGone": func(b batch) {
			b.Exec(`DELETE FROM {ready} WHERE seq = ?`, b.rows[199].Place)
			b.Exec(fillGap, b.gap)
			b.settle()
			b.left("[late]", 199)
		},
		// A trigger stops the settle between its lock and its delete.
		"InsertAfterLock": func(b batch) {
			b.Exec(`CREATE TRIGGER {schema}.pause BEFORE INSERT ON {done} FOR EACH ROW SET @n = (SELECT version FROM {meta} WHERE one = 1 FOR UPDATE)`)
			defer b.Exec(`DROP TRIGGER {schema}.pause`)
			gate := b.Begin()
			_, err := gate.ExecContext(b.Context(), b.SQL(`SELECT version FROM {meta} FOR UPDATE`))
			b.OK(err)
			done := make(chan error, 1)
			go func() { done <- b.archive(b.Context()) }()
			b.blocked(1)
			b.Exec(fillGap, b.gap)
			b.OK(gate.Rollback())
			b.OK(<-done)
			b.left("[late]", 200)
		},
		// With such statistics MySQL would scan the table, and wait for the producer.
		"EmptyByStatistics": func(b batch) {
			b.Exec("UPDATE mysql.innodb_table_stats SET n_rows = 0, clustered_index_size = 1 WHERE database_name = ? AND table_name = 'outbox'", b.Tables.Schema)
			b.Exec(`FLUSH TABLES {ready}`)
			open := storetest.Message("open", "")
			open.Lane = 0
			tx := b.Begin()
			b.OK(b.Store.Insert(b.Context(), tx, []dialect.Message{open}))
			b.settle()
			b.OK(tx.Rollback())
			b.left("[]", 200)
		},
	}
	onEach(t, func(t *testing.T, f *fixture) {
		for name, test := range tests {
			t.Run(name, func(t *testing.T) { test(f.in(t).batch()) })
		}
	})
}
