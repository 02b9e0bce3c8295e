package sqlite_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestMigrateRaisesCounter(t *testing.T) {
	t.Run("parked", func(t *testing.T) {
		e := fresh(t, 1)
		e.insert(e.messages("k", "k", "k")...)
		lease := e.claim(0)
		e.settle(lease, dialect.Settlement{Failed: []dialect.Failure{retry(e.at(1)[0])}, Hold: e.at(2, 3)})
		e.findings(e.inspect().Problems)
		e.exec(`DELETE FROM sqlite_sequence`)
		e.insert(e.message("k"))
		e.findings(e.inspect().Problems, "is at 1, behind the number 3")

		e.must2(e.store.Migrate(e.ctx, e.db))
		e.insert(e.message("k"))
		e.settle(lease, dialect.Settlement{Hold: storetest.RefsOf(e.ready(0))})
		e.equal(payloads(e.dueRows(0)), []string{"k/1", "k/2", "k/3", "k/4", "k/5"}, "order")
		e.findings(e.inspect().Problems)
	})
	t.Run("done", func(t *testing.T) {
		e := fresh(t, 1)
		e.insert(e.messages("k", "k")...)
		e.settle(e.claim(0), dialect.Settlement{Archive: true, Published: e.at(1, 2)})
		e.exec(`DELETE FROM sqlite_sequence`)
		e.insert(e.message("k"))
		e.findings(e.inspect().Problems)
		e.findings(e.inspect().Warnings, "is at 1, behind the number 2")
		e.must2(e.store.Migrate(e.ctx, e.db))
		e.insert(e.message("k"))
		e.equal(seqs(e.ready(0)), []int64{1, 3}, "numbers")
	})
}
