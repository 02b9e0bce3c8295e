package integration_test

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/conformance/containers"
	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/level"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/mysql"
)

// batch is 200 messages that were read from lane 1. gap is an unused seq in their middle.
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
	b := batch{fixture: f, lease: f.Claim(1, "me"), gap: f.Seq("gap"), db: f.Single()}
	f.Exec(`DELETE FROM {ready} WHERE topic = 'gap'`)
	f.Exec(`UPDATE {ready} SET ready_at = ready_at - INTERVAL 1 MINUTE`)
	f.Exec(`ANALYZE TABLE {ready}`)
	b.rows = storetest.RefsOf(f.Ready(1, 0, dialect.Limit{Rows: 1000}))
	return b
}

// fillGap inserts a row at a given seq. It needs a new id each time, because inserting a just-deleted id locks the
// neighboring index entry.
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

// left checks the topics that remain in lane 1 and the number of done rows. The late row must not be done.
func (b batch) left(topics string, done int) {
	b.Helper()
	b.Is("ready", b.List(`SELECT topic FROM {ready} WHERE lane = 1 ORDER BY seq`), topics)
	b.Is("ready in another lane", b.Count(`SELECT COUNT(*) FROM {ready} WHERE lane = 2`), 100)
	b.Is("done", b.List(`SELECT COUNT(*), COUNT(DISTINCT id), SUM(topic = 'late') FROM {done}`), []int{done, done, 0})
}

func TestSettleRange(t *testing.T) {
	level.Gate(t, "tests settles")
	tests := map[string]func(b batch){
		"Whole": func(b batch) {
			slices.Reverse(b.rows)
			b.Is("transactions", b.settle(), 1)
			b.left("[]", 200)
			b.Is("archived in order", b.List(`SELECT seq FROM {done} ORDER BY pos`), b.List(`SELECT seq FROM {done} ORDER BY seq`))
			b.settle() // repeat the settle, as after an unknown outcome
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
			tx := b.Lock(fillGap, b.gap)
			b.Is("transactions", b.settle(), 2)
			b.OK(tx.Commit())
			b.left("[late]", 200)
		},
		// An attempt to settle these rows as a range would fail at the producer's row, and waste a transaction.
		"NewRowsAreNoRange": func(b batch) {
			b.Exec(`UPDATE {ready} SET ready_at = UTC_TIMESTAMP(6) + INTERVAL 1 HOUR`)
			b.Bind()
			b.Ready(1, 0, dialect.Limit{Rows: 1000})
			b.Lock(fillGap, b.gap)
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
			gate := b.Lock(`SELECT version FROM {meta} FOR UPDATE`)
			done := storetest.Go(func() error { return b.archive(b.Context()) })
			b.blocked(1)
			b.Exec(fillGap, b.gap)
			b.OK(gate.Rollback())
			b.OK(<-done)
			b.left("[late]", 200)
		},
		// With statistics of an empty table, MySQL would scan the table and wait for the producer.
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

// TestSettleRefused adds user constraints that each refuse one message.
func TestSettleRefused(t *testing.T) {
	level.Gate(t, "tests settles")
	onEach(t, func(t *testing.T, f *fixture) {
		f.Is("warnings", f.Inspect().Warnings, "[]")
		f.Insert(storetest.Message("referenced", ""), storetest.Message("checked", ""), storetest.Message("unique", ""))
		f.Exec(`CREATE TABLE {schema}.order_event (id BINARY(16), CONSTRAINT to_outbox FOREIGN KEY (id) REFERENCES {ready} (id))`)
		f.Exec(`INSERT INTO {schema}.order_event SELECT id FROM {ready} WHERE topic = 'referenced'`)
		f.Exec(`ALTER TABLE {done} ADD CHECK (topic <> 'checked'), ADD UNIQUE (topic)`)
		in := f.Inspect()
		f.Is("problems", in.Problems, "[]")
		f.Says(in.Warnings, "to_outbox", "order_event", "drop the foreign key")

		lease := f.Claim(1, "me")
		f.Settle(lease, dialect.Settlement{Archive: true, Published: f.Refs("unique")})
		f.Insert(storetest.Message("unique", ""))
		for _, topic := range f.ReadyTopics() {
			_, err := f.Store.Settle(t.Context(), f.DB, lease, time.Hour, dialect.Settlement{Archive: true, Published: f.Refs(topic)})
			if class := mysql.New().Classify(err); !errors.Is(err, dialect.ErrConstraint) || class != dialect.Other {
				t.Errorf("%s: got %v of class %v, want ErrConstraint of class Other", topic, err, class)
			}
		}
		f.Is("ready", f.ReadyTopics(), "[referenced checked unique]")
	})
}

func TestOnlyTheIDIsDuplicate(t *testing.T) {
	level.Gate(t, "tests settles")
	onEachServer(t, func(t *testing.T, server *containers.Server) {
		for _, prefix := range []string{"outbox", "Почта"} {
			f := unmigrated(t, with(server.DSN, "character_set_results", "latin1"))
			f.Tables.Prefix = prefix
			f.Bind()
			f.Migrate()
			for table, delay := range map[string]time.Duration{"{ready}": 0, "{parked}": time.Hour} {
				m := storetest.Message("t", "")
				m.Delay, m.Payload = delay, []byte("private")
				f.Insert(m)
				f.Is("the same id", mysql.New().Classify(f.TryInsert(m)), dialect.Duplicate)
				f.Exec(`ALTER TABLE ` + table + ` ADD UNIQUE KEY mine (payload(20))`)
				m.ID[0]++
				err := f.TryInsert(m)
				f.Is("another key", mysql.New().Classify(err), dialect.Other)
				f.Says(err, "mine")
				f.Is("shows the payload", strings.Contains(err.Error(), "private"), false)
			}
		}
	})
}
