package sqlite_test

import (
	"bytes"
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

// samples returns messages that vary in every field.
func samples(e *env) []dialect.Message {
	all := e.messages("a", "", "b", "a\tb\n|", "\x1f\x1e,", "ключ 🔑 e\u0301 \uffff", "broken \xff\xc3 text", "a", "", "c")
	all[0].Payload = nil
	all[1].Payload = []byte{}
	all[2].Payload = []byte("\x00\x00")
	all[3].Topic, all[3].Type, all[3].ContentType, all[3].Headers = "Ä\xff", "\xf0\x9f", "", `{"x":"\u0000"}`
	all[4].Payload = bytes.Repeat([]byte{0, 0xff}, 512)
	all[5].Revision, all[5].Replay = 1<<62, 7
	all[6].Topic, all[6].Headers = "other", ""
	all[8].Key, all[8].KeyHash = sql.Null[string]{Valid: true}, sql.Null[int64]{V: dialect.KeyHash(""), Valid: true}
	for i := range all {
		all[i].Lane = 0
	}
	return all
}

// TestReadPacked checks that a packed read equals a read by columns, byte for byte.
func TestReadPacked(t *testing.T) {
	e := fresh(t, 1)
	want := samples(e)
	e.insert(want...)
	e.exec(`UPDATE {ready} SET ready_at = ready_at - 60000000 * seq`)
	lease := e.claim(0)
	for _, limit := range []dialect.Limit{{Rows: 100}, {Rows: 3}, {Rows: 100, Bytes: 1}, {Rows: 100, Bytes: 1030}} {
		compare(e, 0, limit, true)
		compare(e, 4, limit, true)
		compare(e, 99, limit, true)
	}
	rows := e.ready(0)
	for i := range want {
		e.equal(rows[i].Message, want[i], "message")
	}
	e.settle(lease, dialect.Settlement{Failed: []dialect.Failure{retry(e.at(1)[0])}})
	compare(e, 0, dialect.Limit{Rows: 100}, true)
	if rows := e.ready(0); !rows[6].Blocked || rows[6].Payload != nil {
		t.Errorf("got %+v, want a blocked row without payload", rows[6])
	}
}

// compare checks that a read by columns returns the same rows as the usual read. If packs is true, the usual read
// must take the packed form; otherwise it must not.
func compare(e *env, after int64, limit dialect.Limit, packs bool) {
	e.Helper()
	began := e.now()
	byColumns, err := sqlite.ReadByColumns(e.ctx, e.store, e.db, 0, after, limit)
	e.must(err)
	rows, ok, err := sqlite.ReadPacked(e.ctx, e.store, e.db, 0, after, limit)
	e.must(err)
	e.equal(ok, packs, "packed")
	if !packs {
		e.equal(len(rows), 0, "rows that are not packed")
		rows, err = e.store.Ready(e.ctx, e.db, 0, after, limit)
		e.must(err)
	}
	e.equal(len(rows), len(byColumns), "rows")
	for i := range rows {
		e.aged(rows[i].Age, byColumns[i].Age, began, "age in the later read")
		rows[i].Age = byColumns[i].Age
		e.equal(rows[i], byColumns[i], "row")
		e.equal(rows[i].Payload == nil, byColumns[i].Payload == nil, "payload is NULL")
	}
}

// TestReadUnpacked checks that one unpackable message makes the whole read use columns.
func TestReadUnpacked(t *testing.T) {
	for name, change := range map[string]string{
		"U+0000 in a key":       `UPDATE {ready} SET key = 'a' || char(0) || 'b' WHERE seq = 3`,
		"U+0000 in a topic":     `UPDATE {ready} SET topic = char(0) WHERE seq = 1`,
		"U+0000 in the headers": `UPDATE {ready} SET headers = '{}' || char(0) WHERE seq = 10`,
		"a large payload":       `UPDATE {ready} SET payload = randomblob(100000) WHERE seq = 10`,
		"large headers":         `UPDATE {ready} SET headers = '{"a":"` + strings.Repeat("b", 3000) + `"}' WHERE seq = 1`,
		"both large":            `UPDATE {ready} SET headers = '` + strings.Repeat("b", 1500) + `', payload = randomblob(1500) WHERE seq = 2`,
		// The extra NULs make up for the large message's missing fields.
		"large, and U+0000": `UPDATE {ready} SET payload = iif(seq = 2, randomblob(100000), payload),
			key = iif(seq = 1, replace(hex(zeroblob(6)), '0', char(0)), key)`,
	} {
		t.Run(name, func(t *testing.T) {
			e := fresh(t, 1)
			e.insert(samples(e)...)
			e.exec(change)
			compare(e, 0, dialect.Limit{Rows: 100}, false)
		})
	}
	t.Run("UTF-16", func(t *testing.T) {
		e := unmigrated(t, 1)
		e.exec(`PRAGMA encoding = 'UTF-16'`)
		e.db.SetMaxOpenConns(1)
		e.must2(e.store.Migrate(e.ctx, e.db))
		e.equal(e.one(`PRAGMA encoding`), "UTF-16le", "encoding")
		want := e.messages("a", "", "ключ 🔑")
		e.insert(want...)
		compare(e, 0, dialect.Limit{Rows: 100}, false)
		for i, row := range e.ready(0) {
			e.equal(row.Message, want[i], "message")
		}
	})
}

// TestUnpackableIsRemembered checks that sixteen reads skip packing after one could not be
// packed.
func TestUnpackableIsRemembered(t *testing.T) {
	e := fresh(t, 1)
	large := samples(e)[:2]
	large[1].Payload = make([]byte, 4096)
	e.insert(large...)
	for left := int64(16); left >= 0; left-- {
		e.equal(len(e.ready(0)), 2, "messages")
		e.equal(sqlite.Unpackable(e.store), left, "reads left that skip packing")
	}
	e.exec(`UPDATE {ready} SET payload = x'' WHERE octet_length(payload) = 4096`)
	e.equal(len(e.ready(0)), 2, "messages")
	e.equal(sqlite.Unpackable(e.store) < 0, true, "reads are packed again")
}

// TestReadyIgnoresReadUncommitted reads beside an open transaction in the same cache. The read
// may wait or fail.
func TestReadyIgnoresReadUncommitted(t *testing.T) {
	e := fresh(t, 1)
	dsn := e.path + "?cache=shared&_pragma=read_uncommitted(1)"
	reader := open(t, dsn)
	reader.SetMaxOpenConns(1)
	e.must(reader.PingContext(e.ctx))
	tx, err := open(t, dsn).BeginTx(e.ctx, nil)
	e.must(err)
	e.must(e.store.Insert(e.ctx, tx, e.messages("a")))
	// The delay gives a dirty read time to happen.
	time.AfterFunc(100*time.Millisecond, func() { _ = tx.Rollback() })
	rows, err := e.store.Ready(e.ctx, reader, 0, 0, dialect.Limit{Rows: 9})
	if sqlite.New().Classify(err) != dialect.Conflict {
		e.must(err)
	}
	e.equal(len(rows), 0, "uncommitted rows")
	var dirty bool
	e.must(reader.QueryRowContext(e.ctx, "PRAGMA read_uncommitted").Scan(&dirty))
	e.equal(dirty, true, "the session's setting")
}

func TestReadyAfterTheLastRow(t *testing.T) {
	e := fresh(t, 1)
	e.insert(e.message("k"))
	e.equal(len(e.fixture().Ready(0, 1, dialect.Limit{Rows: 2})), 0, "rows")
}

func TestDue(t *testing.T) {
	e := fresh(t, 1)
	// Keys a, b and c each get a head and 5 held rows. One more row has no key. Key c is due first.
	for range 6 {
		e.insert(e.messages("a", "b", "c")...)
	}
	e.insert(e.message(""))
	lease := e.claim(0)
	rows := e.ready(0)
	e.settle(lease, dialect.Settlement{Hold: storetest.RefsOf(rows[3:18]), Failed: []dialect.Failure{
		{Ref: e.at(1)[0], Blocking: true, Delay: 3 * time.Hour},
		{Ref: e.at(2)[0], Blocking: true, Delay: 2 * time.Hour},
		{Ref: e.at(3)[0], Blocking: true, Delay: time.Hour},
		{Ref: e.at(19)[0], Delay: 90 * time.Minute},
	}})
	e.equal(len(e.dueRows(0)), 0, "none is due")
	e.exec(`UPDATE {parked} SET available_at = available_at - 9000000000 WHERE state = 'retry'`) // 2.5 hours
	due := func(limit dialect.Limit) string {
		t.Helper()
		rows, err := e.store.Due(e.ctx, e.db, 0, limit)
		e.must(err)
		return strings.Join(payloads(rows), " ")
	}
	all := "c/3 c/6 c/9 c/12 c/15 c/18 /19 b/2 b/5 b/8 b/11 b/14 b/17"
	e.equal(due(dialect.Limit{Rows: 100}), all, "all")
	e.equal(due(dialect.Limit{Rows: 1}), "c/3", "the first head")
	e.equal(due(dialect.Limit{Rows: 2}), "c/3 /19", "two heads")
	e.equal(due(dialect.Limit{Rows: 3}), "c/3 /19 b/2", "the heads")
	e.equal(due(dialect.Limit{Rows: 4}), "c/3 c/6 /19 b/2", "one held row")
	e.equal(due(dialect.Limit{Rows: 5}), "c/3 c/6 /19 b/2 b/5", "evenly")
	e.equal(due(dialect.Limit{Rows: 8}), "c/3 c/6 c/9 /19 b/2 b/5 b/8 b/11", "the remainder goes to the next key")
	e.equal(due(dialect.Limit{Rows: 100, Bytes: 1}), "c/3", "at least one")
	e.equal(due(dialect.Limit{Rows: 100, Bytes: 80}), "c/3 c/6 c/9 c/12 c/15 /19 b/2", "bytes")
	e.equal(due(dialect.Limit{Rows: 13}), all, "an exact limit")
	e.equal(due(dialect.Limit{Rows: 100, Bytes: 1 << 40}), all, "a large byte limit")
}

// TestDueSeesOneState checks that Due reads heads and held rows from one snapshot.
func TestDueSeesOneState(t *testing.T) {
	e := fresh(t, 1)
	e.insert(e.messages("a", "a", "a")...)
	lease := e.claim(0)
	e.settle(lease, dialect.Settlement{Failed: []dialect.Failure{retry(e.at(1)[0])}, Hold: e.at(2, 3)})
	between := &hook{DB: e.db, after: func() {
		e.must2(e.store.Discard(e.ctx, e.db, dialect.Filter{IDs: [][16]byte{e.dueRows(0)[0].ID}}, 1))
	}}
	rows, err := e.store.Due(e.ctx, between, 0, dialect.Limit{Rows: 10})
	e.must(err)
	e.equal(payloads(rows), []string{"a/1", "a/2", "a/3"}, "one state")
	e.equal(payloads(e.dueRows(0)), []string{"a/2", "a/3"}, "the next")
}

// hook is a pool with two callbacks. It calls h.before ahead of each write, and h.after once a transaction has its
// snapshot.
type hook struct {
	dialect.DB
	before, after func()
}

func (h *hook) BeginTx(ctx context.Context, opts *sql.TxOptions) (*sql.Tx, error) {
	if h.before != nil {
		h.before()
	}
	tx, err := h.DB.BeginTx(ctx, opts)
	if err != nil || h.after == nil {
		return tx, err
	}
	if _, err := read(ctx, txDB{tx}, `SELECT count(*) FROM sqlite_schema`); err != nil { // the snapshot
		return nil, err
	}
	h.after()
	return tx, nil
}

func (h *hook) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	if h.before != nil {
		h.before()
	}
	return h.DB.ExecContext(ctx, query, args...)
}
