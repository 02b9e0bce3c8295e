package storetest

import (
	"sync/atomic"
	"time"

	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/handling/lookout"
	"github.com/outbox-suite/outbox/internal/harness/sqlhook"
	"github.com/outbox-suite/outbox/internal/operators/readiness"
)

// checkEmptyLanesAreFree checks that the searches of all lanes take no statement for a lane without messages.
func (f *Fixture) checkEmptyLanesAreFree() {
	var statements atomic.Int64
	db := sqlhook.Open(f.Open(f.DSN), sqlhook.Hooks{Before: func(sqlhook.Statement) error {
		statements.Add(1)
		return nil
	}})
	defer db.Close()
	ctx, box, last := f.Context(), f.Box(db), f.Tables.Lanes-1
	f.schedule(last, 150, 9*time.Hour)
	first := in(last, "first")
	f.Insert(first, in(last, "second"))
	few := func(search string, err error) {
		f.Helper()
		f.OK(err)
		if n := statements.Swap(0); n > 25 {
			f.Errorf("%s took %d statements in %d lanes, want a few", search, n, f.Tables.Lanes)
		}
	}

	due, err := lookout.NextDue(ctx, box, db)
	few("NextDue", err)
	f.Is("the next due time", due.Round(time.Hour), 9*time.Hour)

	var heads readiness.Heads
	_, err = heads.Look(ctx, box)
	few("Look", err)
	f.Is("the heads", heads, readiness.Heads{last: f.Seq("first")})

	name, err := lookout.MainType(ctx, engine.Of(box), db)
	few("MainType", err)
	f.Is("the main type", name, first.Type)
}
