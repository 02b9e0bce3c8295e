package sqlite_test

import (
	"bytes"
	"context"
	"database/sql"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
	"github.com/outbox-suite/outbox/sqlite"
)

// samples returns messages that vary in every field.
func samples(f *fixture) []dialect.Message {
	all := f.messages("a", "", "b", "a\tb\n|", "\x1f\x1e,", "ключ 🔑 e\u0301 \uffff", "broken \xff\xc3 text", "a", "", "c")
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
	f := fresh(t, 1)
	want := samples(f)
	f.Insert(want...)
	f.Exec(`UPDATE {ready} SET ready_at = ready_at - 60000000 * seq`)
	lease := f.Claim(0, owner)
	for _, limit := range []dialect.Limit{{Rows: 100}, {Rows: 3}, {Rows: 100, Bytes: 1}, {Rows: 100, Bytes: 1030}} {
		compare(f, 0, limit, true)
		compare(f, 4, limit, true)
		compare(f, 99, limit, true)
	}
	rows := f.ready(0)
	for i := range want {
		f.same(rows[i].Message, want[i])
	}
	f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{retry(at(1)[0])}})
	compare(f, 0, dialect.Limit{Rows: 100}, true)
	if rows := f.ready(0); !rows[6].Blocked || rows[6].Payload != nil {
		t.Errorf("got %+v, want a blocked row without payload", rows[6])
	}
}

// same fails the test unless got and want are deeply equal. Nil and empty payloads differ.
func (f *fixture) same(got, want any) {
	f.Helper()
	if !reflect.DeepEqual(got, want) {
		f.Errorf("got %#v, want %#v", got, want)
	}
}

// compare checks that a read by columns returns the same rows as the usual read. If packs is true, the usual read
// must take the packed form; otherwise it must not.
func compare(f *fixture, after int64, limit dialect.Limit, packs bool) {
	f.Helper()
	aged := f.Stopwatch()
	byColumns, err := sqlite.ReadByColumns(f.Context(), f.Store, f.DB, 0, after, limit)
	f.OK(err)
	rows, ok, err := sqlite.ReadPacked(f.Context(), f.Store, f.DB, 0, after, limit)
	f.OK(err)
	f.Is("packed", ok, packs)
	if !packs {
		f.Is("rows that are not packed", len(rows), 0)
		rows, err = f.Store.Ready(f.Context(), f.DB, 0, after, limit)
		f.OK(err)
	}
	f.Is("rows", len(rows), len(byColumns))
	for i := range rows {
		aged("age in the later read", rows[i].Age, byColumns[i].Age)
		rows[i].Age = byColumns[i].Age
		f.same(rows[i], byColumns[i])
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
			f := fresh(t, 1)
			f.Insert(samples(f)...)
			f.Exec(change)
			compare(f, 0, dialect.Limit{Rows: 100}, false)
		})
	}
	t.Run("UTF-16", func(t *testing.T) {
		f := unmigrated(t, 1)
		f.Exec(`PRAGMA encoding = 'UTF-16'`)
		f.DB.SetMaxOpenConns(1)
		f.Migrate()
		f.Is("encoding", f.one(`PRAGMA encoding`), "UTF-16le")
		want := f.messages("a", "", "ключ 🔑")
		f.Insert(want...)
		compare(f, 0, dialect.Limit{Rows: 100}, false)
		for i, row := range f.ready(0) {
			f.same(row.Message, want[i])
		}
	})
}

// TestUnpackableIsRemembered checks that sixteen reads skip packing after one could not be
// packed.
func TestUnpackableIsRemembered(t *testing.T) {
	f := fresh(t, 1)
	large := samples(f)[:2]
	large[1].Payload = make([]byte, 4096)
	f.Insert(large...)
	for left := int64(16); left >= 0; left-- {
		f.Is("messages", len(f.ready(0)), 2)
		f.Is("reads left that skip packing", sqlite.Unpackable(f.Store), left)
	}
	f.Exec(`UPDATE {ready} SET payload = x'' WHERE octet_length(payload) = 4096`)
	f.Is("messages", len(f.ready(0)), 2)
	f.Is("reads are packed again", sqlite.Unpackable(f.Store) < 0, true)
}

// TestReadyIgnoresReadUncommitted reads beside an open transaction in the same cache. The read
// may wait or fail.
func TestReadyIgnoresReadUncommitted(t *testing.T) {
	f := fresh(t, 1)
	dsn := f.DSN + "?cache=shared&_pragma=read_uncommitted(1)"
	reader := open(t, dsn)
	reader.SetMaxOpenConns(1)
	f.OK(reader.PingContext(f.Context()))
	tx, err := open(t, dsn).BeginTx(f.Context(), nil)
	f.OK(err)
	f.OK(f.Store.Insert(f.Context(), tx, f.messages("a")))
	// The delay gives a dirty read time to happen.
	time.AfterFunc(100*time.Millisecond, func() { _ = tx.Rollback() })
	rows, err := f.Store.Ready(f.Context(), reader, 0, 0, dialect.Limit{Rows: 9})
	if sqlite.New().Classify(err) != dialect.Conflict {
		f.OK(err)
	}
	f.Is("uncommitted rows", len(rows), 0)
	var dirty bool
	f.OK(reader.QueryRowContext(f.Context(), "PRAGMA read_uncommitted").Scan(&dirty))
	f.Is("the session's setting", dirty, true)
}

// Due spends its bytes on one key after another.
func TestDueSpendsBytes(t *testing.T) {
	f := fresh(t, storetest.Lanes)
	a, b := storetest.Key(0), storetest.Key(1)
	f.InsertRun(a, 5)
	f.InsertRun(b, 3)
	f.InsertRun("", 1)
	lease := f.Claim(1, owner)
	for _, head := range []string{a + ".1", ".1", b + ".1"} {
		f.Park(lease, false, head)
	}
	f.Settle(lease, dialect.Settlement{Hold: storetest.RefsOf(f.ready(1))})
	f.Is("due", f.Due(dialect.Limit{Rows: 100, Bytes: 6 * 9}), []string{a + ".1", a + ".2", a + ".3", a + ".4", a + ".5", ".1"})
}

// TestDueSeesOneState checks that Due reads heads and held rows from one snapshot.
func TestDueSeesOneState(t *testing.T) {
	f := fresh(t, 1)
	f.Insert(f.messages("a", "a", "a")...)
	lease := f.Claim(0, owner)
	f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{retry(at(1)[0])}, Hold: at(2, 3)})
	between := &hook{DB: f.DB, after: func() {
		f.must2(f.Store.Discard(f.Context(), f.DB, dialect.Filter{IDs: [][16]byte{at(1)[0].ID}}, 1))
	}}
	rows, err := f.Store.Due(f.Context(), between, 0, dialect.Limit{Rows: 10})
	f.OK(err)
	f.Is("one state", payloads(rows), []string{"a/1", "a/2", "a/3"})
	f.Is("the next", payloads(f.dueRows(0)), []string{"a/2", "a/3"})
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
