package sqlite_test

import (
	"testing"
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/testing/storetest"
)

func TestMigrateRestoresEmptiedTables(t *testing.T) {
	for version := 1; version <= 4; version++ {
		e := atVersion(t, 3, version)
		stale := e.claim(0)
		e.exec(`DELETE FROM {lane}; DELETE FROM {meta}`)
		e.insert(e.message("after the cleaner"))
		e.findings(e.inspect().Problems, "is empty", "wait forever: run `outbox migrate`")

		_, err := bind(t, dialect.Tables{Prefix: odd, Lanes: 2}).Migrate(e.ctx, e.db)
		e.equal(err, &dialect.LanesError{Schema: 3, Set: 2}, "Migrate with other lanes")

		e.must2(e.store.Migrate(e.ctx, e.db))
		e.findings(e.inspect().Problems)
		e.equal(e.one(`SELECT version, step, lanes, (SELECT count(*) FROM {ready}) FROM {meta}`), "3 7 3 1", "meta and messages")
		e.claim(0)
		ok, err := e.store.Extend(e.ctx, e.db, stale, time.Minute)
		e.must(err)
		e.equal(ok, false, "extended a lease from before the repair")
	}
}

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
