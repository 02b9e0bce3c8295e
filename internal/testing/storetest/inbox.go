package storetest

import (
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/outbox-suite/outbox/dialect"
)

func testRecord(f *Fixture) { f.CheckRecord("m", "M", "m ", "\u00e9", "e\u0301") }

// CheckRecord records ids for three consumers in an empty inbox, and purges the records of one.
func (f *Fixture) CheckRecord(ids ...string) {
	ctx := f.Context()
	// try records an id between two other writes. A duplicate must not undo the first or prevent the second.
	try := func(consumer, id string, end func(*sql.Tx) error) (bool, error) {
		tx, err := f.DB.BeginTx(ctx, nil)
		if err != nil {
			return false, err
		}
		defer tx.Rollback()
		effect := func() error { return f.Store.Insert(ctx, tx, []dialect.Message{in(1, "effect")}) }
		if id != "raced" { // in a race, Record must be the one to wait
			f.OK(effect())
		}
		fresh, err := f.Store.Record(ctx, tx, consumer, id)
		return fresh, errors.Join(err, effect(), end(tx))
	}
	must := func(ok bool, err error) bool {
		f.Helper()
		f.OK(err)
		return ok
	}
	record := func(consumer, id string) bool { return must(try(consumer, id, (*sql.Tx).Commit)) }
	for _, id := range ids {
		recorded := func() bool { return must(f.Store.Recorded(ctx, f.DB, "c", id)) }
		f.Is(fmt.Sprintf("%q is recorded before and after", id), []bool{recorded(), record("c", id), recorded()}, "[false true true]")
		f.Is(fmt.Sprintf("%q is new to the same consumer and to others", id), []bool{record("c", id), record("d", id), record("C", id)}, "[false true true]")
	}
	f.Is("effects", f.Count(`SELECT COUNT(*) FROM {ready}`), 8*len(ids))
	f.Is("new before and after a rollback", []bool{must(try("c", "undone", (*sql.Tx).Rollback)), record("c", "undone")}, "[true true]")
	f.Is("new among eight", f.winners(8, func() (bool, error) { return try("c", "raced", (*sql.Tx).Commit) }), 1)

	purge := func(limit int) string { return fmt.Sprint(f.Store.PurgeInbox(ctx, f.DB, time.Hour, limit)) }
	f.Is("purged while all are young", purge(99), "0 <nil>")
	f.Exec(`UPDATE {inbox} SET recorded_at = `+f.fromNow(-2*time.Hour)+` WHERE consumer = {arg}`, Text("c"))
	f.Is("purged with a limit", purge(2), "2 <nil>")
	f.Is("purged without reaching the limit", purge(99), fmt.Sprint(len(ids), " <nil>"))
	f.Is("old records left", f.Count(`SELECT COUNT(*) FROM {inbox} WHERE consumer = {arg}`, Text("c")), 0)
	f.Is("records left", f.Count(`SELECT COUNT(*) FROM {inbox}`), 2*len(ids))
}
