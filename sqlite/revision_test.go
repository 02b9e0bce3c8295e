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
	f := fresh(t, 4)
	reviser := f.Store.(dialect.Reviser)
	tx, err := f.DB.BeginTx(f.Context(), nil)
	f.OK(err)
	m := f.message("key")
	run := dialect.Run{Key: m.Key.V, KeyHash: m.KeyHash.V, First: 2, Messages: []int{0}}
	refusal, err := reviser.Revise(f.Context(), writer{tx}, []dialect.Message{m}, []dialect.Run{run})
	f.OK(err)
	f.Is("refusal", *refusal, dialect.Refusal{})
	run.First = 1
	refusal, err = reviser.Revise(f.Context(), writer{tx}, []dialect.Message{m}, []dialect.Run{run})
	f.OK(err)
	f.Is("the next is accepted", refusal == nil, true)
	if _, err := reviser.Advance(f.Context(), writer{tx}, "me", dialect.Revision{Key: "key", KeyHash: 1, Number: 3}); err == nil {
		t.Error("Advance succeeded in a transaction that cannot read, want an error")
	}
	f.OK(tx.Commit())
	f.Is("messages", f.one(`SELECT count(*), max(revision) FROM {ready}`), "1 1")
}

// writer is a transaction that cannot read.
type writer struct{ dialect.Tx }
