package sqlroutine

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/outbox-suite/outbox/dialect"
	"github.com/outbox-suite/outbox/internal/engines/diagnose"
	"github.com/outbox-suite/outbox/internal/engines/engine"
	"github.com/outbox-suite/outbox/internal/engines/optional"
)

// Inspect reports a routine that does not fit the outbox, or is missing although a trigger calls it. It is a problem
// if the trigger is known to fail. Other missing routines get no finding, because they are optional and the user
// may be unable to see them.
func Inspect(ctx context.Context, store *engine.Engine, db dialect.DB) (in diagnose.Report) {
	e, ok := Of(store)
	if !ok {
		return in
	}
	_ = e.Read(ctx, db, func(tx *sql.Tx) error { // only Install reports errors
		found, err := e.List(ctx, tx)
		if err != nil {
			return err
		}
		in = diagnose.Report{}
		outdated, _ := outdatedOf(e, found)
		exists := func(r optional.Routine) bool { return find(found, r.Name) >= 0 }
		if i := slices.IndexFunc(outdated, exists); i >= 0 {
			in.Warnf("the routine %q is out of date, or was made for another schema or number of lanes: %s", outdated[i].Name, diagnose.Migrate)
		}
		missing := slices.DeleteFunc(slices.Clone(e.All), exists)
		if e.Callers == nil || len(missing) == 0 {
			return nil
		}
		callers, err := e.Callers(ctx, tx, Names(missing))
		for _, c := range callers {
			if call := fmt.Sprintf("trigger %s calls the routine %q", c.Trigger, c.Routine); c.Fails {
				in.Problemf("%s, which is missing, so every write that fires the trigger fails: %s", call, diagnose.Migrate)
			} else {
				in.Warnf("%s, which this user cannot find; if it is missing, every write that fires the trigger fails: %s", call, diagnose.Migrate)
			}
		}
		return err
	})
	return in
}

// Warnings returns all findings of [Inspect]. None of them stops the outbox itself.
func Warnings(ctx context.Context, store *engine.Engine, db dialect.DB) []string {
	in := Inspect(ctx, store, db)
	return append(in.Problems, in.Warnings...)
}
