package storetest

import (
	"time"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/sqlstore/sqlrepair"
)

// Two undos have both read the discarded rows. In whichever order they get the lane, only the first restores them.
func testUndoRaced(f *Fixture) {
	ctx := f.Context()
	f.Insert(append(lettered("a1 a2"), delayed(time.Hour, Message("later", Key(0))))...)
	f.discardEach("a1 a2 later")
	tables := sqlrepair.New(f.Resolved().SQL(), f.DB)
	now, err := tables.Now(ctx)
	f.OK(err)
	all := dialect.Cursor{Until: now + time.Hour.Microseconds()}
	rows, err := tables.Done(ctx, dialect.Filter{Outcome: dialect.Discarded}, all, 9)
	f.OK(err)
	f.Is("discarded", len(rows), 3)

	undo := f.insist(func() (bool, error) {
		n, err := tables.Restore(ctx, rows[0].Lane, rows)
		return n > 0, err
	})
	f.Is("undos that restored", f.winners(2, undo), 1)
	f.Is("parked", f.Parked(), "[a1:retry* a2:held later:scheduled]")

	// Once the messages have left, no unique index stops a late undo.
	f.Exec(`DELETE FROM {parked}`)
	f.Is("late undos that restored", f.winners(1, undo), 0)
	f.Is("parked", f.Parked(), "[]")
}
