package sqlite_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func BenchmarkRevise(b *testing.B) {
	storetest.BenchmarkRevise(b, func(b *testing.B) *storetest.Fixture {
		b.Helper()
		f := newFixture(b)
		f.DB = f.Plain
		return f
	})
}

// TestReviseUnread checks that a transaction that cannot read still assigns revisions. Its refusals do not include the
// key's last revision.
func TestReviseUnread(t *testing.T) {
	e := fresh(t, 4)
	reviser := e.store.(dialect.Reviser)
	tx, err := e.db.BeginTx(e.ctx, nil)
	e.must(err)
	m := e.message("key")
	run := dialect.Run{Key: m.Key.V, KeyHash: m.KeyHash.V, First: 2, Messages: []int{0}}
	refusal, err := reviser.Revise(e.ctx, writer{tx}, []dialect.Message{m}, []dialect.Run{run})
	e.must(err)
	e.equal(*refusal, dialect.Refusal{}, "refusal")
	run.First = 1
	refusal, err = reviser.Revise(e.ctx, writer{tx}, []dialect.Message{m}, []dialect.Run{run})
	e.must(err)
	e.equal(refusal == nil, true, "the next is accepted")
	if _, err := reviser.Advance(e.ctx, writer{tx}, "me", dialect.Revision{Key: "key", KeyHash: 1, Number: 3}); err == nil {
		t.Error("Advance succeeded in a transaction that cannot read, want an error")
	}
	e.must(tx.Commit())
	e.equal(e.one(`SELECT count(*), max(revision) FROM {ready}`), "1 1", "messages")
}

// writer is a transaction that cannot read.
type writer struct{ dialect.Tx }
