package sqlite_test

import (
	"testing"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestMigrateRaisesCounter(t *testing.T) {
	t.Run("parked", func(t *testing.T) {
		f := fresh(t, 1)
		f.Insert(f.messages("k", "k", "k")...)
		lease := f.Claim(0, owner)
		f.Settle(lease, dialect.Settlement{Failed: []dialect.Failure{retry(at(1)[0])}, Hold: at(2, 3)})
		f.findings(f.inspect().Problems)
		f.Exec(`DELETE FROM sqlite_sequence`)
		f.Insert(f.message("k"))
		f.findings(f.inspect().Problems, "is at 1, behind the number 3")

		f.Migrate()
		f.Insert(f.message("k"))
		f.Settle(lease, dialect.Settlement{Hold: storetest.RefsOf(f.ready(0))})
		f.Is("order", payloads(f.dueRows(0)), []string{"k/1", "k/2", "k/3", "k/4", "k/5"})
		f.findings(f.inspect().Problems)
	})
	t.Run("done", func(t *testing.T) {
		f := fresh(t, 1)
		f.Insert(f.messages("k", "k")...)
		f.Settle(f.Claim(0, owner), dialect.Settlement{Archive: true, Published: at(1, 2)})
		f.Exec(`DELETE FROM sqlite_sequence`)
		f.Insert(f.message("k"))
		f.findings(f.inspect().Problems)
		f.findings(f.inspect().Warnings, "is at 1, behind the number 2")
		f.Migrate()
		f.Insert(f.message("k"))
		f.Is("numbers", f.List(`SELECT seq FROM {ready} ORDER BY seq`), "[1 3]")
	})
}
